//! What the kernel counts of a disk and of the loopback interface. Both count for the whole machine, so nothing else should run.

use std::fs;
use std::net::TcpStream;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, Result};

use super::poller::check;

/// The unit of the kernel's statistics, whatever the device has.
const SECTOR_BYTES: u64 = 512;
/// The headers of IPv4 and of TCP with timestamps.
const HEADER_BYTES: u64 = 52;

/// What a block device has written, with the metadata and the journal of its file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Written {
    pub(super) requests: u64,
    pub(super) bytes: u64,
}

impl Written {
    /// `None` if the file system of `path` is not on one block device.
    pub(super) fn to_device_of(path: &Path) -> Option<Written> {
        let device = fs::metadata(path).ok()?.dev();
        let file = format!("/sys/dev/block/{}:{}/stat", libc::major(device), libc::minor(device));
        Written::parse(&fs::read_to_string(file).ok()?)
    }

    fn parse(stat: &str) -> Option<Written> {
        let field = |place: usize| stat.split_whitespace().nth(place)?.parse::<u64>().ok();
        Some(Written { requests: field(4)?, bytes: field(6)? * SECTOR_BYTES })
    }
}

/// Bytes of the IP packets on the loopback interface so far, without those of these clients.
pub(super) fn bytes_between_nodes<'c>(clients: impl Iterator<Item = &'c TcpStream>) -> Result<u64> {
    let all = loopback_bytes(&fs::read_to_string("/proc/net/dev")?).context("/proc/net/dev has no interface lo")?;
    Ok(all.saturating_sub(clients.map(packet_bytes).sum::<Result<u64>>()?))
}

fn loopback_bytes(interfaces: &str) -> Option<u64> {
    let counters = interfaces.lines().find_map(|line| line.trim_start().strip_prefix("lo:"))?;
    counters.split_whitespace().next()?.parse().ok()
}

/// Bytes of the IP packets of a connection, in both directions.
fn packet_bytes(stream: &TcpStream) -> Result<u64> {
    // SAFETY: it is plain data.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut length = size_of::<libc::tcp_info>() as libc::socklen_t;
    // SAFETY: `info` has room for `length` bytes, and both outlive the call.
    check(unsafe {
        libc::getsockopt(stream.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_INFO, (&raw mut info).cast(), &raw mut length)
    })?;
    let packets = u64::from(info.tcpi_segs_in) + u64::from(info.tcpi_segs_out);
    Ok(info.tcpi_bytes_acked + info.tcpi_bytes_received + packets * HEADER_BYTES)
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_counters_of_the_kernel_are_read_at_their_places() {
        let stat = "  901   12  7000  55   319   40   958  77    0  60  132    0    0    0    0  100   9\n";
        assert_eq!(Written::parse(stat), Some(Written { requests: 319, bytes: 958 * 512 }));
        assert_eq!(Written::parse("901 12"), None);
        assert_eq!(loopback_bytes("Inter-| Receive\n  eth0: 5 1 0\n    lo: 4096 8 0 0\n"), Some(4096));
    }

    #[test]
    fn the_bytes_of_a_connection_include_its_headers() -> Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mut client = TcpStream::connect(listener.local_addr()?)?;
        let (mut server, before) = (listener.accept()?.0, packet_bytes(&client)?);
        server.write_all(&[0; 1000])?;
        client.read_exact(&mut [0; 1000])?;
        // The client may have acknowledged the packet.
        assert!([1052, 1104].contains(&(packet_bytes(&client)? - before)));
        Ok(())
    }
}
