//! PgBouncer in front of a test's PostgreSQL server. It is killed when it is dropped.

use std::net::SocketAddr;
use std::path::Path;

use crate::broker::free_address;
use crate::process::KilledOnDrop;
use crate::servers::{Postgres, Server as _, log, psql, unprivileged, until_it_answers};

pub struct Pooler {
    pub address: SocketAddr,
    _process: KilledOnDrop,
    _folder: tempfile::TempDir,
}

impl Pooler {
    /// With this `pool_mode`, and so many connections to the server.
    pub fn start(server: &Postgres, mode: &str, size: u8) -> Pooler {
        let (folder, address) = (tempfile::tempdir().expect("a folder"), free_address());
        let config = format!(
            "[databases]\npostgres = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {}\nunix_socket_dir =\n\
             auth_type = trust\nauth_file = users\nadmin_users = mqtt\npool_mode = {mode}\ndefault_pool_size = {size}\n",
            server.address().port(),
            address.port()
        );
        std::fs::write(folder.path().join("pgbouncer.ini"), config).expect("a file");
        std::fs::write(folder.path().join("users"), "\"mqtt\" \"\"\n").expect("a file");
        let mut command = unprivileged(Path::new("/usr/sbin/pgbouncer"), folder.path());
        let process = command.arg("pgbouncer.ini").stderr(log(folder.path())).spawn();
        let _process = KilledOnDrop(process.expect("pgbouncer: install Debian's package of that name"));
        until_it_answers(folder.path(), || psql(&Postgres::url(address), "SELECT 1").is_some());
        Pooler { address, _process, _folder: folder }
    }

    pub fn url(&self) -> String {
        Postgres::url(self.address)
    }

    pub fn order(&self, command: &str) {
        psql(&format!("postgres://mqtt@{}/pgbouncer", self.address), command).expect(command);
    }
}
