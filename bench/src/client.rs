//! Connects and subscribes clients, for other modules to use.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};

use crate::wire;

/// Number of connections that are opened at the same time; less than any broker's backlog.
const BATCH: usize = 50;
/// How long an answer may take.
const ANSWER_MAX: Duration = Duration::from_secs(20);
/// How often a refused SUBSCRIBE is repeated. NATS refuses one whose JetStream request has timed out.
const SUBSCRIBE_RETRIES_MAX: usize = 3;
/// The return code of a refused subscription.
const REFUSED: u8 = 0x80;

/// The parameters of a client.
#[derive(Clone, Debug)]
pub struct Client {
    /// Its client id.
    pub id: String,
    /// Filter and QoS of its one subscription.
    pub subscription: Option<(String, u8)>,
    /// Whether its session outlives the connection.
    pub persistent: bool,
}

impl Client {
    /// A client that only publishes.
    pub fn publisher(id: String) -> Client {
        Client { id, subscription: None, persistent: false }
    }

    /// A client with a subscription.
    pub fn subscriber(id: String, filter: String, qos: u8) -> Client {
        Client { id, subscription: Some((filter, qos)), persistent: false }
    }
}

/// Connects `clients` in order, to the nodes in turn, and waits for each CONNACK and SUBACK.
pub fn open(nodes: &[SocketAddr], clients: &[Client]) -> Result<Vec<TcpStream>> {
    let mut streams = Vec::with_capacity(clients.len());
    for batch in clients.chunks(BATCH) {
        let mut opened = Vec::with_capacity(batch.len());
        for (client, address) in batch.iter().zip(nodes.iter().cycle().skip(streams.len() % nodes.len().max(1))) {
            let mut stream = TcpStream::connect(address).with_context(|| format!("connecting to {address}"))?;
            stream.set_nodelay(true)?;
            stream.set_read_timeout(Some(ANSWER_MAX))?;
            stream.write_all(&wire::connect(&client.id, client.persistent))?;
            opened.push(stream);
        }
        for stream in &mut opened {
            connack(stream).context("CONNECT")?;
        }
        for (stream, client) in opened.iter_mut().zip(batch) {
            if let Some((filter, qos)) = &client.subscription {
                stream.write_all(&wire::subscribe(1, filter, *qos))?;
            }
        }
        for (stream, client) in opened.iter_mut().zip(batch) {
            if let Some((filter, qos)) = &client.subscription {
                wait_until_granted(stream, filter, *qos).context("SUBSCRIBE")?;
            }
        }
        streams.append(&mut opened);
    }
    Ok(streams)
}

/// Expects a successful CONNACK.
pub fn connack(stream: &mut TcpStream) -> Result<()> {
    match answer(stream)? {
        [0x20, 2, _, 0] => Ok(()),
        other => bail!("answered {other:02x?}"),
    }
}

/// Reads the answer to a SUBSCRIBE, which is repeated if it was refused.
fn wait_until_granted(stream: &mut TcpStream, filter: &str, qos: u8) -> Result<()> {
    let mut retries = 0;
    loop {
        match suback(stream)? {
            granted if granted == qos => return Ok(()),
            REFUSED if retries < SUBSCRIBE_RETRIES_MAX => stream.write_all(&wire::subscribe(1, filter, qos))?,
            granted => bail!("asked for QoS {qos}, granted {granted:02x}"),
        }
        eprintln!("the subscription to {filter} was refused, and is repeated");
        retries += 1;
    }
}

/// Reads a SUBACK, and returns its code.
fn suback(stream: &mut TcpStream) -> Result<u8> {
    match answer(stream)? {
        [0x90, 3, 0, 1] => {}
        other => bail!("answered {other:02x?}"),
    }
    let mut granted = [0];
    stream.read_exact(&mut granted)?;
    Ok(granted[0])
}

fn answer(stream: &mut TcpStream) -> Result<[u8; 4]> {
    let mut answer = [0; 4];
    stream.read_exact(&mut answer)?;
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::net::{Shutdown, TcpListener};

    use super::*;

    /// A listener that answers the first packet with `answer`.
    fn answering(answer: &'static [u8]) -> io::Result<SocketAddr> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?;
        std::thread::spawn(move || -> io::Result<()> {
            let (mut stream, _) = listener.accept()?;
            stream.read_exact(&mut [0; 14])?;
            stream.write_all(answer)?;
            // Read until the client disconnects.
            stream.read_to_end(&mut Vec::new()).map(drop)
        });
        Ok(address)
    }

    #[test]
    fn a_broker_that_listens_but_refuses_is_not_taken_for_one_that_serves() {
        let refusing = answering(&[0x20, 2, 0, 3]).expect("loopback");
        assert!(open(&[refusing], &[Client::publisher("x".into())]).is_err());
        let accepting = answering(&[0x20, 2, 0, 0]).expect("loopback");
        assert!(open(&[accepting], &[Client::publisher("x".into())]).is_ok());
    }

    #[test]
    fn a_lower_qos_than_asked_for_is_an_error() {
        let lower = answering(&[0x20, 2, 0, 0, 0x90, 3, 0, 1, 1]).expect("loopback");
        assert!(open(&[lower], &[Client::subscriber("x".into(), "a".into(), 2)]).is_err());
        let same = answering(&[0x20, 2, 0, 0, 0x90, 3, 0, 1, 2]).expect("loopback");
        assert!(open(&[same], &[Client::subscriber("x".into(), "a".into(), 2)]).is_ok());
    }

    #[test]
    fn a_refused_subscription_is_repeated_up_to_a_limit() -> Result<()> {
        for (refusals, is_granted) in [(SUBSCRIBE_RETRIES_MAX, true), (SUBSCRIBE_RETRIES_MAX + 1, false)] {
            let listener = TcpListener::bind("127.0.0.1:0")?;
            let mut client = TcpStream::connect(listener.local_addr()?)?;
            let (mut broker, _) = listener.accept()?;
            broker.write_all(&[0x90, 3, 0, 1, REFUSED].repeat(refusals))?;
            broker.write_all(&[0x90, 3, 0, 1, 1])?;
            assert_eq!(wait_until_granted(&mut client, "a", 1).is_ok(), is_granted);
            client.shutdown(Shutdown::Write)?;
            let mut sent = Vec::new();
            broker.read_to_end(&mut sent)?;
            assert_eq!(sent, wire::subscribe(1, "a", 1).repeat(SUBSCRIBE_RETRIES_MAX));
        }
        Ok(())
    }
}
