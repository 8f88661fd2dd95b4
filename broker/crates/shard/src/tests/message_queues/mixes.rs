//! Random mixes of hot, quiet, unmatched and expiring messages, changing members and restores, against a model of two groups.

use std::collections::BTreeMap;

use mqtt_model::identity::stable_hash;

use super::version_5::*;
use super::*;

const GROUPS: [&str; 2] = ["a", "b"];

/// Each is in the group of its number's parity.
const MEMBERS: u64 = 6;

struct Mix {
    queues: Queues,
    random: u64,
    published: usize,
    /// For each group, the topics of its unfinished messages that never expire, by number.
    unfinished: [BTreeMap<usize, String>; 2],
    expiring: BTreeSet<usize>,
    in_flight: Vec<Got>,
}

impl Mix {
    fn below(&mut self, end: u64) -> u64 {
        self.random = stable_hash(&self.random.to_le_bytes());
        (self.random >> 16) % end
    }

    fn publish(&mut self) {
        let (most, mut messages) = (self.below(4), Vec::new());
        for number in self.published..self.published + self.below(200) as usize {
            let topic = match if self.below(8) > 0 { most } else { self.below(6) } {
                0..3 => "jobs/hot".to_owned(),
                3 => format!("jobs/deep/{}", self.below(30)),
                _ => format!("jobs/{}", self.below(30)),
            };
            if self.below(5) == 0 {
                self.expiring.insert(number);
                messages.push(expiring(numbered(&topic, number), self.queues.replicas.now_ms + self.below(9_000)));
            } else {
                self.unfinished.iter_mut().for_each(|of_group| _ = of_group.insert(number, topic.clone()));
                messages.push(numbered(&topic, number));
            }
        }
        self.published += messages.len();
        assert!(self.queues.send(messages).iter().all(|outcome| *outcome == STORED));
    }

    fn finish(&mut self, member: u64) {
        self.in_flight.extend(self.queues.leases());
        let done: Vec<_> = self.in_flight.extract_if(.., |got| got.member == member).collect();
        let unfinished = &mut self.unfinished[member as usize % 2];
        for got in done.iter().filter(|got| !self.expiring.contains(&got.number)) {
            assert_eq!(unfinished.iter().find(|(_, topic)| **topic == got.topic), Some((&got.number, &got.topic)));
            unfinished.remove(&got.number);
        }
        self.queues.settle(&done, Verdict::Done);
    }

    fn leave(&mut self, member: u64) {
        self.queues.member(member, MemberCommand::Leave);
        self.in_flight.extend(self.queues.leases());
        self.in_flight.retain(|got| got.member != member);
    }

    fn rejoin(&mut self, member: u64, filter: &str) {
        self.leave(member);
        self.queues.join(member, &format!("$share/{}/{filter}", GROUPS[member as usize % 2]), 100);
    }

    /// Windows become small, so that groups park soon.
    fn limit_memory(&mut self) {
        self.queues.replicas.say(NODE_A, Command::SetQueueBudget(40 << 20));
    }

    fn check(&self) {
        let status = self.queues.status("jobs");
        assert_eq!(status.messages(), self.queues.browse(None).len() as u64);
        for (group, unfinished) in status.groups.iter().zip(&self.unfinished) {
            let mut shown = self.queues.browse(Some(&group.name));
            assert_eq!(group.waiting + group.in_flight, shown.len() as u64);
            shown.retain(|number| !self.expiring.contains(number));
            assert_eq!(shown, Vec::from_iter(unfinished.keys().copied()));
        }
    }

    fn step(&mut self) {
        let member = self.below(MEMBERS);
        match self.below(100) {
            0..15 => self.publish(),
            15..25 => self.rejoin(member, "jobs/+"),
            25..27 => self.rejoin(member, "jobs/#"),
            27..30 => self.leave(member),
            30..42 => _ = self.queues.wait(700),
            42..45 => self.check(),
            45 => {
                (self.queues, self.in_flight) = (self.queues.restored(self.queues.replicas.now_ms), Vec::new());
                self.limit_memory();
            }
            _ => self.finish(member),
        }
    }
}

#[test]
fn each_group_gets_each_topic_once_and_in_order_and_nothing_stays() {
    for random in 0..3 {
        let (keep_seconds, keep_bytes) = ((random % 3 == 1).then_some(3), (random % 3 == 2).then_some(0));
        let queues = Queues::of(&[Declaration { keep_seconds, keep_bytes, ..jobs(&GROUPS.map(group)) }]).upgraded();
        let (unfinished, expiring, in_flight) = Default::default();
        let mut mix = Mix { queues, random, published: 0, unfinished, expiring, in_flight };
        mix.limit_memory();
        (0..200).for_each(|_| mix.step());
        mix.check();
        (0..MEMBERS).for_each(|member| mix.rejoin(member, "#"));
        for _ in 0..300 {
            (0..MEMBERS).for_each(|member| mix.finish(member));
            mix.queues.wait(100);
        }
        assert!(mix.unfinished.iter().all(BTreeMap::is_empty), "seed {random}");
        assert_eq!(mix.queues.replicas.leader.stored_bytes(), 0, "seed {random}");
    }
}
