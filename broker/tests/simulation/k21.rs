//! K21: a right decides what is delivered, not what is kept. Rights are taken away and given back, by every kind of source.
//!
//! The judge checks both sides: no client is sent what it may not read, and the ledger lacks nothing, whatever `overflow` says.

mod restored;
mod sources;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use mqtt_model::message::QoS;
use mqtt_model::protocol::Version;
use mqtt_shard::Overflow;
use mqtt_shard::message_queue::{Declaration, GroupDeclaration};

use self::sources::{Right, Rights, SourceKind, USERS};
use crate::SETTLE_TIMEOUT;
use crate::brokers::HOSTS;
use crate::fault::{Fault, inflict};
use crate::history::{At, History, Violation};
use crate::k20::PASSWORD;
use crate::load::readers::Reader;
use crate::load::{Load, Shape};
use crate::seeds::try_all;
use crate::world::{World, simulate};

const SHAPE: Shape = Shape { publishers: 2, persistent: 0, passing: 0, contended: 0, pace: Duration::from_millis(40) };
/// Those that move leaders and restart nodes. A node that stands still learns of an edit late, so the judge could not tell what it may send.
const FAULTS: [Fault; 6] = [Fault::Kill, Fault::PowerCut, Fault::Blackout, Fault::Isolate, Fault::Part, Fault::Flap];
const FAULTS_PER_RUN: u32 = 3;
/// Within this time, every worker has applied an edit, and what it has sent before has arrived.
const EDIT_MS: u64 = 1_500;
/// A shared subscription, and the group of a message queue.
const GROUPS: [&str; 2] = ["$share/g/load/#", "$share/billing/load/#"];

const READERS: [Reader; 7] = [
    reader("stays", 0, "load/#", QoS::ExactlyOnce, false),
    Reader { version: Version::V3_1_1, ..reader("leaves", 0, "load/#", QoS::AtLeastOnce, true) },
    reader("narrow", 1, "load/+/a", QoS::ExactlyOnce, true),
    reader("member-0", 0, GROUPS[0], QoS::ExactlyOnce, false),
    reader("member-1", 1, GROUPS[0], QoS::AtLeastOnce, true),
    reader("worker-0", 0, GROUPS[1], QoS::AtLeastOnce, true),
    reader("worker-1", 1, GROUPS[1], QoS::AtLeastOnce, false),
];

const fn reader(client_id: &'static str, user: usize, filter: &'static str, qos: QoS, leaves: bool) -> Reader {
    Reader { client_id, login: (USERS[user], PASSWORD), version: Version::V5, filter, qos, leaves }
}

/// A time in which it is certain what the users may read.
struct Denial {
    rights: [Right; 2],
    since: At,
    /// The places of its deliveries in the ledger.
    deliveries: Range<usize>,
}

/// Takes rights away and gives them back, until the faults are over.
async fn edit(world: &World, rights: &Rights, load: &Load, is_ending: &Cell<bool>) -> Vec<Denial> {
    let mut denials = Vec::new();
    while !is_ending.get() || denials.len() < 3 {
        // One mistake may follow another, and some are corrected at once.
        for _ in 0..world.draw(1..3) {
            let wrong =
                [(); 2].map(|()| [Right::All, Right::Part, Right::Nothing, Right::Nothing][world.draw(0..4) as usize]);
            rights.set(wrong).await;
            if world.draw(0..4) == 0 {
                world.wait_ms(0..50).await;
                continue;
            }
            world.wait_ms(EDIT_MS..EDIT_MS + 1).await;
            let (since, first) = load.position();
            world.wait_ms(200..6_000).await;
            denials.push(Denial { rights: wrong, since, deliveries: first..load.position().1 });
        }
        rights.set([Right::All; 2]).await;
        world.wait_ms(0..3_000).await;
    }
    denials
}

/// The deliveries to clients that could not read them.
fn forbidden(ledger: &History, denials: &[Denial], kind: SourceKind) -> Vec<String> {
    let connections = BTreeMap::from_iter(ledger.connected.iter().map(|connected| (connected.connection, connected)));
    let mut found = Vec::new();
    for Denial { rights, since, deliveries } in denials {
        for delivered in &ledger.delivered[deliveries.clone()] {
            let connected = connections[&delivered.connection];
            let reader = READERS.iter().find(|reader| reader.client_id == connected.client).expect("a reader");
            let right = rights[usize::from(reader.login.0 == USERS[1])];
            // A server is asked about an allowed subscription only when its client connects.
            let is_known = kind != SourceKind::Server || connected.from >= *since;
            if is_known && !right.allows(&delivered.topic) {
                found.push(format!(
                    "{} gets {} of {} after {since:?}",
                    connected.client, delivered.message, delivered.topic
                ));
            }
        }
    }
    found
}

/// Whether K21 and the rest of the contract allow what the ledger has found.
fn is_permitted(violation: &Violation) -> bool {
    match violation {
        // A message may pass from one member to another.
        Violation::OutOfOrder { client, .. } | Violation::Duplicate { client, .. } => GROUPS.contains(&&**client),
        _ => false,
    }
}

pub(crate) fn rights_under_faults(seed: u64) {
    let kind = SourceKind::ALL[seed as usize % SourceKind::ALL.len()];
    simulate(seed, async |world| {
        let overflow = [Overflow::Refuse, Overflow::DropOldest][world.draw(0..2) as usize];
        world.note(format_args!("rights from {kind:?}, and {overflow:?}"));
        let rights = Rights::boot(&world, kind, |brokers| brokers.queues.borrow_mut().overflow = overflow);
        let brokers = rights.brokers.clone();
        rights.create_users().await;
        let groups = vec![GroupDeclaration { deliveries_max: 1_000, ..GroupDeclaration::named("billing") }];
        brokers.declare(Declaration { filters: vec!["load/#".into()], groups, ..Declaration::named("load") }).await;
        let mut load = Load::start(HOSTS.map(|host| brokers.dial(host)).to_vec(), SHAPE, seed);
        READERS.into_iter().for_each(|reader| load.add_reader(reader, world.draw(0..u64::MAX)));
        load.until_subscribed(READERS.len() as u32, SETTLE_TIMEOUT).await.expect("subscribers");

        let is_ending = Cell::new(false);
        let faults = async {
            for _ in 0..FAULTS_PER_RUN {
                world.wait_ms(500..4_000).await;
                inflict(&world, &brokers, FAULTS[world.draw(0..FAULTS.len() as u64) as usize]).await;
            }
            brokers.until_whole().await;
            is_ending.set(true);
        };
        let ((), denials) = tokio::join!(faults, edit(&world, &rights, &load, &is_ending));
        let ledger = load.finish(SETTLE_TIMEOUT).await.expect("every message is acknowledged in the end");

        let mut wrong = forbidden(&ledger, &denials, kind);
        let violations = ledger.violations().into_iter().filter(|violation| !is_permitted(violation));
        wrong.extend(violations.map(|violation| ledger.story(&violation)));
        let first = wrong[..wrong.len().min(10)].join("\n");
        assert!(wrong.is_empty(), "{} violations with {kind:?} and {overflow:?}:\n{first}", wrong.len());
        assert!(ledger.published.len() > 200, "hardly any load: {} messages", ledger.published.len());
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn rights_come_and_go_under_faults() {
    try_all("k21::rights_come_and_go_under_faults", SourceKind::ALL.len() as u64, rights_under_faults);
}
