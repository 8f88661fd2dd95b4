//! The broker that somebody leaves: a real Mosquitto, and a proxy that makes it look older, farther away or in use.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use mqtt_test_support::broker::{PATIENCE, free_address};
use mqtt_test_support::client::Client;
use mqtt_test_support::process::KilledOnDrop;
use mqtt_test_support::wire::*;

/// A Mosquitto on loopback, killed when it is dropped.
pub(crate) struct Mosquitto {
    pub address: SocketAddr,
    _process: KilledOnDrop,
}

/// What a proxy does.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Way {
    /// Answers a CONNECT of MQTT 5.0 with these bytes, and closes the connection.
    Before5(&'static [u8]),
    /// Reads no message of a subscription until the broker has tried to send them all.
    Slow,
    /// Deletes the retained message of a topic before the connection with this number, from 0.
    Deletes(&'static str, usize),
}

impl Mosquitto {
    /// Starts one with a listener for anonymous clients, and these further lines of configuration.
    pub(crate) fn start(folder: &Path, more: &str) -> Mosquitto {
        let address = free_address();
        let file = folder.join(format!("{}.conf", address.port()));
        // As root it would change to a user who cannot read the folder.
        let config = format!(
            "user root\nper_listener_settings true\nlistener {} 127.0.0.1\nallow_anonymous true\n{more}\n",
            address.port()
        );
        std::fs::write(&file, config).unwrap();
        let mut command = Command::new("mosquitto");
        command.arg("-c").arg(file).env("PATH", format!("{}:/usr/sbin", std::env::var("PATH").unwrap()));
        let process = command.stderr(Stdio::null()).spawn().expect("mosquitto is installed");
        let (mosquitto, begun) = (Mosquitto { address, _process: KilledOnDrop(process) }, Instant::now());
        while TcpStream::connect(address).is_err() {
            assert!(begun.elapsed() < PATIENCE, "mosquitto does not listen");
            std::thread::sleep(Duration::from_millis(20));
        }
        mosquitto
    }

    /// The address of a proxy in front of it.
    pub(crate) fn behind(&self, way: Way) -> SocketAddr {
        let (listener, broker) = (TcpListener::bind("127.0.0.1:0").unwrap(), self.address);
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for (number, client) in listener.incoming().take(50).enumerate() {
                if let Way::Deletes(topic, before) = way
                    && before == number
                {
                    connected(broker, "").publishes(3, topic, &[], "");
                }
                std::thread::spawn(move || relay(client?, broker, way));
            }
        });
        address
    }
}

pub(crate) fn connected(address: SocketAddr, client_id: &str) -> Client {
    let mut client = Client::dial(address, V5);
    client.send(&Connect::clean(V5, client_id).bytes());
    assert_eq!(client.next().body[1], 0);
    client
}

/// Adds a user to a file, or creates it.
pub(crate) fn mosquitto_passwd(file: &Path, user: &str, password: &str, more: &[&str]) {
    let mut command = Command::new("mosquitto_passwd");
    command.args(more).args((!file.exists()).then_some("-c")).arg("-b").arg(file).args([user, password]);
    assert!(command.output().expect("mosquitto is installed").status.success());
}

fn relay(mut client: TcpStream, address: SocketAddr, way: Way) -> std::io::Result<()> {
    let connect = short_packet(&mut client)?;
    if let (Way::Before5(answer), 5) = (way, connect[8]) {
        return client.write_all(answer);
    }
    let mut broker = TcpStream::connect(address)?;
    [&client, &broker].into_iter().try_for_each(|stream| stream.set_nodelay(true))?;
    broker.write_all(&connect)?;
    let (mut from, mut to) = (client.try_clone()?, broker.try_clone()?);
    std::thread::spawn(move || {
        let _ = std::io::copy(&mut from, &mut to);
        to.shutdown(Shutdown::Both)
    });
    if way == Way::Slow {
        client.write_all(&short_packet(&mut broker)?)?;
        broker.peek(&mut [0])?;
        // Mosquitto has one thread, so it is done with the SUBSCRIBE when it answers somebody else.
        connected(address, "");
    }
    std::io::copy(&mut broker, &mut client).map(drop)
}

/// Reads a packet of less than 128 bytes.
fn short_packet(stream: &mut TcpStream) -> std::io::Result<Vec<u8>> {
    let mut packet = vec![0; 2];
    stream.read_exact(&mut packet)?;
    packet.resize(2 + usize::from(packet[1]), 0);
    stream.read_exact(&mut packet[2..]).map(|()| packet)
}
