"""What the program of a library has reported, what the test's own subscriber has seen of it, and what is wrong with that."""

import collections
import itertools
from collections.abc import Iterable

WITNESS = "the test's own subscriber"


class Ledger:
    """That of a client library. The counters keep the order of first arrival."""

    def __init__(self, name: str, variant: str, qos: int) -> None:
        self.name, self.variant, self.qos = name, variant, qos
        self.sent: collections.Counter[int] = collections.Counter()
        self.received: collections.Counter[int] = collections.Counter()
        self.witnessed: collections.Counter[int] = collections.Counter()
        # By the word with which the program prints them.
        self.reports = {"sent": self.sent, "received": self.received}

    def has_passed(self, mark: int) -> bool:
        """Whether publisher and subscriber both work, with a message from `mark` on."""
        return max(self.sent.keys() & self.received.keys(), default=-1) >= mark

    def problem(self, mark: int) -> str | None:
        """What is wrong with the messages before `mark`, given that a later one has arrived."""
        # Repetitions are judged only at the test's own subscriber: several libraries pass a repeated QoS 2 PUBLISH to the application.
        return (
            self.lost(WITNESS, self.witnessed, mark)
            or self.lost("its subscriber", self.received, mark)
            or self.repeated(WITNESS, self.witnessed)
        )

    def lost(self, receiver: str, counts: collections.Counter[int], mark: int) -> str | None:
        lost = sorted(number for number in self.sent if number < mark and number not in counts)
        return f"reported {listed(lost)} as sent, but {receiver} did not get them" if lost else None

    def repeated(self, receiver: str, counts: collections.Counter[int]) -> str | None:
        twice = [number for number, count in counts.items() if count > 1 and self.qos == 2]
        return f"published {listed(twice)} once at QoS 2, but {receiver} got them twice" if twice else None

    def disordered(self, receiver: str, numbers: Iterable[int]) -> str | None:
        late = [number for before, number in itertools.pairwise(numbers) if number < before]
        return f"published in order, but {receiver} got {listed(late)} after later ones" if late else None


class NodeRedLedger(Ledger):
    """Both of two inputs with overlapping filters get everything, in order."""

    def __init__(self, name: str, variant: str, qos: int) -> None:
        super().__init__(name, variant, qos)
        self.overlapped = self.reports["overlapped"] = collections.Counter()

    def problem(self, mark: int) -> str | None:
        return (
            super().problem(mark)
            or self.lost("its second input", self.overlapped, mark)
            or self.disordered(WITNESS, self.witnessed)
            or self.disordered("its first input", self.received)
            or self.disordered("its second input", self.overlapped)
            or self.repeated_at_inputs()
        )

    def repeated_at_inputs(self) -> str | None:
        """In MQTT 5.0, only one input gets the acknowledged copy of a message. The other one's is sent again with it."""
        first, second = self.repeated("its first input", self.received), self.repeated("its second input", self.overlapped)
        return first and second if self.variant == "5" else first or second


def listed(numbers: list[int]) -> str:
    return str(numbers) if len(numbers) <= 20 else f"{len(numbers)} numbers from {numbers[0]} to {numbers[-1]}"
