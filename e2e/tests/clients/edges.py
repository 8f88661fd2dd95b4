"""What is expected with Mosquitto edges. Their bridges are tapped, to tell their own faults from those of the broker."""

import collections
import itertools
from collections.abc import Iterable

from ledgers import WITNESS, Ledger, listed
from taps import Tap

# The notification that a Mosquitto bridge retains at the other broker: b"1" while it is connected, and b"0" as its will.
STATE_TOPIC = "$SYS/broker/connection/{}/state"
ROLES = ("publisher", "subscriber")
LINK = "the other edge's link"


class EdgeLedger(Ledger):
    """That of two edges. `received` are the answers, which have crossed both bridges in both directions."""

    def __init__(self, name: str, variant: str, qos: int) -> None:
        super().__init__(name, variant, qos)
        self.crossed = self.reports["crossed"] = collections.Counter()
        self.retained = self.reports["retained"] = collections.Counter()
        # By topic: the last notification of each bridge.
        self.states = {STATE_TOPIC.format(f"{name}-{role}"): b"" for role in ROLES}
        self.publisher = Tap(variant)
        self.subscriber = Tap(variant, source=self.publisher)
        # By client id.
        self.taps = {f"{name}-publisher": self.publisher, f"{name}-subscriber": self.subscriber}

    def problem(self, mark: int) -> str | None:
        if absent := [topic for topic, state in self.states.items() if state != b"1"]:
            return f"is connected, but {absent} do not say so"
        if max(self.retained, default=-1) < mark:
            return f"retains new numbers, but the other edge got none from {mark} on as a retained message"
        delivered, missed = self.subscriber.delivered, self.subscriber.missed
        problem = (
            self.lost(WITNESS, self.witnessed, mark)
            or self.overtaken()
            or self.lost(LINK, delivered + collections.Counter(missed), mark)
            or self.reordered(LINK, (number for number in delivered if number not in missed))
        )
        # In MQTT 5.0, an edge has no persistent session and refuses messages, so only its link shows what the broker has done.
        if problem or self.variant == "5":
            return problem
        return (
            self.lost("the other edge", self.crossed, mark)
            or self.reordered("the other edge", self.crossed)
            or super().problem(mark)
            or self.repeated("the other edge", self.crossed)
            or self.repeated("its subscriber", self.received)
        )

    def repeated(self, receiver: str, counts: collections.Counter[int]) -> str | None:
        return super().repeated(receiver, collections.Counter({number: counts[number] for number in counts.keys() - self.republished()}))

    def republished(self) -> set[int]:
        return self.publisher.republished | self.subscriber.republished

    def overtaken(self) -> str | None:
        """Mosquitto lets messages overtake its own queue, so the order to keep is that in which its bridge has sent them."""
        last = {number: place for place, number in enumerate(self.publisher.forwarded)}
        first = {number: place for place, number in reversed(list(enumerate(self.publisher.forwarded)))}
        late = [number for before, number in itertools.pairwise(self.witnessed) if last[number] < first[before]]
        return f"sent {listed(late)} before others that {WITNESS} got first" if late else None

    def reordered(self, receiver: str, numbers: Iterable[int]) -> str | None:
        places = {number: place for place, number in enumerate(self.witnessed)}
        common = [number for number in numbers if number in places]
        late = [number for before, number in itertools.pairwise(common) if places[number] < places[before]]
        return f"got {listed(late)} at {receiver} in another order than {WITNESS}" if late else None

    def own_faults(self) -> list[str]:
        """What the bridges have done wrong themselves, which does not fail the test."""
        overtaken = [number for before, number in itertools.pairwise(dict.fromkeys(self.publisher.forwarded)) if number < before]
        faults = {
            "sent {} after later ones": overtaken,
            "sent {} again after PUBREL": sorted(self.republished()),
            "missed {} without a session": sorted(self.subscriber.missed & self.sent.keys()),
            "refused {} with PUBREC": sorted(self.publisher.refused | self.subscriber.refused),
        }
        return [fault.format(listed(numbers)) for fault, numbers in faults.items() if numbers]
