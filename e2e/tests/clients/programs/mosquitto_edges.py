"""Two Mosquitto edges. ../libraries.py describes arguments, input and output; the last argument is the protocol level.

A number is published at one edge, and is `sent` when that edge has acknowledged it. It has `crossed` when it is at the other edge,
which answers it, and is `received` when the answer is back. So each bridge carries both directions. The first edge also retains numbers,
and `retained LINE` says that one has reached the other edge with its RETAIN flag. MOSQUITTO names the program.
"""

import getpass
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

from paho.mqtt.client import Client, MQTTMessage, MQTTv5
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.subscribeoptions import SubscribeOptions

RETAIN_SECONDS = 1
# The test's own subscriber ignores negative numbers.
PROBE = b"-1"
port, name, qos, level = int(sys.argv[1]), sys.argv[2], int(sys.argv[3]), sys.argv[4]


def say(*words: str) -> None:
    """With one write, since several threads print."""
    sys.stdout.write(" ".join(words) + "\n")


def start_edge(role: str, directions: dict[str, str], on_message: Callable[[Client, MQTTMessage], None]) -> Client:
    """Returns a publisher at the edge, which `on_message` gets too. The edge listens only on a Unix socket."""
    socket, config = Path(f"{name}-{role}.socket"), Path(f"{name}-{role}.conf")
    lines = [f"user {getpass.getuser()}", f"listener 0 {socket}", "allow_anonymous true", "max_queued_messages 16000"]
    lines += ["connection hub", f"address 127.0.0.1:{port}", f"remote_clientid {name}-{role}", "cleansession false", "restart_timeout 2"]
    lines += [f"bridge_protocol_version {'mqttv50' if level == '5' else 'mqttv311'}"]
    lines += [f"topic {name} {direction} {qos} local/{kind}/ {kind}/" for kind, direction in directions.items()]
    config.write_text("\n".join([*lines, ""]))
    subprocess.Popen(["setpriv", "--pdeathsig", "KILL", os.environ.get("MOSQUITTO", "mosquitto"), "-c", config], stdout=sys.stderr)

    # They are two because Paho widens its window with each QoS 2 message that it receives, and Mosquitto loses what exceeds its own.
    publisher, subscriber = (Client(CallbackAPIVersion.VERSION2, protocol=MQTTv5, transport="unix") for _ in range(2))
    is_connected, is_subscribed = threading.Event(), threading.Event()
    inbound = [f"local/{kind}/{name}" for kind, direction in directions.items() if direction == "in"]
    publisher.on_connect = lambda *_: is_connected.set()
    subscriber.on_connect = lambda *_: subscriber.subscribe([(topic, SubscribeOptions(qos, retainAsPublished=True)) for topic in inbound])
    subscriber.on_subscribe = lambda *_: is_subscribed.set()
    subscriber.on_message = lambda _client, _data, message: on_message(publisher, message)
    publisher.max_inflight_messages = 1
    for client in (publisher, subscriber):
        client.connect_async(str(socket))
        client.loop_start()
    is_connected.wait()
    is_subscribed.wait()
    return publisher


def answer(client: Client, message: MQTTMessage) -> None:
    if message.topic.startswith("local/libraries/"):
        if message.payload != PROBE:
            say("crossed", message.payload.decode())
        client.publish(f"local/answers/{name}", message.payload, qos)
    elif message.retain:
        say("retained", message.payload.decode())


def main() -> None:
    is_linked = threading.Event()

    def receive(_client: Client, message: MQTTMessage) -> None:
        if message.payload == PROBE:
            is_linked.set()
        else:
            say("received", message.payload.decode())

    start_edge("subscriber", {"libraries": "in", "answers": "out", "states": "in"}, answer)
    publisher = start_edge("publisher", {"libraries": "out", "answers": "in", "states": "out"}, receive)
    # Mosquitto does not tell when the subscriptions of its bridge are acknowledged.
    while not is_linked.wait(0.5):
        publisher.publish(f"local/libraries/{name}", PROBE, qos)
    say("subscribed")

    retained_at = 0.0
    for number in map(str.strip, sys.stdin):
        publisher.publish(f"local/libraries/{name}", number, qos).wait_for_publish()
        say("sent", number)
        if time.monotonic() > retained_at + RETAIN_SECONDS:
            publisher.publish(f"local/states/{name}", number, qos, retain=True)
            retained_at = time.monotonic()


main()
