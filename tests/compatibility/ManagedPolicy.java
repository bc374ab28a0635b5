import java.util.Map;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** Refuses topic settings as managed services do, without naming them. Prefixes that begin with "strict" get the most. */
public class ManagedPolicy implements CreateTopicPolicy {
    public void validate(RequestMetadata request) {
        Map<String, String> settings = request.configs();
        boolean isLimited = "compact".equals(settings.get("cleanup.policy")) || settings.containsKey("max.message.bytes");
        boolean isRefused = settings.containsKey("segment.bytes") || (request.topic().startsWith("strict") && isLimited);
        if (isRefused && !request.topic().startsWith("__")) {
            throw new PolicyViolationException("Not allowed on this plan");
        }
    }

    public void configure(Map<String, ?> settings) {}

    public void close() {}
}
