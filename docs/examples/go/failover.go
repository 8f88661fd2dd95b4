// failover HOST PORT CLIENT_ID publishes each line of its input and prints what it receives.
package main

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

func main() {
	address, clientID := net.JoinHostPort(os.Args[1], os.Args[2]), os.Args[3]
	topic := "examples/" + clientID
	options := mqtt.NewClientOptions().
		AddBroker("tcp://" + address).
		SetClientID(clientID).
		SetProtocolVersion(4).
		SetCleanSession(false).
		SetKeepAlive(10 * time.Second).
		SetMaxReconnectInterval(4 * time.Second).
		// Automatic reconnection does not cover the first connection.
		SetConnectRetry(true).
		SetConnectRetryInterval(time.Second).
		// Queued messages arrive before Subscribe could register a handler.
		SetDefaultPublishHandler(func(_ mqtt.Client, message mqtt.Message) {
			fmt.Printf("received %s\n", message.Payload())
		}).
		SetOnConnectHandler(func(client mqtt.Client) {
			token := client.Subscribe(topic, 1, nil).(*mqtt.SubscribeToken)
			if token.Wait(); token.Error() != nil || token.Result()[topic] == 0x80 {
				fmt.Println("subscription refused")
			} else {
				fmt.Println("subscribed")
			}
		})
	client := mqtt.NewClient(options)
	client.Connect().Wait()
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		// Paho keeps the message until PUBACK, also while it is disconnected.
		client.Publish(topic, 1, false, input.Text())
	}
	client.Disconnect(1000)
}
