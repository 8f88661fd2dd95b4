"""What must hold during a fault of the links. Each verdict prints its figures, and yields what is wrong."""

import collections
import dataclasses
import math

from links.bystanders import Bystanders
from links.cluster import shards_led

# So long after a fault begins, it may harm anybody.
GRACE_SECONDS = 10
LINK_FINDINGS = {"link_down", "link_slow", "node_unstable", "node_unreachable"}


@dataclasses.dataclass
class Run:
    # The fault has hit the first ones.
    nodes: list
    seen: Bystanders
    began: float
    # From this time on, health has to name the bad node.
    named_from: float
    ended: float
    leaders_before: list
    leaders_at_end: list

    def after_grace(self, record, nodes):
        return record.of(nodes, self.began + GRACE_SECONDS, self.ended)


def one_bad_node(run):
    yield from is_set_aside(run, run.nodes[0])


def one_of_two_withdraws(run):
    pair = run.nodes[:2]
    readiness = {node.name: run.after_grace(run.seen.readiness, [node]) for node in pair}
    withdrawn = [node for node in pair if not any(readiness[node.name])]
    if len(withdrawn) == 1:
        print(f"{withdrawn[0].name} is not ready")
        yield from is_set_aside(run, withdrawn[0])
    else:
        counts = ", ".join(f"{name} was ready {sum(answers)} of {len(answers)} times" for name, answers in readiness.items())
        yield f"exactly one of the pair must withdraw, but {counts}"
        yield from clients_are_served(run, [node for node in run.nodes if node not in withdrawn])


def nobody_is_blamed(run):
    yield from clients_are_served(run, run.nodes)
    if blamed := link_findings(run.seen.findings.of(run.nodes, run.began, run.ended)):
        yield f"health has blamed {dict(blamed)}"
    yield from (f"{node.name} has not told its health" for node in run.nodes if not run.after_grace(run.seen.findings, [node]))
    if not run.leaders_before or run.leaders_at_end != run.leaders_before:
        yield f"leaders and terms have changed from {run.leaders_before} to {run.leaders_at_end}"


def is_set_aside(run, bad):
    good = [node for node in run.nodes if node is not bad]
    yield from clients_are_served(run, good)
    for node in good:
        yield from health_names(run, node, bad)
    led = shards_led(run.leaders_at_end)
    if led.keys() != {node.name for node in good}:
        yield f"the good nodes must lead all shards, but the leaders are {dict(led)}"


def clients_are_served(run, nodes):
    print_figures(run, nodes)
    for harm, count in collections.Counter(run.after_grace(run.seen.harms, nodes)).items():
        yield f"{count} times after the first {GRACE_SECONDS} s, a {harm}"
    for node in nodes:
        if not all(readiness := run.after_grace(run.seen.readiness, [node])):
            yield f"{node.name} was not ready {readiness.count(False)} of {len(readiness)} times"
        if not (run.after_grace(run.seen.puback_seconds, [node]) and run.after_grace(run.seen.newcomer_seconds, [node])):
            yield f"{node.name} has served no device, or no newcomer"


def health_names(run, asked, bad):
    answers = run.seen.findings.of([asked], run.named_from, run.ended)
    findings = link_findings(answers)
    print(f"in {len(answers)} answers, {asked.name} finds {dict(findings)}")
    # After its first failure, a node may rejoin at once, and fall silent again before it is evicted.
    kinds = LINK_FINDINGS | {"node_not_ready", "node_silent"}
    silent = [answer for answer in answers if not any((kind, bad.name) in answer for kind in kinds)]
    if silent or not findings:
        yield f"{asked.name} has not named {bad.name} in {len(silent)} of {len(answers)} answers, such as {silent[:1]}"
    if wrong := [(kind, name) for kind, name in findings if name != bad.name]:
        yield f"{asked.name} has blamed another node than {bad.name}: {wrong}"


def link_findings(answers):
    return collections.Counter((kind, name) for answer in answers for kind, name in answer if kind in LINK_FINDINGS)


def print_figures(run, nodes):
    seen = run.seen
    print(f"for the clients of {', '.join(sorted(node.name for node in nodes))}:")
    for what, record in ("PUBACK", seen.puback_seconds), ("CONNECT and SUBSCRIBE", seen.newcomer_seconds):
        print(f"  {what}, p99: {p99(record.of(nodes, 0, run.began))} without the fault, {p99(run.after_grace(record, nodes))} with it")
    last = seen.harms.last_time(nodes, run.began, run.ended)
    print(f"  the last harm: {'none' if last is None else f'{last - run.began:.1f} s after the fault began'}")
    for harm, count in sorted(collections.Counter(seen.harms.of(nodes, run.began, run.ended)).items()):
        print(f"  {count:4} {harm}")


def p99(seconds):
    return f"{sorted(seconds)[math.ceil(0.99 * len(seconds)) - 1] * 1000:.0f} ms of {len(seconds)}" if seconds else "none"
