//! A loopback address for each client.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd as _;

use tokio::net::TcpSocket;

const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);

/// A socket that is bound to the address of the client with this number.
pub fn socket_of(client: u32) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    // `connect` avoids every port that a `bind` has chosen, at any address. A fleet would leave none for the links between nodes.
    let (option, on): (_, libc::c_int) = (libc::IP_BIND_ADDRESS_NO_PORT, 1);
    let size = size_of_val(&on) as libc::socklen_t;
    // SAFETY: `on` has this size, and outlives the call.
    if unsafe { libc::setsockopt(socket.as_raw_fd(), libc::IPPROTO_IP, option, (&raw const on).cast(), size) } != 0 {
        return Err(io::Error::last_os_error());
    }
    socket.set_nodelay(true)?;
    socket.bind((Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + client), 0).into())?;
    Ok(socket)
}
