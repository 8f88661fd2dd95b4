//! Plays a conversation to both brokers, and compares what each client sees after each step.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use mqtt_test_support::broker::PATIENCE;
use mqtt_test_support::client::connected;
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::wire;

use super::barrier::{Barrier, SHARDS};
use super::conversation::*;
use super::generator::TOPICS;
use super::player::Player;
use super::rules::{Effect, Rule, View};
use super::seen::{Seen, in_promised_order};
use super::sessions::Sessions;
use crate::deployment::old_broker::Mosquitto;

/// For a conversation that is expected to differ. On a slow machine it may differ for the wrong reason, which fails no test.
pub(super) const SHORT_PATIENCE: Duration = Duration::from_millis(150);

const SHRINKING_TIME: Duration = Duration::from_secs(120);

pub(super) struct Brokers {
    mosquitto: Mosquitto,
    cluster: Cluster,
    barrier: Barrier,
    /// How often each rule has changed a step or what was seen, and how much was seen.
    pub counts: BTreeMap<&'static str, usize>,
}

/// The first step after which a client has seen different things.
pub(super) struct Difference {
    /// The conversation as it was played, up to that step.
    pub steps: Vec<Step>,
    pub client: usize,
    pub mosquitto: Vec<Seen>,
    pub ours: Vec<Seen>,
}

/// The clients of one broker.
struct Side {
    addresses: Vec<SocketAddr>,
    players: [Player; CLIENTS],
}

impl Brokers {
    /// Our nodes get these further lines of configuration.
    pub(super) fn start(settings: &str) -> Brokers {
        // Mosquitto acknowledges a message to `$SYS`, and drops it.
        let config = format!("log: {{ filter: warn }}\nauth: {{ disconnect_on_denial: false }}\n{settings}");
        let cluster = Cluster::start_with_shards(NODES, SHARDS, &config);
        cluster.until_replicated();
        // The windows are equal, so that both send the same to a client that answers nothing.
        let mosquitto = Mosquitto::start(cluster.pki.path(), "set_tcp_nodelay true\nmax_inflight_messages 1024");
        Brokers { mosquitto, barrier: Barrier::new(&cluster.addresses), cluster, counts: BTreeMap::new() }
    }

    /// Our nodes get `patience` to end a difference by sending more. What they send too much shows at the latest in the next step.
    pub(super) fn play(&mut self, steps: &[Step], rules: &[&Rule], patience: Duration) -> Option<Difference> {
        let mut sides = [vec![self.mosquitto.address], self.cluster.addresses.clone()].map(Side::new);
        let (mut sessions, mut played) = (Sessions::default(), Vec::new());
        // The last step says nothing, and shows what comes late.
        let difference = steps.iter().chain([&Step::default()]).find_map(|step| {
            let step = self.amend(&sessions, step.clone(), rules);
            played.extend((step != Step { client: step.client, ..Step::default() }).then(|| step.clone()));
            let (client, [mosquitto, ours]) = self.play_step(&mut sides, &mut sessions, &step, rules, patience)?;
            Some(Difference { steps: std::mem::take(&mut played), client, mosquitto, ours })
        });
        self.clear(sides);
        difference
    }

    /// Leaves out steps and their parts as long as a difference remains, for at most [`SHRINKING_TIME`].
    pub(super) fn shrink(&mut self, mut difference: Difference, rules: &[&Rule]) -> Difference {
        let deadline = Instant::now() + SHRINKING_TIME;
        let mut differs =
            |steps: &[Step]| (Instant::now() < deadline).then(|| self.play(steps, rules, SHORT_PATIENCE))?;
        for count in [8, 3, 1] {
            for start in (0..difference.steps.len()).step_by(count).rev() {
                let kept = difference.steps.iter().enumerate().filter(|(at, _)| !(start..start + count).contains(at));
                let steps: Vec<Step> = kept.map(|(_, step)| step.clone()).collect();
                difference = differs(&steps).unwrap_or(difference);
            }
        }
        for place in (0..difference.steps.len()).rev() {
            for part in (0..difference.steps.get(place).map_or(0, |step| step.packets.len() + 1)).rev() {
                let mut steps = difference.steps.clone();
                match steps.get_mut(place) {
                    Some(step) if part < step.packets.len() => drop(step.packets.remove(part)),
                    Some(Step { connect: Some(Connect { will: will @ Some(_), .. }), .. }) => *will = None,
                    _ => continue,
                }
                difference = differs(&steps).unwrap_or(difference);
            }
        }
        difference
    }

    /// Mosquitto's version, such as `2.0.11`.
    pub(super) fn mosquitto_version(&self) -> String {
        let mut client = connected(self.mosquitto.address, &wire::Connect::clean(wire::V5, "asks"));
        client.subscribe("$SYS/broker/version", 0);
        String::from_utf8(client.message().payload).unwrap().replace("mosquitto version ", "")
    }

    /// Applies the rules that avoid something until none objects, since one change can call for another.
    fn amend(&mut self, sessions: &Sessions, mut step: Step, rules: &[&Rule]) -> Step {
        loop {
            let before = step.clone();
            sessions.fit(&mut step);
            for rule in rules {
                let unchanged = step.clone();
                for effect in rule.effects {
                    if let Effect::Avoids(amend) = effect {
                        amend(sessions, &mut step);
                    }
                }
                *self.counts.entry(rule.name).or_default() += usize::from(step != unchanged);
            }
            if step == before {
                return step;
            }
        }
    }

    /// Returns a client that has seen different things, and those things.
    fn play_step(
        &mut self,
        [mosquitto, ours]: &mut [Side; 2],
        sessions: &mut Sessions,
        step: &Step,
        rules: &[&Rule],
        patience: Duration,
    ) -> Option<(usize, [Vec<Seen>; 2])> {
        let before = std::mem::replace(sessions, sessions.after(step));
        let resumes = sessions.of[step.client].is_resumed;
        mosquitto.players.iter_mut().chain(&mut ours.players).for_each(Player::begin_step);
        for rule in rules {
            for effect in rule.effects {
                if let Effect::Precedes(prelude) = effect
                    && let Some(prelude) = prelude(&before, step)
                {
                    *self.counts.entry(rule.name).or_default() += 1;
                    mosquitto.say(&prelude, false);
                }
            }
        }
        // Mosquitto has one thread, so it has sent everything when all pings come back alone.
        mosquitto.say(step, resumes);
        ours.say(step, resumes);

        let is_relayed = step.connect.is_some() || step.packets.iter().any(is_relayed);
        let deadline = Instant::now() + patience;
        loop {
            self.barrier.pass_node(sessions.of[step.client].connect.node);
            if is_relayed {
                self.barrier.pass_shards();
            }
            if ours.listen(step.client) {
                continue;
            }
            let mut used = Vec::new();
            let difference = (0..CLIENTS).find_map(|client| {
                let seen = [&*mosquitto, &*ours].map(|side| side.players[client].seen());
                let seen = explain(&View { before: &before, after: sessions, step, client }, seen, rules, &mut used);
                (seen[0] != seen[1]).then_some((client, seen))
            });
            if difference.is_none() || Instant::now() > deadline {
                let seen = ours.players.iter().flat_map(Player::seen).map(|seen| seen.counted_as());
                used.into_iter().chain(seen).for_each(|name| *self.counts.entry(name).or_default() += 1);
                return difference;
            }
        }
    }

    /// Deletes all sessions and retained messages.
    fn clear(&mut self, sides: [Side; 2]) {
        let addresses = sides.map(|side| side.addresses[0]);
        for (address, client) in addresses.iter().flat_map(|address| (0..CLIENTS).map(move |client| (*address, client)))
        {
            connected(address, &wire::Connect::clean(wire::V5, &client_id(client))).disconnect();
        }
        // Wills may be retained.
        self.barrier.pass_shards();
        for address in addresses {
            let mut client = connected(address, &wire::Connect::clean(wire::V3, "clears"));
            TOPICS.iter().for_each(|topic| client.publishes(1 << 1 | 1, topic, &[], ""));
            client.disconnect();
        }
        let deadline = Instant::now() + PATIENCE;
        while self.barrier.finds_routes() {
            assert!(Instant::now() < deadline, "a node has a route of a session that has ended");
        }
    }
}

impl Side {
    fn new(addresses: Vec<SocketAddr>) -> Side {
        Side { addresses, players: std::array::from_fn(|client| Player::new(client_id(client))) }
    }

    fn say(&mut self, step: &Step, resumes: bool) {
        self.players[step.client].say(step, &self.addresses, resumes);
        self.listen(step.client);
    }

    /// Lets all clients listen, `first` before the others, until none hears anything. False if none has heard anything at all.
    fn listen(&mut self, first: usize) -> bool {
        let mut round = || (0..CLIENTS).filter(|next| self.players[(first + next) % CLIENTS].listen()).count() > 0;
        std::iter::from_fn(|| round().then_some(())).count() > 0
    }
}

fn client_id(client: usize) -> String {
    format!("client{client}")
}

/// Whether a shard may pass on a message because of this packet.
fn is_relayed(packet: &Packet) -> bool {
    packet.is_end() || matches!(packet, Packet::Publish(message, _) if message.qos == 2)
}

/// Applies the rules that explain something, and adds the names of those that did to `used`.
fn explain(view: &View<'_>, mut seen: [Vec<Seen>; 2], rules: &[&Rule], used: &mut Vec<&'static str>) -> [Vec<Seen>; 2] {
    for rule in rules {
        let unchanged = seen.clone();
        for effect in rule.effects {
            if let (Effect::Explains(rewrite), [mosquitto, ours]) = (effect, &mut seen) {
                rewrite(view, mosquitto, ours);
            }
        }
        used.extend((seen != unchanged).then_some(rule.name));
    }
    seen.map(in_promised_order)
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.steps.iter().try_for_each(|step| writeln!(f, "    {step}"))?;
        for (name, seen, other) in [("Mosquitto", &self.mosquitto, &self.ours), ("ours", &self.ours, &self.mosquitto)] {
            writeln!(f, "  after the rules, client {} has seen from {name}:", self.client)?;
            for one in seen {
                writeln!(f, "  {} {one:x?}", if other.contains(one) { ' ' } else { '*' })?;
            }
        }
        Ok(())
    }
}
