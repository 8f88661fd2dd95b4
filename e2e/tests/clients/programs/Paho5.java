// Paho Java for MQTT 5.0. ../libraries.py describes arguments, input and output.
import java.util.Scanner;
import org.eclipse.paho.mqttv5.client.*;
import org.eclipse.paho.mqttv5.common.*;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;

public class Paho5 implements MqttCallback {
    public static void main(String[] args) throws Exception {
        String topic = "libraries/" + args[1];
        int qos = Integer.parseInt(args[2]);
        var publisher = connect(args[0], args[1] + "-publisher");
        connect(args[0], args[1] + "-subscriber").subscribe(topic, qos);
        System.out.println("subscribed");
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            String number = input.nextLine();
            try {
                publisher.publish(topic, number.getBytes(), qos, false);
                System.out.println("sent " + number);
            } catch (MqttException error) {
                System.err.println(number + ": " + error);
            }
        }
    }

    static MqttClient connect(String port, String id) throws MqttException {
        var client = new MqttClient("tcp://127.0.0.1:" + port, id);
        client.setCallback(new Paho5());
        var options = new MqttConnectionOptions();
        options.setCleanStart(false);
        options.setSessionExpiryInterval(3600L);
        options.setAutomaticReconnect(true);
        client.connect(options);
        return client;
    }

    public void messageArrived(String topic, MqttMessage message) {
        System.out.println("received " + new String(message.getPayload()));
    }

    public void disconnected(MqttDisconnectResponse response) {
        System.err.println(response);
    }

    public void mqttErrorOccurred(MqttException error) {
        System.err.println(error);
    }

    public void deliveryComplete(IMqttToken token) {}

    public void connectComplete(boolean reconnect, String server) {}

    public void authPacketArrived(int reasonCode, MqttProperties properties) {}
}
