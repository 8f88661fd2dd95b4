//! An HTTP back end on loopback that allows everything in EMQX's format, counts its requests, and can fail.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::ValueEnum;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, sleep, timeout_at};

use super::{ANSWER_TIME, Peak};
use crate::devices::thread::{Shared, Thread};

const ALLOW: &[u8] =
    b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: 18\r\n\r\n{\"result\":\"allow\"}";
const REQUEST_BYTES_MAX: usize = 16 << 10;
/// Enough for the greatest `requests_max` of three nodes.
const BACKLOG: u32 = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Outage {
    /// It closes its connections, and refuses new ones
    Refuse,
    /// It takes requests, and never answers them
    Hang,
}

pub(super) struct BackEnd {
    address: SocketAddr,
    state: Shared<State>,
    thread: Option<Thread>,
}

#[derive(Default)]
struct State {
    hangs: bool,
    requests: u64,
    /// If it checks one password at a time, how long each takes.
    password_time: Option<Duration>,
    passwords_checked: u32,
    /// If its logins are slow but do not wait for each other, how long each takes.
    login_time: Option<Duration>,
    /// When it has checked all passwords that it has got, also those whose answers nobody awaits any more.
    busy_until: Option<Instant>,
    /// The unanswered requests of each node.
    open: BTreeMap<u16, u32>,
    peak: Peak,
}

impl BackEnd {
    pub(super) fn start(port: u16, peak: &Peak) -> Result<BackEnd> {
        let mut back_end = BackEnd { address: ([127, 0, 0, 1], port).into(), state: Shared::default(), thread: None };
        back_end.state.lock().peak = peak.clone();
        back_end.set_outage(None)?;
        Ok(back_end)
    }

    /// The key `http` of a source. Its paths tell the nodes apart.
    pub(super) fn source(&self, node: u16) -> String {
        let request = |path: &str, fields: &[&str]| {
            let fields = Vec::from_iter(fields.iter().map(|name| format!("{name}: '${{{name}}}'"))).join(", ");
            format!("{path}: {{ url: 'http://{}/{node}/{path}', fields: {{ {fields} }} }}", self.address)
        };
        let login = request("login", &["clientid", "username", "password"]);
        format!(
            "http: {{ format: emqx, {login}, {} }}",
            request("topics", &["clientid", "username", "topic", "action"])
        )
    }

    pub(super) fn requests(&self) -> u64 {
        self.state.lock().requests
    }

    pub(super) fn set_password_time(&self, time: Option<Duration>) {
        self.state.lock().password_time = time;
    }

    pub(super) fn set_login_time(&self, time: Option<Duration>) {
        self.state.lock().login_time = time;
    }

    pub(super) fn passwords_checked(&self) -> u32 {
        self.state.lock().passwords_checked
    }

    pub(super) fn set_outage(&mut self, outage: Option<Outage>) -> Result<()> {
        self.state.lock().hangs = outage == Some(Outage::Hang);
        if outage == Some(Outage::Refuse) {
            self.thread = None;
            self.state.lock().open.clear();
        } else if self.thread.is_none() {
            let socket = TcpSocket::new_v4()?;
            socket.set_reuseaddr(true)?;
            socket
                .bind(self.address)
                .with_context(|| format!("the back end at {}: choose another --port", self.address))?;
            self.address = socket.local_addr()?;
            self.thread = Some(Thread::spawn("back-end", std::iter::once(accept(socket, self.state.clone())))?);
        }
        Ok(())
    }
}

async fn accept(socket: TcpSocket, state: Shared<State>) {
    let Ok(listener) = socket.listen(BACKLOG).inspect_err(|error| eprintln!("the back end cannot listen: {error}"))
    else {
        return;
    };
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(serve(stream, state.clone()))),
            Err(_) => sleep(ANSWER_TIME).await,
        }
    }
}

/// Ends with the connection. A request whose sender has closed it is open no more.
async fn serve(mut stream: TcpStream, state: Shared<State>) -> Option<()> {
    let mut input = Vec::new();
    loop {
        stream.read_buf(&mut input).await.ok().filter(|bytes| *bytes > 0 && input.len() <= REQUEST_BYTES_MAX)?;
        let Some((node, is_login)) = sender(&input) else { continue };
        input.clear();
        let hangs = state.lock().begin(node);
        let answer_at = state.lock().answer_at(is_login);
        let closed = stream.read_u8();
        let ended = if hangs { Some(closed.await) } else { timeout_at(answer_at, closed).await.ok() };
        state.lock().open.entry(node).and_modify(|open| *open -= 1);
        if ended.is_some() {
            return None;
        }
        stream.write_all(ALLOW).await.ok()?;
    }
}

impl State {
    /// Counts a request, and says whether it hangs.
    fn begin(&mut self, node: u16) -> bool {
        let (open, mut peak) = (self.open.entry(node).or_default(), self.peak.lock());
        *open += 1;
        *peak = (*peak).max(*open);
        self.requests += 1;
        self.hangs
    }

    fn answer_at(&mut self, is_login: bool) -> Instant {
        let now = Instant::now();
        let Some(password_time) = self.password_time.filter(|_| is_login) else {
            return now + self.login_time.filter(|_| is_login).unwrap_or(ANSWER_TIME);
        };
        self.passwords_checked += 1;
        *self.busy_until.insert(self.busy_until.map_or(now, |until| until.max(now)) + password_time)
    }
}

/// The node in the path of a request and whether it is a login, once the request is complete.
fn sender(input: &[u8]) -> Option<(u16, bool)> {
    let (head, body) = str::from_utf8(input).ok()?.split_once("\r\n\r\n")?;
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    let length = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-length")).map_or("0", |(_, value)| value);
    let (node, path) = head.split_once('/')?.1.split_once('/')?;
    (body.len() >= length.trim().parse().ok()?).then_some((node.parse().ok()?, path.starts_with("login")))
}
