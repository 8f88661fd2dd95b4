// java -cp PAHO_JAR Failover.java HOST PORT CLIENT_ID: publishes each line of its input and prints what it receives.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Scanner;
import org.eclipse.paho.client.mqttv3.*;
import org.eclipse.paho.client.mqttv3.persist.MemoryPersistence;

public class Failover {
    public static void main(String[] args) throws Exception {
        String topic = "examples/" + args[2];
        var client = new MqttAsyncClient("tcp://" + args[0] + ":" + args[1], args[2], new MemoryPersistence());
        // Set before connecting: queued messages arrive right after CONNACK.
        client.setCallback(new MqttCallbackExtended() {
            public void connectComplete(boolean reconnect, String server) {
                try {
                    client.subscribe(topic, 1, null, new IMqttActionListener() {
                        public void onSuccess(IMqttToken token) {
                            System.out.println(token.getGrantedQos()[0] == 0x80 ? "subscription refused" : "subscribed");
                        }

                        public void onFailure(IMqttToken token, Throwable error) {
                            System.out.println("subscription refused");
                        }
                    });
                } catch (MqttException error) {
                    System.err.println(error);
                }
            }

            public void messageArrived(String from, MqttMessage message) {
                System.out.println("received " + new String(message.getPayload(), UTF_8));
            }

            public void connectionLost(Throwable cause) {}

            public void deliveryComplete(IMqttDeliveryToken token) {}
        });

        // Without a buffer, publish() throws while the client is disconnected.
        var buffer = new DisconnectedBufferOptions();
        buffer.setBufferEnabled(true);
        client.setBufferOpts(buffer);

        var options = new MqttConnectOptions();
        options.setMqttVersion(MqttConnectOptions.MQTT_VERSION_3_1_1);
        options.setCleanSession(false);
        options.setKeepAliveInterval(10);
        options.setAutomaticReconnect(true);
        options.setMaxReconnectDelay(4000);
        options.setMaxInflight(1000);
        // Automatic reconnection does not cover the first connection.
        while (!client.isConnected()) {
            try {
                client.connect(options).waitForCompletion();
            } catch (MqttException error) {
                System.err.println(error);
                Thread.sleep(1000);
            }
        }

        for (var input = new Scanner(System.in, UTF_8); input.hasNextLine(); ) {
            client.publish(topic, input.nextLine().getBytes(UTF_8), 1, false);
        }
        client.disconnect().waitForCompletion();
        client.close();
    }
}
