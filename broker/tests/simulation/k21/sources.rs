//! The rights of two users, from each kind of source that the simulation can have.

use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use mqtt_auth::sources::rules::RuleSettings;
use mqtt_auth::sources::{
    AccessSettings, Check, Entry, Gate, Kind, Options, Role, Source, SourceSettings, Unavailable,
};
use mqtt_auth::{Acl, Policy, Rules, Ruling};
use mqtt_shard::users::{Change, RuleAction};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::READERS;
use crate::SETTLE_TIMEOUT;
use crate::brokers::{Brokers, HOSTS};
use crate::k20::{boot, put, role, user};
use crate::world::World;

/// Stored users, each with a role of its name.
pub(super) const USERS: [&str; 2] = ["ann", "bob"];
const GRACE: Duration = Duration::from_secs(3_600);
const SERVER_DELAY: Duration = Duration::from_millis(30);
/// For how long the answers of the server hold.
const SERVER_CACHE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum SourceKind {
    Roles,
    Acl,
    Rules,
    Server,
}

/// What a user may read of `load/#`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Right {
    All,
    Part,
    Nothing,
}

pub(super) struct Rights {
    pub brokers: Rc<Brokers>,
    world: Rc<World>,
    kind: SourceKind,
    server: Server,
}

/// Stands in for a server that answers by these rules.
#[derive(Clone, Default)]
struct Server(Arc<Mutex<Arc<Rules>>>);

impl SourceKind {
    pub(super) const ALL: [SourceKind; 4] = [SourceKind::Roles, SourceKind::Acl, SourceKind::Rules, SourceKind::Server];
}

impl Right {
    pub(super) fn allows(self, topic: &str) -> bool {
        self == Right::All || (self == Right::Part && !topic.ends_with("/b"))
    }

    /// Its filters in order, each with whether it allows.
    fn rules(self) -> &'static [(bool, &'static str)] {
        match self {
            Right::All => &[(true, "load/#")],
            Right::Part => &[(false, "load/+/b"), (true, "load/#")],
            Right::Nothing => &[(true, "loads/#")],
        }
    }
}

impl Rights {
    /// Starts brokers on which nobody may read.
    pub(super) fn boot(world: &Rc<World>, kind: SourceKind, prepare: impl FnOnce(&Brokers)) -> Rights {
        mqtt_auth::sources::ask_on_this_thread();
        let rights = Rights { brokers: boot(world, prepare), world: world.clone(), kind, server: Server::default() };
        let server = rights.server.clone();
        rights.brokers.reload(move |policy| {
            let server =
                (kind == SourceKind::Server).then(|| Entry::new(settings(Vec::new()), Box::new(server.clone())));
            configure(policy, "", server);
        });
        rights
    }

    /// Creates the users, and lets them read all.
    pub(super) async fn create_users(&self) {
        self.brokers.until_whole().await;
        self.change(USERS.into_iter().flat_map(|name| [role(name, &[]), put(name, user(name))]).collect()).await;
        self.set([Right::All; 2]).await;
        self.world.wait_ms(100..101).await;
    }

    pub(super) async fn set(&self, rights: [Right; 2]) {
        self.world.note(format_args!("the rights become {rights:?}"));
        let all = || USERS.into_iter().zip(rights);
        let rules = || all().flat_map(|(name, right)| right.rules().iter().map(move |rule| (name, *rule)));
        let rule = |(name, (allows, filter))| {
            let rule =
                json!({"permission": if allows { "allow" } else { "deny" }, "username": name, "topics": [filter]});
            serde_json::from_value::<RuleSettings>(rule).expect("a rule")
        };
        let listed = Vec::from_iter(rules().map(rule));
        match self.kind {
            SourceKind::Roles => {
                let rule =
                    |&(allows, filter)| (allows, if allows { RuleAction::All } else { RuleAction::Receive }, filter);
                let role = |(name, right): (_, Right)| role(name, &Vec::from_iter(right.rules().iter().map(rule)));
                self.change(all().map(role).collect()).await;
            }
            SourceKind::Acl => {
                // A user that the list names would hide the stored one, so it names the clients.
                let mut acl = String::new();
                for (name, (allows, filter)) in rules() {
                    let access = if allows { "read" } else { "deny" };
                    for reader in READERS.iter().filter(|reader| reader.login.0 == name) {
                        acl += &format!("client {}\ntopic {access} {filter}\n", reader.client_id);
                    }
                }
                self.brokers.reload(move |policy| configure(policy, &acl, None));
            }
            SourceKind::Rules => {
                let entry = move || Entry::open(settings(listed.clone())).expect("valid rules");
                self.brokers.reload(move |policy| configure(policy, "", Some(entry())));
            }
            SourceKind::Server => {
                *self.server.0.lock().expect("one thread") =
                    Arc::new(Rules::of_settings(&listed).expect("valid rules"));
            }
        }
    }

    /// Asks one node until it answers. An attempt through another could overtake the first.
    async fn change(&self, changes: Vec<Change>) {
        let (deadline, host) = (Instant::now() + 3 * SETTLE_TIMEOUT, HOSTS[self.world.draw(0..3) as usize]);
        loop {
            if let Some(store) = self.brokers.users(host)
                && store.change(changes.clone()).await.is_ok()
            {
                return;
            }
            assert!(Instant::now() < deadline, "{host} does not answer {changes:?}");
            sleep(Duration::from_millis(50)).await;
        }
    }
}

fn settings(rules: Vec<RuleSettings>) -> SourceSettings {
    let options = Options { stops_at_denial: true, ..Options::default() };
    SourceSettings { name: "rights".into(), options, kind: Kind::Rules(rules) }
}

/// Lets anonymous clients publish and readers join groups, and adds these lines of an access control list and this source to the stored users.
fn configure(policy: &mut Policy, acl: &str, source: Option<Arc<Entry>>) {
    policy.acl =
        Some(Arc::new(Acl::parse(&format!("topic write load/#\npattern read $share/#\n{acl}")).expect("a valid list")));
    policy.sources.access =
        AccessSettings { checks_topics: source.is_some(), suspension: GRACE, ..AccessSettings::default() }.with_roles();
    policy.sources.entries = policy.sources.entries.iter().take(1).cloned().chain(source).collect();
}

impl Source for Server {
    fn role(&self) -> Role {
        Role { logins: false, topics: true, is_remote: true }
    }

    fn authorize<'a>(&'a self, check: Check<'a>, gate: &'a Gate) -> LocalBoxFuture<'a, Result<Ruling, Unavailable>> {
        Box::pin(async move {
            let rules = self.0.lock().expect("one thread").clone();
            sleep(SERVER_DELAY).await;
            Ok(rules.authorize(check, gate).await?.expiring(SERVER_CACHE))
        })
    }
}
