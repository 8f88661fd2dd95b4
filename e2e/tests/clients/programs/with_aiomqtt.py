"""aiomqtt. ../libraries.py describes arguments, input and output; the last argument is the protocol level.

It does not reconnect by itself. Applications loop around one client object, or around a new one each time, which forgets its packet
identifiers. The publisher does the latter. The subscriber must not: its object holds a QoS 2 message from PUBREC until PUBREL.
"""

import asyncio
import sys

import aiomqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

port, name, qos, level = int(sys.argv[1]), sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
topic = f"libraries/{name}"


def new_client(role):
    properties = Properties(PacketTypes.CONNECT)
    properties.SessionExpiryInterval = 3600
    session = {"clean_start": False, "properties": properties} if level == 5 else {"clean_session": False}
    return aiomqtt.Client("127.0.0.1", port, identifier=f"{name}-{role}", protocol=aiomqtt.ProtocolVersion(level), **session)


async def publish():
    async with new_client("publisher") as client:
        while number := (await asyncio.to_thread(sys.stdin.readline)).strip():
            await client.publish(topic, number, qos)
            print("sent", number)
    sys.exit()


async def receive(client):
    async with client:
        await client.subscribe(topic, qos)
        print("subscribed")
        async for message in client.messages:
            print("received", message.payload.decode())


async def reconnect(connection):
    while True:
        try:
            await connection()
        except aiomqtt.MqttError as error:
            print(repr(error), file=sys.stderr)
            await asyncio.sleep(1)


async def main():
    subscriber = new_client("subscriber")
    await asyncio.gather(reconnect(publish), reconnect(lambda: receive(subscriber)))


asyncio.run(main())
