// autopaho. ../../libraries.py describes arguments, input and output; the last argument is "direct" or "queue".
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net/url"
	"os"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
)

func connect(port, id string) *autopaho.ConnectionManager {
	received := func(message paho.PublishReceived) (bool, error) {
		fmt.Printf("received %s\n", message.Packet.Payload)
		return true, nil
	}
	connection, err := autopaho.NewConnection(context.Background(), autopaho.ClientConfig{
		ServerUrls:            []*url.URL{{Scheme: "mqtt", Host: "127.0.0.1:" + port}},
		SessionExpiryInterval: 3600,
		OnConnectError:        func(err error) { log.Println(id, err) },
		ClientConfig:          paho.ClientConfig{ClientID: id, OnPublishReceived: []func(paho.PublishReceived) (bool, error){received}},
	})
	if err == nil {
		err = connection.AwaitConnection(context.Background())
	}
	if err != nil {
		log.Fatal(err)
	}
	return connection
}

func main() {
	port, name, qos, way := os.Args[1], os.Args[2], os.Args[3][0]-'0', os.Args[4]
	ctx, topic := context.Background(), "libraries/"+name
	publisher, subscriber := connect(port, name+"-publisher"), connect(port, name+"-subscriber")
	if _, err := subscriber.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: topic, QoS: qos}}}); err != nil {
		log.Fatal(err)
	}
	fmt.Println("subscribed")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		message := &paho.Publish{Topic: topic, QoS: qos, Payload: []byte(input.Text())}
		var err error
		if way == "queue" {
			// The queue reports no acknowledgement: a message is its responsibility once this returns.
			err = publisher.PublishViaQueue(ctx, &autopaho.QueuePublish{Publish: message})
		} else {
			_, err = publisher.Publish(ctx, message)
		}
		if err != nil {
			log.Println(input.Text(), err)
		} else {
			fmt.Println("sent", input.Text())
		}
	}
}
