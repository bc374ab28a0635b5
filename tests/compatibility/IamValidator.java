import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.time.LocalDateTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Set;
import javax.security.auth.callback.Callback;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallback;

/** Accepts an MSK token, which is a signed URL, for ten seconds after its date. It checks the key's id, not the signature. */
public class IamValidator implements AuthenticateCallbackHandler {
    record Token(String value, long lifetimeMs, Set<String> scope, String principalName, Long startTimeMs)
        implements OAuthBearerToken {}

    public void handle(Callback[] callbacks) {
        for (Callback callback : callbacks) {
            if (callback instanceof OAuthBearerValidatorCallback validation) {
                String value = validation.tokenValue();
                String url = URLDecoder.decode(new String(Base64.getUrlDecoder().decode(value)), StandardCharsets.UTF_8);
                String date = url.replaceAll(".*X-Amz-Date=(\\w+).*", "$1");
                var signedAt = LocalDateTime.parse(date, DateTimeFormatter.ofPattern("yyyyMMdd'T'HHmmss'Z'"));
                long endsAt = signedAt.toInstant(ZoneOffset.UTC).toEpochMilli() + 10_000;
                if (url.matches(".*Credential=MADEUP/\\d+/eu-west-1/kafka-cluster/.*") && System.currentTimeMillis() < endsAt) {
                    validation.token(new Token(value, endsAt, Set.of(), "iam", null));
                } else {
                    validation.error("invalid_token", null, null);
                }
            }
        }
    }

    public void configure(Map<String, ?> settings, String mechanism, List<AppConfigurationEntry> entries) {}

    public void close() {}
}
