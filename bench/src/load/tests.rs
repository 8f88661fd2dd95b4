//! The load generator against the floor, in this process.

use super::*;
use crate::floor;

/// A floor on a thread of its own.
fn floor() -> SocketAddr {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("loopback");
    let address = listener.local_addr().expect("bound");
    listener.set_nonblocking(true).expect("a socket");
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async { floor::serve(tokio::net::TcpListener::from_std(listener)?).await })
    });
    address
}

fn load(shape: Shape, qos: u8, payload: usize) -> Result<Throughput> {
    let load = Load { shape, payload, window: 4, qos, persistent: false, apart: false, without_wildcards: false };
    let (warm_up, measure) = (Duration::from_millis(50), Duration::from_millis(200));
    run(&[floor()], load, warm_up, measure, || Ok(Duration::ZERO))
}

/// Repeats a measurement until it succeeds: on a busy machine, this process may hardly run during a short one.
fn eventually<T>(measure: impl Fn() -> Result<T>) -> Result<T> {
    (0..100).find_map(|_| measure().ok()).map_or_else(&measure, Ok)
}

#[test]
fn every_shape_flows_at_every_qos_of_the_floor() {
    for shape in [Shape::Pairs(3), Shape::FanOut(5), Shape::FanIn(4)] {
        for qos in [0, 1] {
            let flows = || {
                let delivered = load(shape, qos, 64)?.delivered;
                anyhow::ensure!(delivered > 100, "{delivered} delivered");
                Ok(())
            };
            eventually(flows).unwrap_or_else(|error| panic!("{shape:?}, QoS {qos}: {error:#}"));
        }
    }
}

#[test]
fn a_pair_is_on_one_node_unless_it_is_to_be_apart() {
    // Two brokers that know nothing of each other: only pairs on one node get anything.
    let nodes = [floor(), floor()];
    let run = |apart| {
        let shape = Shape::Pairs(4);
        let load = Load { shape, payload: 64, window: 4, qos: 0, persistent: false, apart, without_wildcards: false };
        super::run(&nodes, load, Duration::from_millis(50), Duration::from_millis(200), || Ok(Duration::ZERO))
    };
    eventually(|| run(false)).expect("each pair meets on its node");
    assert!(run(true).is_err(), "no pair meets");
}

#[test]
fn packets_larger_than_what_is_read_at_once_flow() {
    eventually(|| load(Shape::Pairs(2), 1, 2 * SCRATCH_BYTES)).expect("flows");
}

#[test]
fn a_broker_that_delivers_nothing_is_an_error() {
    let error = load(Shape::Wildcards(1), 0, 64).expect_err("the floor knows no wildcards");
    assert!(error.to_string().contains("nothing was delivered"), "{error:#}");
}
