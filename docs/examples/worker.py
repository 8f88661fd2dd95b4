"""worker.py HOST PORT: handles the orders of the group `billing`, and acknowledges each when it is done."""

import sys

import paho.mqtt.client as mqtt
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.reasoncodes import ReasonCode

host, port = sys.argv[1:]
client = mqtt.Client(CallbackAPIVersion.VERSION2, manual_ack=True)


@client.connect_callback()
def on_connect(_client: mqtt.Client, _data: object, _flags: object, code: ReasonCode, _properties: object) -> None:
    if not code.is_failure:
        client.subscribe("$share/billing/orders/#", qos=1)


@client.message_callback()
def on_message(_client: mqtt.Client, _data: object, message: mqtt.MQTTMessage) -> None:
    # The work goes here. An exception ends the program, and the queue delivers the message again.
    print(message.topic, message.payload.decode(), flush=True)
    client.ack(message.mid, message.qos)


client.connect_async(host, int(port))
client.loop_forever(retry_first_connection=True)
