//! Start-up: connects the modules of a node, on separate threads or, in a simulation, on one.
//!
//! Deliberately absent: everything that continues after the start, except for the end.

mod own_certificate;
mod restore;
mod sys;
mod zone_file;

use std::fs;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use mqtt_admin::{AdminState, Monitor, Probe};
use mqtt_auth::{AuthHandle, PasswordChecker, Policy};
use mqtt_cluster::control::state::{RUN_BITS, process};
use mqtt_cluster::links::net::alone::AloneNet;
use mqtt_cluster::links::net::tls::TlsNet;
use mqtt_cluster::node::api::{
    self, ClusterChannels, ClusterConfig, ClusterHandle, ClusterRequest, ClusterWorld, Founding, TakeOver,
};
use mqtt_cluster::node::users::{Logins, UserStore};
use mqtt_frontend::client_log::ClientLog;
use mqtt_frontend::listener::{self, ClientCapacity, ListenSocket, ListenerState};
use mqtt_frontend::worker::{self, WorkerConfig, WorkerHandle};
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{self, Incarnation, NodeId, NodeIncarnation};
use mqtt_replication::{LocalFuture, Settings};
use mqtt_runtime::clock::Clock;
use mqtt_runtime::memory::MemoryUse;
use mqtt_runtime::progress::Progress;
use mqtt_runtime::spans::{self, Sending, SpanCounts, Spans};
use mqtt_runtime::stop_signals::StopSignals;
use mqtt_runtime::{bounded_file, event_loop};
use mqtt_shard::bus::{ToCluster, ToWorker};
use mqtt_shard::space::quota::Quotas;
use mqtt_storage::{Log, Options, Place, Recovered, SizeLimit, Store};
pub use own_certificate::check_peer_certificate;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
pub use zone_file::with_zone_from_file;

use crate::config::flags::Run;
use crate::config::{Config, StorageSize};
use crate::limits;
use crate::reload::{AdminTokens, QueueReloader, ReloadRequest, Reloader, SetLogFilter};

/// A running node.
pub struct Node {
    /// Access to the cluster thread.
    pub cluster: ClusterHandle,
    /// Ready when the cluster thread has ended, with the reason.
    ended: oneshot::Receiver<Result<()>>,
    /// Gets the error if a restore fails.
    restore_failed: oneshot::Receiver<anyhow::Error>,
    /// Dropping this would stop the reloader.
    _reload: mpsc::Sender<ReloadRequest>,
    /// Sends spans, if they are wanted.
    sending: Option<Sending>,
}

/// Starts everything and returns once clients can connect. Must be called within a runtime, on which listeners accept.
///
/// # Errors
/// If a file, directory or address cannot be used; the error names it.
#[expect(clippy::disallowed_methods, reason = "what is random in a process begins here")]
pub async fn start(config: Config, run: Run, set_log_filter: Option<SetLogFilter>) -> Result<Node> {
    if config.steps_of_rights().next().is_some() {
        // It names those steps, and the faults of the files with them.
        check_files(&config)?;
    }
    let store = open_store(&config).await?;
    let origin = started(&store);
    identity::seed_hashes(rand::random::<u64>());
    let seed = rand::random::<u64>();
    let clock = Clock::system();

    // Only a warning: the certificate may be replaced while the node runs, and a cluster of one needs no link.
    let certificate = check_peer_certificate(&config).unwrap_or_else(|error| Some(format!("{error:#}")));
    for warning in config.warnings().into_iter().chain(certificate) {
        tracing::warn!("{warning}");
    }
    let listeners = bind_listeners(&config)?;
    let admin = match &config.admin {
        None => None,
        Some(asked) => {
            let tls_listen = asked.tls.as_ref().map(|(address, _)| *address);
            Some((mqtt_admin::bind(asked.listen, asked.probe_listen, tls_listen).await?, AdminTokens::at_start(asked)?))
        }
    };
    let (policy, auth) = start_auth(&config)?;
    let (to_cluster, from_workers) = mpsc::unbounded_channel();
    let workers: Vec<(worker::WorkerChannels, WorkerHandle)> = worker::channels(config.workers, &to_cluster);
    drop(to_cluster);
    let handles: Vec<WorkerHandle> = workers.iter().map(|(_, handle)| handle.clone()).collect();
    let client_log = Arc::new(ClientLog::default());
    tokio::spawn({
        let client_log = client_log.clone();
        async move {
            loop {
                sleep(limits::CLIENT_OMISSIONS_INTERVAL).await;
                client_log.tell_omissions();
            }
        }
    });
    let memory = Arc::new(MemoryUse::default());
    tokio::spawn({
        let (memory, policy) = (memory.clone(), auth.clone());
        async move {
            let limit_bytes = || {
                // This precedes each measurement. What a restart or a snapshot has freed must not make memory scarce.
                if memory.is_shared_out() {
                    crate::allocator::purge();
                }
                policy.limits().memory_bytes
            };
            memory.follow(limit_bytes).await
        }
    });
    let (cluster_channels, cluster) = api::channels();
    serve_stored_users(policy.subscribe(), &cluster).await;
    let quotas = watch::Sender::new(config.quotas.clone());
    let span_counts = Arc::<SpanCounts>::default();
    let (spans, sending) = match &config.telemetry {
        None => (None, None),
        Some(settings) => {
            let names = names_of_nodes(&cluster);
            let started = spans::start(settings, &config.node_name, span_counts.clone(), names);
            let (spans, sending) = started.context("telemetry")?;
            (Some(spans), Some(sending))
        }
    };
    for (index, (channels, _)) in workers.into_iter().enumerate() {
        let config = WorkerConfig {
            index: index as u16,
            node: origin.node,
            auth: auth.clone(),
            seed: seed.wrapping_add(index as u64 + 1),
            id_seed: rand::random::<[u8; 32]>(),
            clock: clock.clone(),
            memory: memory.clone(),
            client_log: client_log.clone(),
            spans: spans.clone(),
        };
        worker::spawn(config, channels).context("cannot start a worker thread")?;
    }

    let commands = handles.iter().map(|handle| handle.commands.clone()).collect();
    let shared = Shared { memory: memory.clone(), auth: auth.clone(), spans, quotas: quotas.subscribe() };
    let ended = spawn_cluster(&config, store, shared, clock.clone(), from_workers, commands, cluster_channels)?;
    let restore_failed = restore::spawn(&config, &cluster).context("cannot start the thread that restores")?;

    let listener_states: Vec<Arc<ListenerState>> = listeners.iter().map(|(_, listener)| listener.clone()).collect();
    let (has_tried_queues, queues_tried) = watch::channel(false);
    for (sockets, listener) in listeners {
        for socket in sockets {
            let accepted = handles.iter().map(|worker| worker.accepted.clone()).collect();
            let accepting = listener::run(socket, listener.clone(), accepted, client_log.clone());
            let serving = until_serving(cluster.clone(), auth.clone(), queues_tried.clone());
            tokio::spawn(async move {
                // Clients that connect during the start wait in the backlog instead of being refused, but not forever: a
                // node without a majority must refuse them (K3).
                let _ = timeout(limits::START_TIMEOUT, serving).await;
                accepting.await;
            });
        }
    }
    if let Some(seconds) = config.sys_interval_seconds {
        tokio::spawn(sys::report(Duration::from_secs(seconds), handles.clone()));
    }
    if config.sys_client_events {
        tokio::spawn(sys::tell_presence(client_log.presence(), handles.clone()));
    }
    let (admin, tokens) = admin.map_or_else(Default::default, |(bound, tokens)| (Some(bound), tokens));
    let tokens = Arc::new(tokens);
    let scheme = if run.admin_cluster_tls { "https" } else { "http" };
    let console = config.admin.as_ref().map(|admin| mqtt_ctl::reachable(admin.listen));
    let open_metrics = config.admin.as_ref().is_some_and(|admin| admin.open_metrics);
    let allow_anonymous = config.admin.as_ref().is_some_and(|admin| admin.allow_anonymous);
    let (reload, requests) = mpsc::channel(1);
    let engine = config.storage.engine();
    let probe_interval = config.probe_interval_seconds.map(Duration::from_secs);
    let monitor = Monitor::new(&config.node_name, clock.clone());
    let peer_files = config.cluster.as_ref().map(|peers| peers.tls.clone());
    let absence_seconds_max = Arc::new(AtomicU32::new(config.absence_seconds_max));
    let queues = QueueReloader::new(cluster.clone(), &config, has_tried_queues);
    let reloader = Reloader {
        run,
        config,
        listener_states: listener_states.clone(),
        policy,
        tokens: tokens.clone(),
        set_log_filter,
    };
    let quotas_in_force = quotas.subscribe();
    let (told, absence) = (monitor.clone(), absence_seconds_max.clone());
    let workers = handles.iter().map(|worker| worker.admin_requests.clone()).collect();
    tokio::spawn(reloader.run(requests, queues, workers, move |report, Reloader { config, .. }| {
        told.reloaded(report);
        quotas.send_replace(config.quotas.clone());
        absence.store(config.absence_seconds_max, Ordering::Relaxed);
    }));
    let probe = Arc::new(Probe::default());
    if let Some(every) = probe_interval {
        tokio::spawn(mqtt_admin::probe_shards(probe.clone(), every, cluster.clone(), clock.clone()));
    }
    let state = AdminState {
        probe,
        absence_seconds_max,
        queues_tried,
        quotas: quotas_in_force,
        monitor,
        clock,
        cluster: cluster.clone(),
        workers: handles,
        engine,
        memory,
        client_log,
        spans: span_counts,
        peer_files,
        listener_states,
        certificate: Box::new({
            let tokens = tokens.clone();
            move || tokens.certificate.load_full()
        }),
        cluster_certificate: Box::new({
            let tokens = tokens.clone();
            move || tokens.cluster_certificate.load_full()
        }),
        tokens: Box::new(move || tokens.in_force()),
        auth: auth.clone(),
        open_metrics,
        allow_anonymous,
        reload: reload.clone(),
        limits: Box::new(move || auth.limits()),
    };
    tokio::spawn(mqtt_admin::serve(admin, state));
    if let Some(address) = console {
        tracing::info!("the console is at {scheme}://{address}/");
    }
    Ok(Node { cluster, ended, restore_failed, _reload: reload, sending })
}

/// Connects the source of `auth.stored_users`, if there is one, with the cluster thread.
pub async fn serve_stored_users(policy: watch::Receiver<Arc<Policy>>, cluster: &ClusterHandle) {
    let Some((cache, lookups)) = policy.borrow().stored_users().and_then(|source| source.connect()) else { return };
    let keeps_sessions = Box::new(move |name: &str| policy.borrow().keeps_sessions_of_stored(name));
    UserStore::new(cluster.requests.clone()).serve(Logins { cache, keeps_sessions }, lookups).await;
}

/// Each listener with its sockets.
fn bind_listeners(config: &Config) -> Result<Vec<(Vec<ListenSocket>, Arc<ListenerState>)>> {
    let mut listeners = Vec::new();
    let capacity = ClientCapacity::of_process();
    for listen in &config.listeners {
        let listener = ListenerState::new(listen, &capacity).with_context(|| format!("listener {}", listen.url))?;
        let bound = listener::bind_all(&listen.addresses).with_context(|| format!("listener {}", listen.url))?;
        for bound in &bound {
            tracing::info!(url = listen.url, address = %bound.get_ref().local_addr()?, "listening for clients");
        }
        listeners.push((bound, Arc::new(listener)));
    }
    Ok(listeners)
}

async fn until_serving(mut cluster: ClusterHandle, auth: AuthHandle, mut queues_tried: watch::Receiver<bool>) {
    let mut catching_up = auth.checker().verified().catching_up().subscribe();
    let _ = cluster.status.wait_for(|status| status.serving).await;
    let _ = queues_tried.wait_for(|tried| *tried).await;
    let _ = catching_up.wait_for(|catching_up| !catching_up).await;
}

/// Reads the policy and starts the threads that check passwords. The sender replaces the policy.
fn start_auth(config: &Config) -> Result<(watch::Sender<Arc<Policy>>, AuthHandle)> {
    let policy = policy(config)?;
    let checker = match policy.has_users() {
        false => PasswordChecker::idle(),
        true => PasswordChecker::start(usize::from(config.workers).min(limits::CHECK_THREADS_MAX))
            .context("cannot start a thread that checks passwords")?,
    };
    checker.verified().catching_up().send_replace(policy.passwords.is_some() && config.cluster.is_some());
    let (policy, followed) = watch::channel(Arc::new(policy));
    Ok((policy, AuthHandle::new(followed, Arc::new(checker))))
}

impl Node {
    /// Runs until `stop` asks the process to end, then drains and closes the log.
    ///
    /// # Errors
    /// If the cluster thread ends by itself, because its disk or its peer address has failed; or if a restore fails.
    pub async fn run(mut self, mut stop: StopSignals) -> Result<()> {
        tokio::select! {
            ended = &mut self.ended => return ended.unwrap_or_else(|_| Err(anyhow::anyhow!("the cluster thread has panicked"))),
            Ok(error) = &mut self.restore_failed => return Err(error),
            () = stop.received() => {}
        }
        if self.cluster.heartbeat.load(Ordering::Relaxed) == 0 {
            tracing::info!("received a signal to stop before the start was complete; stopped");
            return Ok(());
        }
        tracing::info!("received a signal to stop, draining");
        crate::log_format::note_stop();
        let (done, drained) = oneshot::channel();
        let request = ClusterRequest::Drain { rate: limits::DRAIN_RATE, patience: limits::DRAIN_TIMEOUT, done };
        if self.cluster.requests.send(request).await.is_ok() {
            tokio::select! {
                _ = drained => {}
                // A second signal ends the drain.
                () = stop.received() => {}
                () = sleep(limits::DRAIN_TIMEOUT + Duration::from_secs(5)) => {
                    tracing::warn!("the drain took too long and was cut short");
                }
            }
        }
        if let Some(sending) = self.sending.take() {
            sending.end().await;
        }
        let (done, closed) = oneshot::channel();
        let close = async { (self.cluster.requests.send(ClusterRequest::Stop(done)).await, closed.await) };
        if timeout(limits::CLOSE_TIMEOUT, close).await.is_err() {
            tracing::warn!("the log was not closed in time; the next start reads it as after a crash");
        }
        tracing::info!("stopped");
        Ok(())
    }
}

/// The names of nodes, as far as this one knows them.
fn names_of_nodes(cluster: &ClusterHandle) -> Box<dyn Fn(NodeId) -> String + Send + Sync> {
    let status = cluster.status.clone();
    Box::new(move |node| {
        let status = status.borrow();
        let known = status.members.iter().find(|member| member.origin.node == node);
        known.map_or_else(|| node.to_string(), |member| member.name.clone())
    })
}

/// Finds out who this node is, from the place of its state.
#[expect(clippy::disallowed_methods, reason = "what is random in a process begins here")]
async fn open_store(config: &Config) -> Result<Store> {
    let fresh = NodeId(rand::random::<u64>() | 1);
    Ok(Store::open_checked(&config.storage, &config.node_name, fresh, check_formats).await?)
}

/// Fails if another release has stored something that this one does not read.
fn check_formats(sample: &mqtt_storage::Sample) -> std::io::Result<()> {
    sample.identity.iter().try_for_each(|record| mqtt_cluster::node::check_identity(record))?;
    sample.records.iter().try_for_each(|record| mqtt_replication::check_format(record))
}

/// The node's id and its new incarnation.
fn started(store: &Store) -> NodeIncarnation {
    let NodeIncarnation { node, incarnation: start } = store.origin;
    NodeIncarnation { node, incarnation: Incarnation(start.0 << RUN_BITS) }
}

/// What the cluster thread shares with other threads.
struct Shared {
    memory: Arc<MemoryUse>,
    auth: AuthHandle,
    spans: Option<Spans>,
    quotas: watch::Receiver<Quotas>,
}

fn spawn_cluster(
    config: &Config,
    store: Store,
    shared: Shared,
    clock: Clock,
    from_workers: mpsc::UnboundedReceiver<Vec<ToCluster>>,
    to_workers: Vec<mpsc::UnboundedSender<Vec<ToWorker>>>,
    channels: ClusterChannels,
) -> Result<oneshot::Receiver<Result<()>>> {
    let (config, origin) = (config.clone(), started(&store));
    let (end, ended) = oneshot::channel();
    let size_limit = (config.storage != Place::Memory).then(|| match &config.storage_size {
        StorageSize::Unlimited => SizeLimit::default(),
        StorageSize::Bytes(bytes) => SizeLimit::of(*bytes),
        StorageSize::File(file) => SizeLimit::following(file.clone()),
    });
    event_loop::spawn("cluster".into(), async move || {
        let running = async move {
            let log = open_log(&store, config.queue_memory_bytes, &|what| channels.tell_start(what)).await?;
            if matches!(config.storage, Place::Directory(_)) {
                mqtt_storage::pad_small_writes(&log);
            }
            if let Some(size_limit) = size_limit {
                log.keep_within(size_limit).await;
            }
            let net: Rc<dyn mqtt_cluster::links::net::Net> = match &config.cluster {
                None => Rc::new(AloneNet),
                Some(peers) => Rc::new(TlsNet::new(peers.tls.clone(), &peers.names).context("cluster.tls")?),
            };
            let world = ClusterWorld { origin, net, log, from_workers, to_workers, clock };
            api::run(cluster_config(&config, store, shared), world, channels).await
        };
        // The process may be ending.
        let _ = end.send(running.await);
    })?;
    Ok(ended)
}

/// Reads every file that a configuration names, like [`start`], without using it.
///
/// # Errors
/// A line for each step that its rules need, and for each listener, source or section with a file that cannot be read or is invalid, with its key and name.
pub fn check_files(config: &Config) -> Result<()> {
    let listeners = config.listeners.iter().map(|listen| {
        ListenerState::new(listen, &Arc::default()).map(drop).with_context(|| format!("listener {}", listen.url))
    });
    let sources = config.all_sources().into_iter().map(|settings| crate::reload::source_at_start(settings).map(drop));
    let sections = [
        crate::reload::acl_of(config).map(drop).context("auth.acl_file"),
        crate::reload::passwords_at_start(config).map(drop),
        config.admin.as_ref().map(|admin| AdminTokens::read(&admin.without_generated_token())).transpose().map(drop),
        config.telemetry.as_ref().map(spans::check).transpose().map(drop).context("telemetry"),
        config.cluster.as_ref().map(|peers| peers.tls.load()).transpose().map(drop).context("cluster.tls"),
    ];
    let errors = listeners.chain(sources).chain(sections).filter_map(Result::err);
    let errors = Vec::from_iter(config.steps_of_rights().chain(errors.map(|error| format!("{error:#}"))));
    anyhow::ensure!(errors.is_empty(), errors.join("\n"));
    Ok(())
}

fn policy(config: &Config) -> Result<Policy> {
    let acl = crate::reload::acl_of(config).context("auth.acl_file")?;
    let sources = crate::reload::sources_at_start(config)?;
    Ok(Policy {
        passwords: crate::reload::passwords_at_start(config)?,
        acl: crate::reload::acl_in_force(config, &sources, acl),
        sources,
        ..config.policy()
    })
}

/// The version at which a test has this node found its cluster. Release builds found only the newest.
fn version_of_tests() -> Option<ClusterVersion> {
    let number = std::env::var("MQTT_TEST_CLUSTER_VERSION").ok().filter(|_| cfg!(debug_assertions))?;
    ClusterVersion::from_number(number.parse().ok()?).filter(|version| !version.needs_migration())
}

/// Opens the log of a node; `say` is told every few seconds how far it is.
async fn open_log(store: &Store, kept_bytes_max: usize, say: &dyn Fn(&str)) -> Result<Log> {
    let limits = mqtt_storage::Limits { kept_bytes_max, ..store.limits() };
    let options = Options { identity: store.origin.node.0, limits };
    let mut progress = Progress::default();
    let mut tell = |read, total| {
        if let Some(how_far) = progress.tell(Instant::now(), read, total, read) {
            tracing::info!("reads the log: {how_far}");
            say(&format!("reads its log: {how_far}"));
        }
    };
    let opened = Log::open_telling(store.disk()?, options, &mut tell).await;
    let (log, recovered) = opened.context("the write-ahead log")?;
    tell_recovery(&recovered);
    Ok(log)
}

fn settings(config: &Config) -> Settings {
    match (&config.cluster, &config.storage) {
        (None, Place::Memory) => Settings::alone_in_memory(),
        _ => Settings::default(),
    }
}

fn tell_recovery(recovered: &Recovered) {
    if let Some(torn) = &recovered.torn {
        tracing::warn!(
            segment = torn.segment,
            bytes = torn.bytes,
            "removed an incomplete record from the end of the log"
        );
    }
    for damage in &recovered.damaged {
        tracing::error!(group = %damage.group, reason = damage.reason, "the replica is damaged and will not start");
    }
    tracing::info!(groups = recovered.groups.len(), bytes = recovered.bytes, "recovered the log");
}

#[expect(clippy::disallowed_methods, reason = "what is random in a process begins here")]
fn cluster_config(config: &Config, store: Store, shared: Shared) -> ClusterConfig {
    let Shared { memory, auth, spans, quotas } = shared;
    let peers = config.cluster.as_ref();
    let founder = peers.filter(|peers| peers.bootstrap.as_deref() == Some(&config.node_name));
    let marker = founder.and_then(|peers| peers.bootstrap_marker.clone());
    let founding = match (peers, founder, marker.clone()) {
        (None, ..) => Founding::Alone,
        (_, None, _) => Founding::Never,
        (.., None) => Founding::Allowed,
        (.., Some(marker)) => Founding::While(Box::new(move || marker.exists())),
    };
    ClusterConfig {
        name: config.node_name.clone(),
        zone: config.zone.clone(),
        address: peers.map(|peers| peers.advertise.clone()).unwrap_or_default(),
        listen: peers.map(|peers| peers.listen.clone()),
        peers: peers.map(|peers| peers.peers.clone()).unwrap_or_default(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        founding: match (&config.restore_from, config.awaits_restore) {
            (Some(_), _) => Founding::ToRestore(Box::new(founding)),
            (None, true) => Founding::ToReceive(Box::new(founding)),
            (None, false) => founding,
        },
        founded: Box::new(move || {
            if let Some(marker) = &marker
                && let Err(error) = fs::remove_file(marker)
                && error.kind() != std::io::ErrorKind::NotFound
            {
                tracing::error!(marker = %marker.display(), %error, "cannot remove the bootstrap marker; remove it manually, or this node may bootstrap another cluster");
            }
        }),
        outlived: Box::new(move |start| {
            if let Err(error) = store.raise_start(start) {
                tracing::error!(%error, start, "cannot write the number of this node's starts");
            }
        }),
        is_memory_scarce: Box::new(move || memory.is_shared_out()),
        initial_version: version_of_tests().unwrap_or(ClusterVersion::NEWEST),
        congestion: Box::new(move || Duration::from_millis(auth.limits().stall_ms)),
        thread_times: Box::new(event_loop::thread_times),
        shards: config.shards,
        factor: config.replication_factor,
        nodes_awaited: nodes_awaited(config),
        queues: config.queues.clone(),
        repair_after: Duration::from_secs(u64::from(config.repair_after_seconds)),
        commit_delay: config.commit_delay_ms.map(|delay_ms| Duration::from_millis(delay_ms.into())),
        take_over: config.storage.is_shared().then(|| take_over(config)),
        settings: settings(config),
        pause_max: Duration::from_millis(config.pause_max_ms),
        quotas,
        user_of_token: mqtt_auth::sources::user_of_token,
        spans,
        seed: rand::random::<u64>(),
    }
}

/// The number in the file of the cluster's size, or else the replication factor that is written.
fn nodes_awaited(config: &Config) -> Box<dyn Fn() -> Result<Option<usize>, String>> {
    let Some(peers) = &config.cluster else { return Box::new(|| Ok(Some(1))) };
    let (file, factor) = (peers.size_file.clone(), config.replication_factor.map(usize::from));
    Box::new(move || {
        let Some(file) = &file else { return Ok(factor) };
        let what = match bounded_file::read_to_string(file, limits::VALUE_FILE_BYTES_MAX) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(factor),
            Err(error) => format!("cannot be read ({error})"),
            Ok(text) => match text.trim().parse::<usize>() {
                Ok(size @ 1..) => return Ok(Some(size)),
                _ => format!("has `{:.20}`", text.trim()),
            },
        };
        Err(format!("the file {} {what}; write the number of nodes into it, or remove it", file.display()))
    })
}

/// How to take over from members whose state is where this node has its own.
fn take_over(config: &Config) -> TakeOver {
    let (place, kept_bytes_max) = (config.storage.clone(), config.queue_memory_bytes);
    let open = move |name: String, last: NodeIncarnation| -> LocalFuture<std::io::Result<Log>> {
        let place = place.clone();
        Box::pin(async move {
            let gone = NodeIncarnation { incarnation: Incarnation(process(last.incarnation)), ..last };
            let store = Store::open_in_place_of(&place, &name, gone).await?;
            store.check(check_formats).await?;
            open_log(&store, kept_bytes_max, &|_| ()).await.map_err(|error| std::io::Error::other(format!("{error:#}")))
        })
    };
    TakeOver { after: Duration::from_secs(u64::from(config.take_over_after_seconds)), open: Box::new(open) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_that_a_configuration_names_is_checked() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = directory.path().join(name);
            fs::write(&path, text).unwrap();
            path.display().to_string()
        };
        let (users, rules, token) = (file("users", ""), file("rules", "topic read a\n"), file("token", "t\n"));
        let check = |text: String| {
            let config = Config::check(&Run::default(), &text).unwrap();
            check_files(&config).map_err(|error| format!("{error:#}"))
        };
        let whole = |users: &str, rules: &str, token: &str| {
            format!(
                "auth: {{ password_file: {users}, acl_file: {rules} }}\n\
                 admin: {{ listen: \"127.0.0.1:1\", token_file: {token} }}\n"
            )
        };
        check(whole(&users, &rules, &token)).unwrap();
        let bad = file("bad", "nonsense\n");
        let tls = |file: &str| {
            let files = format!("cert_file: {file}, key_file: {file}");
            let listener =
                format!("listeners:\n  - url: mqtts://127.0.0.1:0\n    tls: {{ certificates: [{{ {files} }}] }}\n");
            let cluster = format!("cluster: {{ listen: \"127.0.0.1:1\", tls: {{ ca_file: {file}, {files} }} }}\n");
            [listener, cluster]
        };
        let [listener, cluster] = tls(&bad);
        for (text, words) in [
            (whole("/nowhere/users", &rules, &token), "auth.password_file: /nowhere/users"),
            (whole(&bad, &rules, &token), "auth.password_file"),
            (whole(&users, &bad, &token), "auth.acl_file"),
            (whole(&users, &rules, "/nowhere/token"), "/nowhere/token"),
            (listener, "mqtts://127.0.0.1:0"),
            (cluster, "cluster.tls"),
        ] {
            let error = check(text.clone()).expect_err(&text);
            assert!(error.contains(words), "{error:?} does not say {words:?}");
        }
    }
}
