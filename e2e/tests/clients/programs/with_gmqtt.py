"""gmqtt with MQTT 5.0. ../libraries.py describes arguments, input and output."""

import asyncio
import sys

import gmqtt

port, name, qos = int(sys.argv[1]), sys.argv[2], int(sys.argv[3])
topic = f"libraries/{name}"


def on_message(_client, _topic, payload, _qos, _properties):
    print("received", payload.decode())
    return 0


async def main():
    publisher, subscriber = (
        gmqtt.Client(f"{name}-{role}", clean_session=False, session_expiry_interval=3600) for role in ("publisher", "subscriber")
    )
    subscriber.on_message = on_message
    subscriber.on_connect = lambda *_: subscriber.subscribe(topic, qos)
    subscriber.on_subscribe = lambda *_: print("subscribed")
    for client in (publisher, subscriber):
        await client.connect("127.0.0.1", port, raise_exc=False)
    while number := (await asyncio.to_thread(sys.stdin.readline)).strip():
        # gmqtt reports no acknowledgement: a message is its responsibility once this returns.
        publisher.publish(topic, number, qos)
        print("sent", number)


asyncio.run(main())
