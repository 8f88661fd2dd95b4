//! K20: a created user logs in at every node, and a revoked one receives nothing more. The judge sees only what an administrator and the
//! clients see.

mod memory;
mod staged;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use aws_lc_rs::digest::{SHA256, digest};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures_util::future::join_all;
use mqtt_model::message::QoS;
use mqtt_model::protocol::ReasonCode;
use mqtt_shard::users::{
    Change, Condition, Key, Outcome, PasswordHash, Record, Role, RoleBinding, Rule, RuleAction, User,
};
use tokio::time::{Instant, sleep, timeout};

use crate::brokers::{Brokers, HOSTS};
use crate::client::{Event, Receiver, Refused, Sender, log_in};
use crate::fault::{Fault, inflict};
use crate::seeds::try_all;
use crate::world::{World, simulate};
use crate::{SETTLE_TIMEOUT, identity, spoilt};

const ADMINISTRATORS: usize = 3;
const FAULTS: u32 = 3;
pub(crate) const PASSWORD: &str = "first";
const ECHO_INTERVAL: Duration = Duration::from_millis(40);

struct Race {
    world: Rc<World>,
    brokers: Rc<Brokers>,
    is_ending: Cell<bool>,
    violations: RefCell<Vec<String>>,
    /// Connections that have received messages until their user was revoked.
    ended: Cell<u32>,
}

/// A user whose creation was answered.
#[derive(Default)]
struct Life {
    name: String,
    is_being_revoked: Cell<bool>,
    revoked_at: Cell<Option<Instant>>,
}

fn hash(password: &str) -> PasswordHash {
    PasswordHash(format!("$sha256$prefix$${}", BASE64_STANDARD.encode(digest(&SHA256, password.as_bytes()))).into())
}

pub(crate) fn user(role: &str) -> User {
    User {
        password: Some(hash(PASSWORD)),
        roles: vec![RoleBinding { name: role.into(), priority: 0 }],
        ..User::default()
    }
}

pub(crate) fn put(name: &str, user: User) -> Change {
    Change::put(name, Record::User(user))
}

pub(crate) fn role(name: &str, rules: &[(bool, RuleAction, &str)]) -> Change {
    let rules = rules.iter().map(|&(allows, action, topic)| Rule { allows, action, topic: topic.into(), priority: 0 });
    Change::put(name, Record::Role(Role { rules: rules.collect(), ..Role::default() }))
}

pub(crate) fn boot(world: &Rc<World>, prepare: impl FnOnce(&Brokers)) -> Rc<Brokers> {
    let brokers = Brokers::prepare(world, spoilt::honest, false);
    brokers.has_stored_users.set(true);
    prepare(&brokers);
    HOSTS.iter().for_each(|host| brokers.boot(host));
    brokers
}

impl Race {
    /// Asks any node until one answers. False if an earlier attempt may still take effect.
    async fn change(&self, changes: Vec<Change>) -> bool {
        let (deadline, mut is_first) = (Instant::now() + 3 * SETTLE_TIMEOUT, true);
        loop {
            if let Some(store) = self.brokers.users(HOSTS[self.world.draw(0..3) as usize]) {
                match store.change(changes.clone()).await {
                    Ok(outcomes) if !outcomes.contains(&Outcome::Full) => return is_first,
                    _ => is_first = false,
                }
            }
            assert!(Instant::now() < deadline, "no node answers {changes:?}");
            sleep(Duration::from_millis(50)).await;
        }
    }

    async fn administer(&self, number: usize) {
        for name in (0..).map(|count| format!("user-{number}-{count}")).take_while(|_| !self.is_ending.get()) {
            let has_own_role = self.world.draw(0..3) == 0;
            let user = user(if has_own_role { &name } else { "device" });
            let mut creation = vec![put(&name, user.clone()).when(Condition::Absent)];
            creation.extend(has_own_role.then(|| role(&name, &[(true, RuleAction::All, "%u/#")])));
            let is_certain = self.change(creation).await;
            let revocation = match self.world.draw(0..3) {
                0 if is_certain => Change::delete(Key::user(&*name)),
                1 => put(&name, User { password: Some(hash("second")), ..user }),
                _ => put(&name, User { disabled: true, ..user }),
            };
            let life = Life { name, ..Life::default() };
            let revoke = async {
                let longest_ms = [10, 300, 1_500][self.world.draw(0..3) as usize];
                self.world.wait_ms(0..longest_ms).await;
                life.is_being_revoked.set(true);
                self.change(vec![revocation]).await;
                life.revoked_at.set(Some(Instant::now()));
            };
            tokio::join!(revoke, join_all(HOSTS.map(|host| self.client(&life, host))));
        }
    }

    /// Connects to one node again and again, and once more after the revocation.
    async fn client(&self, life: &Life, host: &'static str) {
        let identity = identity(&format!("{}@{host}", life.name), self.world.draw(0..2) == 0);
        loop {
            let is_last = life.revoked_at.get().is_some();
            match log_in(&self.brokers.dial(host), &identity, (&life.name, PASSWORD), None).await {
                Ok((sender, receiver, _)) if self.may_receive(life, host, "a CONNACK") => {
                    let _ = self.echo(life, host, sender, receiver).await;
                }
                Err(ref error) if let Some(Refused(reason)) = error.downcast_ref() => {
                    let passes = [ReasonCode::SERVER_UNAVAILABLE, ReasonCode::SERVER_BUSY].contains(reason);
                    self.check(passes || life.is_being_revoked.get(), life, host, &error.to_string());
                }
                _ => {}
            }
            if is_last {
                return;
            }
            self.world.wait_ms(0..100).await;
        }
    }

    /// Sends messages to itself until the connection ends.
    async fn echo(&self, life: &Life, host: &str, mut sender: Sender, mut receiver: Receiver) -> Result<()> {
        let (topic, mut has_echo) = (format!("{}/{host}", life.name), false);
        sender.subscribe(1, QoS::AtMostOnce, &[&topic]).await?;
        loop {
            let Ok(event) = timeout(ECHO_INTERVAL, receiver.next()).await else {
                receiver.check_alive()?;
                sender.publish(QoS::AtMostOnce, false, 0, &topic, b"").await?;
                continue;
            };
            match event? {
                Event::Disconnect { reason: ReasonCode::NOT_AUTHORIZED } => {
                    self.check(life.is_being_revoked.get(), life, host, "a DISCONNECT with 0x87");
                    self.ended.update(|count| count + u32::from(has_echo));
                }
                Event::Disconnect { .. } => {}
                event if !self.may_receive(life, host, &format!("{event:?}")) => return Ok(()),
                Event::Publish { .. } => has_echo = true,
                event => self.check(event.grants(), life, host, &format!("{event:?}")),
            }
        }
    }

    fn may_receive(&self, life: &Life, host: &str, what: &str) -> bool {
        let may = life.revoked_at.get().is_none_or(|at| Instant::now() <= at);
        self.check(may, life, host, &format!("{what} after its revocation"));
        may
    }

    fn check(&self, holds: bool, life: &Life, host: &str, what: &str) {
        if !holds {
            let violation = format!("{} gets from {host}: {what}", life.name);
            self.world.note(&violation);
            self.violations.borrow_mut().push(violation);
        }
    }
}

pub(crate) fn users_under_faults(seed: u64) {
    simulate(seed, async |world| {
        let brokers = boot(&world, |_| {});
        brokers.until_whole().await;
        let (is_ending, violations, ended) = Default::default();
        let race = Race { world: world.clone(), brokers: brokers.clone(), is_ending, violations, ended };
        race.change(vec![role("device", &[(true, RuleAction::All, "%u/#")])]).await;
        let faults = async {
            let first = [Fault::ShortPause, Fault::Pause, Fault::Isolate, Fault::Kill][seed as usize % 4];
            for number in 0..FAULTS {
                world.wait_ms(500..1_500).await;
                inflict(&world, &brokers, if number == 0 { first } else { Fault::draw(&world) }).await;
            }
            brokers.until_whole().await;
            world.wait_ms(2_000..2_001).await;
            race.is_ending.set(true);
        };
        tokio::join!(faults, join_all((0..ADMINISTRATORS).map(|number| race.administer(number))));
        assert_eq!(*race.violations.borrow(), [""; 0]);
        assert!(race.ended.get() >= 10, "only {} revocations have met a connection", race.ended.get());
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn creations_and_revocations_hold_under_faults_of_every_kind() {
    try_all("k20::creations_and_revocations_hold_under_faults_of_every_kind", 6, users_under_faults);
}
