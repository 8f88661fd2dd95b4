//! The client's side of a WebSocket. Deliberately absent: pings and extensions.

use anyhow::{Result, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::tls::Stream;

pub(super) const PATH: &str = "/mqtt";
/// The key is the example of RFC 6455.
const HEADERS: &str = "Host: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n\
    Sec-WebSocket-Protocol: mqtt\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
const ANSWER_BYTES_MAX: usize = 4096;
/// Each byte of the mask. It is not 0, so that no broker can skip the unmasking.
const MASK: u8 = 0x5a;

const FINAL: u8 = 0x80;
const OPCODE: u8 = 0x0f;
const CONTINUATION: u8 = 0;
const BINARY: u8 = 2;
const MASKED: u8 = 0x80;
const TWO_BYTES_OF_LENGTH: u8 = 126;
const EIGHT_BYTES_OF_LENGTH: u8 = 127;

/// Asks for a WebSocket, and reads the answer. The broker sends nothing behind it before it has a CONNECT.
pub(super) async fn upgrade(stream: &mut impl Stream) -> Result<()> {
    stream.write_all(format!("GET {PATH} HTTP/1.1\r\n{HEADERS}\r\n").as_bytes()).await?;
    let mut answer = Vec::<u8>::with_capacity(ANSWER_BYTES_MAX);
    while !answer.ends_with(b"\r\n\r\n") && answer.len() < ANSWER_BYTES_MAX {
        if stream.read_buf(&mut answer).await? == 0 {
            break;
        }
    }
    ensure!(answer.starts_with(b"HTTP/1.1 101"), "no WebSocket: the broker answered {}", answer.escape_ascii());
    Ok(())
}

/// One binary frame.
pub(super) fn frame(payload: &[u8]) -> Vec<u8> {
    let mut frame = vec![FINAL | BINARY];
    match u16::try_from(payload.len()) {
        Ok(length) if length < u16::from(TWO_BYTES_OF_LENGTH) => frame.push(MASKED | length as u8),
        Ok(length) => {
            frame.push(MASKED | TWO_BYTES_OF_LENGTH);
            frame.extend(length.to_be_bytes());
        }
        Err(_) => {
            frame.push(MASKED | EIGHT_BYTES_OF_LENGTH);
            frame.extend((payload.len() as u64).to_be_bytes());
        }
    }
    frame.extend([MASK; 4]);
    frame.extend(payload.iter().map(|byte| byte ^ MASK));
    frame
}

/// Removes the complete frames from `frames`, and appends their payloads to `input`.
pub(super) fn move_payloads(frames: &mut Vec<u8>, input: &mut Vec<u8>) -> Result<()> {
    let mut rest = frames.as_slice();
    while let Some((payload, behind)) = split_frame(rest) {
        let opcode = rest[0] & OPCODE;
        ensure!(matches!(opcode, CONTINUATION | BINARY), "the broker sent a frame with the opcode {opcode}");
        input.extend_from_slice(payload);
        rest = behind;
    }
    let done = frames.len() - rest.len();
    frames.drain(..done);
    Ok(())
}

/// The payload of the first frame and the bytes behind it; `None` if it is incomplete.
fn split_frame(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = match bytes {
        [_, TWO_BYTES_OF_LENGTH, rest @ ..] => {
            let (length, rest) = rest.split_first_chunk::<2>()?;
            (usize::from(u16::from_be_bytes(*length)), rest)
        }
        [_, EIGHT_BYTES_OF_LENGTH, rest @ ..] => {
            let (length, rest) = rest.split_first_chunk::<8>()?;
            (u64::from_be_bytes(*length) as usize, rest)
        }
        [_, length, rest @ ..] => (usize::from(*length), rest),
        _ => return None,
    };
    rest.split_at_checked(length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_has_the_shortest_form_of_its_length_and_a_masked_payload() {
        assert_eq!(frame(&[0, MASK]), [0x82, 0x82, MASK, MASK, MASK, MASK, MASK, 0]);
        assert_eq!(frame(&[0; 126])[..4], [0x82, 0xfe, 0, 126]);
        assert_eq!(frame(&vec![0; 1 << 16])[..10], [0x82, 0xff, 0, 0, 0, 0, 0, 1, 0, 0]);
    }

    #[test]
    fn an_incomplete_frame_stays_and_a_close_is_an_error() {
        let (mut frames, mut input) = (vec![0x02, 1, b'a', 0x80, 126, 0, 2, b'b'], Vec::new());
        move_payloads(&mut frames, &mut input).unwrap();
        assert_eq!(input, b"a");
        frames.push(b'c');
        move_payloads(&mut frames, &mut input).unwrap();
        assert_eq!(input, b"abc");
        assert!(frames.is_empty());
        assert!(move_payloads(&mut vec![0x88, 0], &mut input).is_err());
    }
}
