//! A connection that answers at once, and fails at any packet that it does not expect.

use anyhow::{Result, bail, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{packets, web_socket};
use crate::tls::Stream;
use crate::wire;

/// The least room for a read.
const READ_BYTES: usize = 4096;
/// So many bytes of a packet are shown in an error.
const SHOWN_BYTES: usize = 8;

pub(super) struct Connection {
    stream: Box<dyn Stream>,
    /// In a WebSocket, the frame that has not arrived completely.
    frames: Option<Vec<u8>>,
    input: Vec<u8>,
}

impl Connection {
    pub(super) fn new(stream: Box<dyn Stream>) -> Connection {
        Connection { stream, frames: None, input: Vec::new() }
    }

    pub(super) async fn in_web_socket(mut stream: Box<dyn Stream>) -> Result<Connection> {
        web_socket::upgrade(&mut stream).await?;
        Ok(Connection { stream, frames: Some(Vec::new()), input: Vec::new() })
    }

    /// Sends a packet, and waits for its answer, which is of this kind.
    pub(super) async fn ask(&mut self, packet: &[u8], kind: u8) -> Result<()> {
        self.send(packet).await?;
        self.expect(&[kind], &[]).await
    }

    pub(super) async fn send(&mut self, packet: &[u8]) -> Result<()> {
        let frame = self.frames.is_some().then(|| web_socket::frame(packet));
        self.stream.write_all(frame.as_deref().unwrap_or(packet)).await?;
        Ok(self.stream.flush().await?)
    }

    /// Waits for one packet of each kind, in any order, and answers those that need it. A PUBLISH must have this payload.
    pub(super) async fn expect(&mut self, kinds: &[u8], payload: &[u8]) -> Result<()> {
        let mut awaited = kinds.to_vec();
        while !awaited.is_empty() {
            let length = self.read_packet().await?;
            let packet = &self.input[..length];
            let (kind, shown) = (wire::kind(packet), &packet[..length.min(SHOWN_BYTES)]);
            let Some(place) = awaited.iter().position(|wanted| *wanted == kind) else {
                bail!("the broker sent {shown:02x?} instead of a packet of the types {awaited:?}");
            };
            awaited.swap_remove(place);
            ensure!(!packets::is_refusal(packet), "the broker refused with {shown:02x?}");
            ensure!(kind != wire::PUBLISH || packet.ends_with(payload), "a message has another payload than was sent");
            let mut answer = Vec::new();
            match kind {
                wire::PUBLISH => wire::acknowledge(packet, &mut answer),
                wire::PUBREC => wire::release(packet, &mut answer),
                wire::PUBREL => wire::complete(packet, &mut answer),
                _ => {}
            }
            self.input.drain(..length);
            if !answer.is_empty() {
                self.send(&answer).await?;
            }
        }
        Ok(())
    }

    /// Like a device, it does not wait until the broker closes the connection.
    pub(super) async fn leave(mut self) -> Result<()> {
        self.send(&wire::DISCONNECT).await?;
        // It fails if the broker was quicker to close.
        let _ = self.stream.shutdown().await;
        Ok(())
    }

    /// Reads until the input begins with a whole packet, and returns its length.
    async fn read_packet(&mut self) -> Result<usize> {
        loop {
            if let Some(length) = wire::packet_len(&self.input) {
                return Ok(length);
            }
            let buffer = self.frames.as_mut().unwrap_or(&mut self.input);
            buffer.reserve(READ_BYTES);
            let read = self.stream.read_buf(buffer).await?;
            ensure!(read > 0, "the broker has closed the connection");
            if let Some(frames) = &mut self.frames {
                web_socket::move_payloads(frames, &mut self.input)?;
            }
        }
    }
}
