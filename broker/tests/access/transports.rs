//! A client for every kind of listener, which takes its handshakes step by step.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use mqtt_test_support::http::websocket_upgrade;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use socket2::{Domain, Socket, Type};
use tempfile::TempDir;

use crate::access::authority::Authority;
use crate::access::broker::{Broker, PATIENCE};
use crate::access::wire::Connect;

/// The address of every [`Device`]. Brokers and proxies have another.
pub(crate) const DEVICE_IP: &str = "127.0.0.9";

/// The key `tls` of a listener whose broker has [`certified_folder`].
pub(crate) const TLS: &str = "tls: {certificates: [{cert_file: FOLDER/server.crt, key_file: FOLDER/server.key}]}";

/// A folder with the CA `ca` and the certificate `server`.
pub(crate) fn certified_folder() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    Authority::new(folder.path(), "ca").sign("server", &["localhost"]);
    folder
}

pub(crate) struct Device {
    pub(crate) socket: TcpStream,
    tls: Option<ClientConnection>,
    is_web: bool,
}

impl Device {
    /// Opens a connection, and sends nothing but the ClientHello if the scheme has TLS.
    pub(crate) fn dial(broker: &Broker, scheme: &str, address: SocketAddr) -> Device {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.bind(&SocketAddr::new(DEVICE_IP.parse().unwrap(), 0).into()).unwrap();
        socket.connect(&address.into()).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        let mut socket = TcpStream::from(socket);
        let tls = matches!(scheme, "mqtts" | "wss").then(|| {
            let mut roots = RootCertStore::empty();
            roots.add(CertificateDer::from_pem_file(broker.path("ca.crt")).unwrap()).unwrap();
            let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
            let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
            let config = Arc::new(config.with_root_certificates(roots).with_no_client_auth());
            let mut tls = ClientConnection::new(config, "localhost".try_into().unwrap()).unwrap();
            tls.write_tls(&mut socket).unwrap();
            tls
        });
        Device { socket, tls, is_web: scheme.starts_with("ws") }
    }

    /// A device that the broker has accepted.
    #[track_caller]
    pub(crate) fn connected(broker: &Broker, scheme: &str, address: SocketAddr, connect: &Connect) -> Device {
        let mut device = Device::dial(broker, scheme, address);
        assert_eq!(device.connect("", connect), 0, "{scheme}");
        device
    }

    #[track_caller]
    pub(crate) fn finish_tls(&mut self) {
        self.tls.as_mut().unwrap().complete_io(&mut self.socket).unwrap();
    }

    /// Sends the WebSocket request with these further headers, and returns the head of the answer.
    pub(crate) fn upgrade(&mut self, headers: &str) -> String {
        self.write(websocket_upgrade("mqtt", headers).as_bytes());
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.extend(self.read(1));
        }
        String::from_utf8(head).unwrap()
    }

    /// Takes the remaining steps with a CONNECT of MQTT 3.1.1, and returns the return code.
    #[track_caller]
    pub(crate) fn connect(&mut self, headers: &str, connect: &Connect) -> u8 {
        if self.is_web {
            let answer = self.upgrade(headers);
            assert!(answer.starts_with("HTTP/1.1 101"), "{answer}");
        }
        self.ask(&connect.bytes(), 4)[3]
    }

    /// Sends a packet of less than 126 bytes, and reads an answer of this length.
    pub(crate) fn ask(&mut self, packet: &[u8], length: usize) -> Vec<u8> {
        if !self.is_web {
            self.write(packet);
            return self.read(length);
        }
        // A mask of zeros changes nothing.
        self.write(&[&[0x82, 0x80 | packet.len() as u8, 0, 0, 0, 0], packet].concat());
        self.read(2 + length).split_off(2)
    }

    fn write(&mut self, bytes: &[u8]) {
        match &mut self.tls {
            Some(tls) => rustls::Stream::new(tls, &mut self.socket).write_all(bytes).unwrap(),
            None => self.socket.write_all(bytes).unwrap(),
        }
    }

    fn read(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        match &mut self.tls {
            Some(tls) => rustls::Stream::new(tls, &mut self.socket).read_exact(&mut bytes).unwrap(),
            None => self.socket.read_exact(&mut bytes).unwrap(),
        }
        bytes
    }
}
