//! A network in memory: hosts, streams with latency and bandwidth, partitions, and crashes that reset streams.
//!
//! It runs on one thread and on tokio's clock, so a simulation with a paused clock and a seed repeats itself. Like TCP,
//! a stream never loses or reorders bytes: a partition delays them, and an end that has waited too long closes the
//! stream itself.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use mqtt_replication::LocalFuture;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep};

use crate::limits::LINK_UNSENT_BYTES_MAX;
use crate::links::net::{Accept, BoxStream, Listener, Net, Stream};

/// Bytes that may be in transit in one direction, like a socket's buffers.
const WINDOW_BYTES: usize = 1 << 20;

/// After which TCP sends a lost packet again, at least (`TCP_RTO_MIN` of Linux).
const RETRANSMISSION: Duration = Duration::from_millis(200);

/// After which TCP repeats a SYN.
const SYN_RETRANSMISSION: Duration = Duration::from_secs(1);

/// On a narrow link, bytes arrive in pieces of this size.
const SEGMENT_BYTES: usize = 1_400;

/// What is wrong with the way from one host to another. The default is nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct Shape {
    /// It is added to the latency.
    pub delay: Duration,
    /// The bandwidth.
    pub bytes_per_second: Option<u64>,
    /// A larger write is lost again and again, and holds up its stream: a black hole of the path MTU.
    pub write_bytes_max: Option<usize>,
}

impl Shape {
    /// Applies to the streams from one host to another, also to those that are open.
    pub fn apply(self, net: &MemoryNet, from: &str, to: &str) {
        let mut state = net.state.borrow_mut();
        state.shapes.insert(pair(from, to), self);
        state.each_pipe(|pipe| {
            if pipe.from == from && pipe.to == to {
                pipe.shape = self;
                pipe.wake();
            }
        });
    }

    /// The bytes that a stream takes before its writer has to wait.
    fn window_bytes(self) -> usize {
        let on_the_wire = |rate: u64| (rate as f64 * self.delay.as_secs_f64()) as usize;
        self.bytes_per_second.map_or(WINDOW_BYTES, |rate| LINK_UNSENT_BYTES_MAX as usize + on_the_wire(rate))
    }
}

/// The network between the hosts of a test.
#[derive(Clone)]
pub struct MemoryNet {
    state: Rc<RefCell<State>>,
}

struct State {
    rng: SmallRng,
    latency_us: (u64, u64),
    loss_percent: u8,
    listeners: BTreeMap<String, mpsc::UnboundedSender<BoxStream>>,
    cuts: BTreeSet<(String, String)>,
    shapes: BTreeMap<(String, String), Shape>,
    pipes: Vec<std::rc::Weak<RefCell<Pipe>>>,
    writes: u64,
}

/// One direction of one stream.
struct Pipe {
    from: String,
    to: String,
    chunks: VecDeque<(Instant, Vec<u8>)>,
    bytes: usize,
    /// The writer has closed the stream: end of file after the last chunk.
    finished: bool,
    /// One end has crashed: reads and writes fail at once.
    reset: bool,
    cut: bool,
    shape: Shape,
    /// When the last chunk has left the writer's host.
    sent_at: Instant,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Pipe {
    fn wake(&mut self) {
        for waker in [self.reader.take(), self.writer.take()].into_iter().flatten() {
            waker.wake();
        }
    }
}

impl MemoryNet {
    /// A network whose latencies come from `seed`, between 50 and 300 microseconds one way.
    pub fn new(seed: u64) -> MemoryNet {
        MemoryNet {
            state: Rc::new(RefCell::new(State {
                rng: SmallRng::seed_from_u64(seed),
                latency_us: (50, 300),
                loss_percent: 0,
                listeners: BTreeMap::new(),
                cuts: BTreeSet::new(),
                shapes: BTreeMap::new(),
                pipes: Vec::new(),
                writes: 0,
            })),
        }
    }

    /// Sets the range of the one-way latency, in microseconds.
    pub fn set_latency_us(&self, least: u64, greatest: u64) {
        self.state.borrow_mut().latency_us = (least, greatest.max(least));
    }

    /// So many percent of what is written from now on is lost once, and arrives when TCP has sent it again.
    pub fn set_loss_percent(&self, percent: u8) {
        self.state.borrow_mut().loss_percent = percent;
    }

    /// How often all hosts together have written to a stream.
    pub fn writes(&self) -> u64 {
        self.state.borrow().writes
    }

    /// The network as `host` sees it. Its addresses are `host:port`.
    pub fn host(&self, host: &str) -> Rc<dyn Net> {
        Rc::new(Host { net: self.clone(), name: host.to_string() })
    }

    /// Blocks all traffic between two hosts until [`MemoryNet::heal`].
    pub fn cut(&self, a: &str, b: &str) {
        self.set_cut(a, b, true);
    }

    /// Undoes [`MemoryNet::cut`] and [`MemoryNet::cut_one_way`]; the delayed bytes arrive.
    pub fn heal(&self, a: &str, b: &str) {
        self.set_cut(a, b, false);
    }

    /// Blocks all traffic from one host to another, but not back, until [`MemoryNet::heal`].
    pub fn cut_one_way(&self, from: &str, to: &str) {
        self.set_one_way(from, to, true);
    }

    fn set_cut(&self, a: &str, b: &str, cut: bool) {
        self.set_one_way(a, b, cut);
        self.set_one_way(b, a, cut);
    }

    fn set_one_way(&self, from: &str, to: &str, cut: bool) {
        let mut state = self.state.borrow_mut();
        if cut {
            state.cuts.insert(pair(from, to));
        } else {
            state.cuts.remove(&pair(from, to));
        }
        state.each_pipe(|pipe| {
            if pipe.from == from && pipe.to == to {
                pipe.cut = cut;
                pipe.wake();
            }
        });
    }

    /// Ends the process on `host`: its listeners close and its streams break, except where a partition hides it.
    pub fn kill(&self, host: &str) {
        let mut state = self.state.borrow_mut();
        state.listeners.retain(|address, _| host_of(address) != host);
        state.each_pipe(|pipe| {
            if pipe.from == host || pipe.to == host {
                pipe.reset = true;
                pipe.wake();
            }
        });
    }
}

impl State {
    fn each_pipe(&mut self, mut act: impl FnMut(&mut Pipe)) {
        self.pipes.retain(|pipe| match pipe.upgrade() {
            Some(pipe) => {
                act(&mut pipe.borrow_mut());
                true
            }
            None => false,
        });
    }

    fn shape(&self, from: &str, to: &str) -> Shape {
        self.shapes.get(&pair(from, to)).copied().unwrap_or_default()
    }

    fn pipe(&mut self, from: &str, to: &str) -> Rc<RefCell<Pipe>> {
        let pipe = Rc::new(RefCell::new(Pipe {
            from: from.to_string(),
            to: to.to_string(),
            chunks: VecDeque::new(),
            bytes: 0,
            finished: false,
            reset: false,
            cut: false,
            shape: self.shape(from, to),
            sent_at: Instant::now(),
            reader: None,
            writer: None,
        }));
        self.pipes.push(Rc::downgrade(&pipe));
        pipe
    }
}

fn pair(a: &str, b: &str) -> (String, String) {
    (a.to_string(), b.to_string())
}

fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

struct Host {
    net: MemoryNet,
    name: String,
}

impl Net for Host {
    fn listen(&self, address: &str) -> LocalFuture<io::Result<Box<dyn Listener>>> {
        let (sender, receiver) = mpsc::unbounded_channel();
        let mut state = self.net.state.borrow_mut();
        state.listeners.insert(address.to_string(), sender);
        let listener: Box<dyn Listener> = Box::new(Incoming { receiver });
        Box::pin(async move { Ok(listener) })
    }

    fn connect(&self, address: &str) -> LocalFuture<io::Result<BoxStream>> {
        let net = self.net.clone();
        let from = self.name.clone();
        let address = address.to_string();
        Box::pin(async move {
            let to = host_of(&address).to_string();
            // The handshakes of TCP and TLS each take a round trip.
            let delay = net.state.borrow().shape(&from, &to).delay;
            tokio::time::sleep(net.latency() * 2 + delay * 4).await;
            // Establishing a connection needs packets in both directions.
            let is_cut =
                |state: &State| state.cuts.contains(&pair(&from, &to)) || state.cuts.contains(&pair(&to, &from));
            while is_cut(&net.state.borrow()) {
                tokio::time::sleep(SYN_RETRANSMISSION).await;
            }
            let mut state = net.state.borrow_mut();
            let Some(listener) = state.listeners.get(&address).cloned() else {
                return Err(io::ErrorKind::ConnectionRefused.into());
            };
            let there = state.pipe(&from, &to);
            let back = state.pipe(&to, &from);
            drop(state);
            let accepted = End::new(net.clone(), there.clone(), back.clone());
            if listener.send(Box::new(accepted)).is_err() {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            Ok(Box::new(End::new(net.clone(), back, there)) as BoxStream)
        })
    }

    fn resolve(&self, peer: &str) -> LocalFuture<io::Result<Vec<String>>> {
        let peer = peer.strip_prefix("dns://").unwrap_or(peer).to_string();
        Box::pin(async move { Ok(vec![peer]) })
    }
}

impl MemoryNet {
    fn latency(&self) -> Duration {
        let mut state = self.state.borrow_mut();
        let (least, greatest) = state.latency_us;
        let latency = Duration::from_micros(state.rng.random_range(least..=greatest));
        // No draw without loss: the seeds that are known keep their histories.
        let lost = state.loss_percent > 0 && state.rng.random_range(0..100) < state.loss_percent;
        if lost { latency + RETRANSMISSION } else { latency }
    }
}

struct Incoming {
    receiver: mpsc::UnboundedReceiver<BoxStream>,
}

impl Listener for Incoming {
    fn accept(&mut self) -> Accept<'_> {
        Box::pin(async move {
            match self.receiver.recv().await {
                Some(stream) => {
                    let ready: LocalFuture<io::Result<BoxStream>> = Box::pin(async move { Ok(stream) });
                    Ok(ready)
                }
                None => Err(io::ErrorKind::NotConnected.into()),
            }
        })
    }
}

/// One end of a stream.
struct End {
    net: MemoryNet,
    incoming: Rc<RefCell<Pipe>>,
    outgoing: Rc<RefCell<Pipe>>,
    /// Wakes the reader when the next chunk has arrived.
    arrival: Option<Pin<Box<Sleep>>>,
}

impl End {
    fn new(net: MemoryNet, incoming: Rc<RefCell<Pipe>>, outgoing: Rc<RefCell<Pipe>>) -> End {
        End { net, incoming, outgoing, arrival: None }
    }
}

impl Stream for End {
    fn prove(&self, _node: &str) -> Result<(), String> {
        Ok(())
    }
}

impl AsyncRead for End {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let incoming = self.incoming.clone();
        let pipe = &mut *incoming.borrow_mut();
        if !pipe.cut {
            if pipe.reset {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            }
            match pipe.chunks.front_mut() {
                Some((_, chunk)) if pipe.shape.write_bytes_max.is_some_and(|most| chunk.len() > most) => {}
                Some((at, chunk)) if *at <= Instant::now() => {
                    let taken = chunk.len().min(buffer.remaining());
                    buffer.put_slice(&chunk[..taken]);
                    chunk.drain(..taken);
                    if chunk.is_empty() {
                        pipe.chunks.pop_front();
                    }
                    pipe.bytes -= taken;
                    if let Some(writer) = pipe.writer.take() {
                        writer.wake();
                    }
                    return Poll::Ready(Ok(()));
                }
                Some((at, _)) => {
                    let mut sleep = Box::pin(tokio::time::sleep_until(*at));
                    let _ = sleep.as_mut().poll(context);
                    self.arrival = Some(sleep);
                }
                None if pipe.finished => return Poll::Ready(Ok(())),
                None => {}
            }
        }
        pipe.reader = Some(context.waker().clone());
        Poll::Pending
    }
}

impl AsyncWrite for End {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let latency = self.net.latency();
        let mut pipe = self.outgoing.borrow_mut();
        if pipe.reset && !pipe.cut {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let (shape, now) = (pipe.shape, Instant::now());
        let mut taken = bytes.len().min(shape.window_bytes().saturating_sub(pipe.bytes));
        if pipe.bytes >= shape.window_bytes() {
            pipe.writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        pipe.sent_at = match shape.bytes_per_second {
            Some(rate) => {
                taken = taken.min(SEGMENT_BYTES);
                pipe.sent_at.max(now) + Duration::from_secs_f64(taken as f64 / rate as f64)
            }
            None => now,
        };
        let at = (pipe.sent_at + latency + shape.delay).max(pipe.chunks.back().map_or(now, |(at, _)| *at));
        pipe.chunks.push_back((at, bytes[..taken].to_vec()));
        pipe.bytes += taken;
        self.net.state.borrow_mut().writes += 1;
        if let Some(reader) = pipe.reader.take() {
            reader.wake();
        }
        Poll::Ready(Ok(taken))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut pipe = self.outgoing.borrow_mut();
        pipe.finished = true;
        pipe.wake();
        Poll::Ready(Ok(()))
    }
}

impl Drop for End {
    fn drop(&mut self) {
        self.outgoing.borrow_mut().finished = true;
        self.outgoing.borrow_mut().wake();
        // Bytes that still arrive are never read: the writer notices, as with a closed socket.
        let mut incoming = self.incoming.borrow_mut();
        incoming.reset = true;
        incoming.wake();
    }
}
