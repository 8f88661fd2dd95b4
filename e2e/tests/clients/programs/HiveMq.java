// HiveMQ's client with MQTT 5.0. ../libraries.py describes arguments, input and output.
import com.hivemq.client.mqtt.MqttGlobalPublishFilter;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt5.*;
import java.util.Scanner;

public class HiveMq {
    public static void main(String[] args) {
        String topic = "libraries/" + args[1];
        var qos = MqttQos.fromCode(Integer.parseInt(args[2]));
        var publisher = connect(args[0], args[1] + "-publisher");
        connect(args[0], args[1] + "-subscriber").subscribeWith().topicFilter(topic).qos(qos).send().join();
        System.out.println("subscribed");
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            String number = input.nextLine();
            publisher.publishWith().topic(topic).qos(qos).payload(number.getBytes()).send().whenComplete((result, thrown) -> {
                Throwable error = thrown != null ? thrown : result.getError().orElse(null);
                if (error == null) {
                    System.out.println("sent " + number);
                } else {
                    System.err.println(number + ": " + error);
                }
            });
        }
    }

    static Mqtt5AsyncClient connect(String port, String id) {
        var client = Mqtt5Client.builder().identifier(id).serverHost("127.0.0.1").serverPort(Integer.parseInt(port))
                .automaticReconnectWithDefaultConfig()
                .addDisconnectedListener(context -> System.err.println(id + ": " + context.getCause()))
                .buildAsync();
        client.publishes(MqttGlobalPublishFilter.ALL, message -> System.out.println("received " + new String(message.getPayloadAsBytes())));
        client.connectWith().cleanStart(false).sessionExpiryInterval(3600).send().join();
        return client;
    }
}
