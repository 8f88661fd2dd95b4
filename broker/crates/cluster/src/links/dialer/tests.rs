//! Links between nodes over a network in memory, and the protocol version that they agree on.

use std::cell::RefCell;

use rand::SeedableRng;
use tokio::task::LocalSet;

use super::*;
use crate::links::net::memory::MemoryNet;

/// A node that records what its links deliver.
#[derive(Default)]
struct Notes {
    up: RefCell<Vec<Peer>>,
}

impl LinkEvents for Notes {
    fn up(&self, peer: &Peer) {
        self.up.borrow_mut().push(peer.clone());
    }

    fn down(&self, _: &Peer) {}

    fn frame(&self, _: &Peer, _: Frame) {}

    fn has_room(&self, _: &Peer) {}
}

/// A node that speaks these versions of the protocol, and connects to its peer.
async fn node(net: &MemoryNet, id: u64, protocols: (u16, u16), peer: &str) -> (Rc<Notes>, Links) {
    process(net, &format!("node-{id}"), id, 1, protocols, peer).await
}

/// A process of node `id` on `host`: the `run`th on its volume.
async fn process(
    net: &MemoryNet,
    host: &str,
    id: u64,
    run: u64,
    protocols: (u16, u16),
    peer: &str,
) -> (Rc<Notes>, Links) {
    let (protocol_min, protocol) = protocols;
    let name = format!("node-{id}");
    let address = format!("{host}:7");
    let origin = NodeIncarnation { node: NodeId(id), incarnation: Incarnation(run) };
    let mine = Hello {
        protocol,
        protocol_min,
        cluster: Some(7),
        origin,
        process: run,
        name,
        address: address.clone(),
        version: String::new(),
    };
    let notes = Rc::new(Notes::default());
    let events: Rc<dyn LinkEvents> = notes.clone();
    let rng = SmallRng::seed_from_u64(id);
    let links = Links::new(net.host(host), mine, vec![peer.into()], Rc::downgrade(&events), Tasks::default(), rng);
    links.start(&address).await.unwrap();
    (notes, links)
}

/// The version that nodes with these ranges of versions agree on; `None` if there is no link.
fn agreed(first: (u16, u16), second: (u16, u16)) -> Option<u16> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let net = MemoryNet::new(1);
        let (one, _links) = node(&net, 1, first, "node-2:7").await;
        let (two, _others) = node(&net, 2, second, "node-1:7").await;
        sleep(Duration::from_secs(10)).await;
        let spoken = |notes: &Notes| notes.up.borrow().first().map(|peer| peer.protocol);
        assert_eq!(spoken(&one), spoken(&two), "both ends come to the same");
        spoken(&one)
    })
}

#[test]
fn neighbouring_versions_are_linked_and_speak_the_older_one() {
    let (before, this, next) = ((1, 1), (1, 2), (2, 3));
    assert_eq!(agreed(this, this), Some(2));
    assert_eq!(agreed(this, before), Some(1));
    assert_eq!(agreed(this, next), Some(2));
    assert_eq!(agreed(before, next), None, "two releases apart: nothing is said that one of them does not understand");
}

#[test]
fn a_copy_of_a_volume_does_not_displace_the_process_that_is_alive() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let net = MemoryNet::new(1);
        let (_, links) = node(&net, 1, (1, 1), "node-2:7").await;
        let _first = process(&net, "node-2", 2, 1, (1, 1), "node-1:7").await;
        sleep(Duration::from_secs(1)).await;
        let _copy = process(&net, "copy", 2, 2, (1, 1), "node-1:7").await;
        sleep(Duration::from_secs(10)).await;
        assert_eq!(links.peer(NodeId(2)), Some(Incarnation(1)), "it was there first, and lives");

        net.kill("node-2");
        sleep(Duration::from_secs(10)).await;
        assert_eq!(links.peer(NodeId(2)), Some(Incarnation(2)), "nobody else claims to be this node now");
    });
}
