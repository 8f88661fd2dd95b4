//! Measures a backup of a cluster of three under load, and its restore.
//!
//! The cluster gets sessions whose clients are away, and messages for them. Then devices report to a back end, before, during and after
//! `ctl backup`. At last the cluster is removed, and a new one restores the backup.

mod ctl;
mod outcome;
mod sessions;
mod watch;

use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use crate::backlog::back_end::BackEnd;
use crate::backlog::fleet::Fleet;
use crate::figure::percentile;
use crate::{broker, cluster, scale};

use ctl::Ctl;
pub use outcome::{Outcome, markdown};
use outcome::{Restore, Taken, Window};
use sessions::Publishing;
use watch::Watch;

/// Sessions that clients make between two looks at the cluster.
const CONNECT_STEP: usize = 8000;

/// What to measure.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Persistent sessions with one subscription each.
    pub sessions: u64,
    /// Clients make the sessions. Otherwise the cluster starts from a backup of them, which is much faster.
    pub connect: bool,
    /// So many of the sessions get the messages, in turn.
    pub queues: u64,
    /// Messages in all queues together.
    pub messages: u64,
    /// Size of their payloads.
    pub payload_bytes: usize,
    /// Devices of the steady load, each with one message a second.
    pub devices: u32,
    /// Load before the first calm window.
    pub warm_up: Duration,
    /// Length of a calm window.
    pub window: Duration,
    /// How long a phase may take.
    pub phase_max: Duration,
}

impl Plan {
    /// The same load on a tenth of the sessions and messages.
    pub fn tenth(self) -> Plan {
        let [sessions, queues, messages] = [self.sessions, self.queues, self.messages].map(|all| all.div_ceil(10));
        Plan { sessions, queues, messages, ..self }
    }

    /// Fails if it cannot be measured.
    pub fn check(&self) -> Result<()> {
        let Plan { sessions, queues, messages, payload_bytes, devices, .. } = *self;
        ensure!(sessions > 0 && messages > 0 && devices > 0, "no sessions, messages or devices, no result");
        ensure!((1..=sessions).contains(&queues), "--queues is {queues}; choose from 1 to the {sessions} sessions");
        let (least, most) = sessions::PAYLOAD_BYTES.into_inner();
        ensure!(
            (least..=most).contains(&payload_bytes),
            "--payload-bytes is {payload_bytes}; choose from {least} to {most}"
        );
        Ok(())
    }
}

/// Runs all phases with the broker `program`, and tells of each on the standard error.
pub fn run(program: &Path, plan: Plan) -> Result<Outcome> {
    plan.check()?;
    let folder = tempfile::tempdir()?;
    broker::ensure_on_disk(folder.path())?;
    let file = folder.path().join("backup");
    eprintln!("{} sessions, {} messages in {} queues", plan.sessions, plan.messages, plan.queues);

    let mut old = with_sessions(program, folder.path(), plan)?;
    let (repeated, publishing) = old.phase("publishing", |watch| publish(watch, plan))?;
    old.phase("until all replicas are in sync", Watch::until_whole)?;
    let ([calm, during, after], taken) = under_load(&mut old, program, &file, plan)?;
    drop(old);
    // The back end has a session too, and in its queue what was under way.
    ensure!(
        taken.sessions == plan.sessions + 1,
        "the backup has {} sessions, not {}",
        taken.sessions,
        plan.sessions + 1
    );
    ensure!(taken.messages >= plan.messages, "the backup has {} messages, not {}", taken.messages, plan.messages);

    let restore = restore(program, &file, &taken, plan)?;
    Ok(Outcome { plan, publishing, repeated, calm, during, after, taken, restore })
}

/// A new cluster with the sessions of the plan.
fn with_sessions(program: &Path, folder: &Path, plan: Plan) -> Result<Watch> {
    if !plan.connect {
        let file = folder.join("sessions");
        let records = sessions::records(folder, plan.sessions).context("writing the sessions")?;
        Ctl::start(program, &["backup", "pack"], &file, records.into())?.wait(plan.phase_max)?;
        let mut watch = Watch::start(program, Some(&file), plan.phase_max)?;
        watch.phase("restoring the empty sessions", |watch| watch.until_ready().and_then(|()| watch.until_whole()))?;
        return Ok(watch);
    }
    let mut watch = Watch::start(program, None, plan.phase_max)?;
    watch.phase("starting", |watch| watch.until_ready().and_then(|()| watch.until_whole()))?;
    let (nodes, all, mut made) = (watch.nodes(), plan.sessions as usize, 0);
    watch.phase("connecting", |watch| {
        watch.until(|| {
            let next = all.min(made + CONNECT_STEP);
            scale::make(&nodes, made..next, scale::own_topic)?;
            made = next;
            Ok((made < all).then(|| format!("{made} sessions")))
        })
    })?;
    Ok(watch)
}

/// Publishes all messages. Returns how many were sent again after a disconnect.
fn publish(watch: &mut Watch, plan: Plan) -> Result<u64> {
    let (nodes, publishing) = (watch.nodes(), Publishing::default());
    std::thread::scope(|threads| {
        for node in nodes.iter().cycle().take(sessions::PUBLISHERS) {
            threads.spawn(|| publishing.run(*node, plan));
        }
        let published = watch.until(|| {
            let done = publishing.acknowledged.load(Relaxed);
            Ok((done < plan.messages).then(|| format!("{done} messages")))
        });
        publishing.is_over.store(true, Relaxed);
        published.map(|()| publishing.repeated.load(Relaxed))
    })
}

/// Takes the backup. Returns the windows before, during and after it.
fn under_load(watch: &mut Watch, program: &Path, file: &Path, plan: Plan) -> Result<([Window; 3], Taken)> {
    let nodes = watch.nodes();
    let mut back_end = BackEnd::start(nodes[0], plan.devices, None)?;
    let fleet = Fleet::start(&nodes, plan.devices)?;
    watch.phase("warming up", |watch| {
        watch.until(|| {
            Ok((fleet.connected() < plan.devices.into()).then(|| format!("{} devices", fleet.connected())))
        })?;
        watch.pause(plan.warm_up)
    })?;
    let (calm, ()) = window(watch, &fleet, "calm", |watch| watch.pause(plan.window))?;
    let (during, taken) = window(watch, &fleet, "backup", |watch| {
        let admin = cluster::admin(nodes[0]).to_string();
        let mut ctl = Ctl::start(program, &["--admin", &admin, "backup"], file, Stdio::null())?;
        watch.until(|| Ok((!ctl.has_ended()?).then(|| ctl.describe())))?;
        ctl.taken()
    })?;
    eprintln!("  {taken:.1?}");
    let (after, ()) = window(watch, &fleet, "calm again", |watch| watch.pause(plan.window))?;
    fleet.set_rate(0);
    watch.phase("the devices' last messages", |watch| {
        watch.until(|| {
            back_end.check()?;
            let missing = fleet.unacknowledged() + fleet.acknowledged().saturating_sub(back_end.arrived());
            Ok((missing > 0).then(|| format!("{missing} have not arrived")))
        })
    })?;
    Ok(([calm, during, after], taken))
}

/// What the devices and the nodes experience during `work`.
fn window<T>(
    watch: &mut Watch,
    fleet: &Fleet,
    name: &str,
    work: impl FnOnce(&mut Watch) -> Result<T>,
) -> Result<(Window, T)> {
    let ((result, disconnects), _) = watch.phase(name, |watch| {
        let disconnects = fleet.disconnects();
        fleet.begin_timing();
        let result = work(watch)?;
        // The messages that still wait may be the slowest.
        let made = fleet.acknowledged() + fleet.unacknowledged();
        watch.until(|| Ok((fleet.acknowledged() <= made).then(|| "PUBACKs are missing".into())))?;
        Ok((result, fleet.disconnects() - disconnects))
    })?;
    let waits_ns = fleet.end_timing();
    let [median, p99, longest] = [0.5, 0.99, 1.0].map(|share| Duration::from_nanos(percentile(&waits_ns, share)));
    eprintln!("  {} PUBACKs: median {median:.1?}, p99 {p99:.1?}, longest {longest:.1?}", waits_ns.len());
    Ok((Window { median, p99, longest, disconnects, memory: watch.highest() }, result))
}

/// Restores `file` in a new cluster, and compares that with what was published.
fn restore(program: &Path, file: &Path, taken: &Taken, plan: Plan) -> Result<Restore> {
    let begun = Instant::now();
    let mut watch = Watch::start(program, Some(file), plan.phase_max)?;
    watch.phase("restoring", Watch::until_ready)?;
    let (ready, memory) = (begun.elapsed(), watch.highest());
    watch.phase("until all replicas are in sync", Watch::until_whole)?;
    let (whole, nodes) = (begun.elapsed(), watch.nodes());
    let (compared, _) = watch.phase("comparing", |watch| {
        watch.until(|| {
            let (has, wanted) = (sessions::counts(&nodes)?, (taken.sessions, taken.messages));
            Ok((has != wanted).then(|| format!("{has:?} sessions and messages instead of {wanted:?}")))
        })?;
        sessions::compare_sample(&nodes, plan)
    })?;
    Ok(Restore { ready, whole, memory, compared })
}
