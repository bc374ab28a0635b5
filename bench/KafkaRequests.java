import com.sun.tools.attach.VirtualMachine;
import java.util.Scanner;
import javax.management.ObjectName;
import javax.management.remote.JMXConnectorFactory;
import javax.management.remote.JMXServiceURL;

/** Attaches to the broker with a process id. For each line of input, prints its request counters as `kind=count ...`. */
public class KafkaRequests {
    public static void main(String[] arguments) throws Exception {
        var address = VirtualMachine.attach(arguments[0]).startLocalManagementAgent();
        var broker = JMXConnectorFactory.connect(new JMXServiceURL(address)).getMBeanServerConnection();
        var meters = new ObjectName("kafka.network:type=RequestMetrics,name=RequestsPerSec,*");
        for (var input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
            for (var meter : broker.queryNames(meters, null)) {
                System.out.print(meter.getKeyProperty("request") + "=" + broker.getAttribute(meter, "Count") + " ");
            }
            System.out.println();
        }
    }
}
