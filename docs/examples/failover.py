"""failover.py HOST PORT CLIENT_ID: publishes each line of its input and prints what it receives."""

import sys

import paho.mqtt.client as mqtt
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.reasoncodes import ReasonCode

host, port, client_id = sys.argv[1:]
topic = f"examples/{client_id}"
client = mqtt.Client(CallbackAPIVersion.VERSION2, client_id, clean_session=False)


@client.connect_callback()
def on_connect(_client: mqtt.Client, _data: object, _flags: object, code: ReasonCode, _properties: object) -> None:
    if not code.is_failure:
        client.subscribe(topic, qos=1)


@client.subscribe_callback()
def on_subscribe(_client: mqtt.Client, _data: object, _id: int, codes: list[ReasonCode], _properties: object) -> None:
    print("subscription refused" if codes[0].is_failure else "subscribed", flush=True)


@client.message_callback()
def on_message(_client: mqtt.Client, _data: object, message: mqtt.MQTTMessage) -> None:
    print("received", message.payload.decode(), flush=True)


client.reconnect_delay_set(min_delay=1, max_delay=4)
# Unlike connect(), this also retries the first connection.
client.connect_async(host, int(port), keepalive=10)
client.loop_start()
for line in sys.stdin:
    # Paho keeps the message until PUBACK, also while it is disconnected.
    client.publish(topic, line.strip(), qos=1)
client.disconnect()
