"""What is expected with Mosquitto edges. Their bridges are tapped, to tell their own faults from those of the broker."""

import collections
import functools
import itertools

from client import DUP, PUBLISH, PUBREL
from ledgers import WITNESS, Ledger, listed

# The notification that a Mosquitto bridge retains at the other broker: b"1" while it is connected, and b"0" as its will.
STATE_TOPIC = "$SYS/broker/connection/{}/state"
ROLES = ("publisher", "subscriber")


class EdgeLedger(Ledger):
    """That of two edges. `received` are the answers, which have crossed both bridges in both directions."""

    def __init__(self, name: str, variant: str, qos: int) -> None:
        super().__init__(name, variant, qos)
        self.crossed = self.reports["crossed"] = collections.Counter()
        self.retained = self.reports["retained"] = collections.Counter()
        # By topic: the last notification of each bridge.
        self.states = {STATE_TOPIC.format(f"{name}-{role}"): b"" for role in ROLES}
        # By client id, each with the packet identifiers for which its bridge has sent PUBREL.
        self.taps = {f"{name}-{role}": functools.partial(self.tap, set()) for role in ROLES}
        # The numbers as the first bridge has sent them, with repetitions.
        self.forwarded: list[int] = []
        # If a reconnect fails, Mosquitto forgets that it has sent PUBREL, and sends the PUBLISH again, against [MQTT-4.3.3-1]. Every broker
        # takes that as a new message.
        self.republished: set[int] = set()

    def tap(self, released: set[bytes], first: int, body: bytes) -> None:
        """Takes a packet that a bridge sends."""
        if first >> 4 == PUBREL:
            released.add(body[:2])
        elif first >> 4 == PUBLISH:
            end = 2 + int.from_bytes(body[:2], "big")
            kind, packet_id, rest = body[2:end].split(b"/")[0], body[end : end + 2], body[end + 2 :]
            payload = rest[1 + rest[0] :] if self.variant == "5" else rest
            if kind == b"libraries":
                self.forwarded.append(int(payload))
            if kind in (b"libraries", b"answers") and first & DUP and packet_id in released:
                self.republished.add(int(payload))
            released.discard(packet_id)

    def problem(self, mark: int) -> str | None:
        if absent := [topic for topic, state in self.states.items() if state != b"1"]:
            return f"is connected, but {absent} do not say so"
        if max(self.retained, default=-1) < mark:
            return f"retains new numbers, but the other edge got none from {mark} on as a retained message"
        problem = self.lost(WITNESS, self.witnessed, mark) or self.reordered()
        # In MQTT 5.0, Mosquitto asks for no Session Expiry Interval, so its queue and its open QoS 2 exchanges end with each connection.
        if problem or self.variant == "5":
            return problem
        return (
            self.lost("the other edge", self.crossed, mark)
            or super().problem(mark)
            or self.repeated("the other edge", self.crossed)
            or self.repeated("its subscriber", self.received)
        )

    def repeated(self, receiver: str, counts: collections.Counter[int]) -> str | None:
        return super().repeated(receiver, collections.Counter({number: counts[number] for number in counts.keys() - self.republished}))

    def reordered(self) -> str | None:
        """Mosquitto lets messages overtake its own queue, so the order to keep is that in which its bridge has sent them."""
        last = {number: place for place, number in enumerate(self.forwarded)}
        first = {number: place for place, number in reversed(list(enumerate(self.forwarded)))}
        if late := [number for before, number in itertools.pairwise(self.witnessed) if last[number] < first[before]]:
            return f"sent {listed(late)} before others that {WITNESS} got first"
        places = {number: place for place, number in enumerate(self.witnessed)}
        crossed = [number for number in self.crossed if number in places]
        late = [number for before, number in itertools.pairwise(crossed) if places[number] < places[before]]
        return f"got {listed(late)} at the other edge in another order than {WITNESS}" if late else None

    def own_faults(self) -> list[str]:
        """What the bridges have done wrong themselves, which does not fail the test."""
        overtaken = [number for before, number in itertools.pairwise(dict.fromkeys(self.forwarded)) if number < before]
        faults = {"after later ones": overtaken, "again after PUBREL": sorted(self.republished)}
        return [f"sent {listed(numbers)} {how}" for how, numbers in faults.items() if numbers]
