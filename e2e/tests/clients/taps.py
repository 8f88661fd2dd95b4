"""What passes between the bridge of a Mosquitto edge and the broker."""

import collections

from client import DUP, PUBLISH, PUBREC, PUBREL, SUBACK

# The first levels of the topics whose payloads are judged.
NUMBERED = (b"libraries", b"answers")
ERROR_CODE_MIN = 0x80


class Tap:
    """That of one bridge, over all its connections. `source` is the tap of the bridge whose messages it subscribes to."""

    def __init__(self, version: str, source: "Tap | None" = None) -> None:
        self.version, self.source = version, source
        # The numbers as the bridge has sent them, with repetitions.
        self.forwarded: list[int] = []
        # The numbers that the broker has sent to it, in the order of first arrival.
        self.delivered: collections.Counter[int] = collections.Counter()
        # In MQTT 5.0, Mosquitto asks for no Session Expiry Interval, so it may miss what was published before its latest SUBACK.
        self.missed: set[int] = set()
        # If a reconnect fails, Mosquitto forgets that it has sent PUBREL, and sends the PUBLISH again, against [MQTT-4.3.3-1]. Every broker
        # takes that as a new message.
        self.republished: set[int] = set()
        # Mosquitto keeps the open QoS 2 exchanges of a session that has ended, against [MQTT-3.2.2-5]. They count towards its Receive
        # Maximum, so it refuses messages within that limit.
        self.refused: set[int] = set()
        # The packet identifiers for which the bridge has sent PUBREL.
        self.released: set[bytes] = set()
        # By packet identifier: the number in the broker's last PUBLISH.
        self.inbound: dict[bytes, int | None] = {}

    def sent(self, first: int, body: bytes) -> None:
        if first >> 4 == PUBREL:
            self.released.add(body[:2])
        elif first >> 4 == PUBREC and len(body) > 2 and body[2] >= ERROR_CODE_MIN:
            if (number := self.inbound[body[:2]]) is not None:
                self.refused.add(number)
        elif first >> 4 == PUBLISH:
            packet_id, number = self.parse_publish(body)
            if number is not None:
                self.forwarded.append(number)
                if first & DUP and packet_id in self.released:
                    self.republished.add(number)
            self.released.discard(packet_id)

    def received(self, first: int, body: bytes) -> None:
        if first >> 4 == SUBACK and self.version == "5" and self.source:
            self.missed |= set(self.source.forwarded) - self.delivered.keys()
        elif first >> 4 == PUBLISH:
            packet_id, number = self.parse_publish(body)
            self.inbound[packet_id] = number
            if number is not None:
                self.delivered[number] += 1

    def parse_publish(self, body: bytes) -> tuple[bytes, int | None]:
        """The packet identifier, and the number if the topic has one."""
        end = 2 + int.from_bytes(body[:2], "big")
        level, packet_id, rest = body[2:end].split(b"/")[0], body[end : end + 2], body[end + 2 :]
        if level not in NUMBERED:
            return packet_id, None
        return packet_id, int(rest[1 + rest[0] :] if self.version == "5" else rest)
