//! The examples of the manual (`docs/examples`) survive the loss of their node, and lose no message.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use mqtt_test_support::broker::PATIENCE;
use mqtt_test_support::client::Client;
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::wire::{Connect, PUBACK, V3, publish};

use crate::clients::{here, installed, run};

/// One address in front of the nodes, like a Kubernetes Service.
struct Balancer {
    address: SocketAddr,
    state: Arc<Mutex<Routing>>,
}

#[derive(Default)]
struct Routing {
    /// The node for new connections. Without one they are refused, as by a node without a majority.
    node: Option<SocketAddr>,
    /// The bytes that the client has sent.
    sent: Vec<u8>,
    refused: usize,
}

impl Balancer {
    fn start() -> Result<Balancer> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let balancer = Balancer { address: listener.local_addr()?, state: Arc::default() };
        let state = balancer.state.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let state = state.clone();
                std::thread::spawn(move || Balancer::serve(client, &state));
            }
        });
        Ok(balancer)
    }

    fn serve(mut client: TcpStream, state: &Mutex<Routing>) -> Result<()> {
        let mut buffer = [0; 4096];
        let Some(node) = state.lock().unwrap().node else {
            ensure!(client.read(&mut buffer)? > 0, "no CONNECT");
            // CONNACK: server unavailable.
            client.write_all(&[0x20, 2, 0, 3])?;
            state.lock().unwrap().refused += 1;
            return Ok(client.shutdown(Shutdown::Write)?);
        };
        let mut node = TcpStream::connect(node)?;
        let (mut from_node, mut to_client) = (node.try_clone()?, client.try_clone()?);
        std::thread::spawn(move || {
            let _ = std::io::copy(&mut from_node, &mut to_client);
            to_client.shutdown(Shutdown::Both)
        });
        while let Ok(length @ 1..) = client.read(&mut buffer) {
            state.lock().unwrap().sent.extend(&buffer[..length]);
            node.write_all(&buffer[..length])?;
        }
        Ok(node.shutdown(Shutdown::Both)?)
    }

    fn route(&self, node: Option<SocketAddr>) {
        *self.state.lock().unwrap() = Routing { node, ..Routing::default() };
    }

    fn has_refused(&self) -> bool {
        self.state.lock().unwrap().refused > 0
    }

    fn has_forwarded(&self, payload: &str) -> bool {
        String::from_utf8_lossy(&self.state.lock().unwrap().sent).contains(payload)
    }
}

/// A running example, whose client id is its name.
struct Example {
    name: &'static str,
    balancer: Balancer,
    process: Child,
    output: Receiver<String>,
    printed: BTreeSet<String>,
}

impl Example {
    fn start(name: &'static str, mut command: Command) -> Result<Example> {
        let balancer = Balancer::start()?;
        command.args(["127.0.0.1", &balancer.address.port().to_string(), name]);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().context(name)?;
        let lines = BufReader::new(process.stdout.take().context("no output")?).lines();
        let (sender, output) = channel();
        std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Ok(Example { name, balancer, process, output, printed: BTreeSet::new() })
    }

    fn publish(&mut self, payload: &str) -> Result<()> {
        writeln!(self.process.stdin.as_mut().context("no input")?, "{payload}").context(self.name)
    }

    fn expect(&mut self, line: &str) -> Result<()> {
        let deadline = Instant::now() + PATIENCE;
        while !self.printed.contains(line) {
            let next = self.output.recv_timeout(deadline.saturating_duration_since(Instant::now()));
            let next = next.with_context(|| format!("{} printed {:?}, but not {line:?}", self.name, self.printed))?;
            self.printed.insert(next);
        }
        Ok(())
    }
}

impl Drop for Example {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn start_examples() -> Result<Vec<Example>> {
    let (libraries, sources) = (installed()?, here().join("../../../docs/examples"));
    let mut python = Command::new(libraries.join("python/bin/python"));
    python.arg(sources.join("failover.py"));
    let mut node = Command::new("node");
    node.env("NODE_PATH", libraries.join("node/node_modules")).arg(sources.join("failover.js"));
    let mut java = Command::new("java");
    java.arg("-cp").arg(libraries.join("java/*")).arg(sources.join("Failover.java"));
    let program = format!("{}/failover-go", env!("CARGO_TARGET_TMPDIR"));
    let mut build = Command::new("go");
    build.current_dir(sources.join("go")).args(["build", "-buildvcs=false", "-o", &program]);
    run(build)?;
    let commands = [("python", python), ("javascript", node), ("java", java), ("go", Command::new(program))];
    commands.into_iter().map(|(name, command)| Example::start(name, command)).collect()
}

/// Whether a new client got PUBACK for this message.
fn is_acknowledged(address: SocketAddr, topic: &str, payload: &str) -> bool {
    let mut client = Client::dial(address, V3);
    client.send(&Connect::clean(V3, "other").bytes());
    client.receive().is_some_and(|connack| connack.body[1] == 0)
        && client.try_send(&publish(V3, 0x32, topic, 1, &[], payload))
        && client.receive().is_some_and(|answer| answer.first == PUBACK)
}

#[test]
#[ignore = "e2e/soak libraries"]
fn the_examples_of_the_manual_survive_a_failover() -> Result<()> {
    let mut examples = start_examples()?;
    let mut cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let (failing, survivor) = (cluster.brokers.remove(0), &cluster.brokers[0]);

    for example in &examples {
        survivor.until(&format!("the first CONNECT of {} is refused", example.name), || example.balancer.has_refused());
        example.balancer.route(Some(cluster.addresses[0]));
    }
    for example in &mut examples {
        example.expect("subscribed")?;
        example.publish("before")?;
        example.expect("received before")?;
    }

    // A stopped node acknowledges nothing, so these messages are in flight when it is killed.
    failing.signal(libc::SIGSTOP);
    for example in &mut examples {
        example.publish("in flight")?;
        survivor.until(&format!("{} has published", example.name), || example.balancer.has_forwarded("in flight"));
        example.balancer.route(None);
    }
    failing.kill();

    for example in &mut examples {
        survivor.until(&format!("{} tries to reconnect", example.name), || example.balancer.has_refused());
        example.publish("while disconnected")?;
        let topic = format!("examples/{}", example.name);
        survivor.until("a message is queued", || is_acknowledged(cluster.addresses[1], &topic, "queued"));
        example.balancer.route(Some(cluster.addresses[2]));
    }
    for example in &mut examples {
        for payload in ["in flight", "while disconnected", "queued"] {
            example.expect(&format!("received {payload}"))?;
        }
    }
    Ok(())
}
