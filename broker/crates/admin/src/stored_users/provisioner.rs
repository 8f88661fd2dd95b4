//! A token that manages only the users with some names and roles.

use mqtt_auth::Policy;
use mqtt_auth::sources::Kind;
use mqtt_frontend::listener::settings::UserFrom;
use mqtt_runtime::credential_variables::Secret;
use mqtt_shard::users::Record;

use super::failure::Failure;
use crate::AdminState;

/// An entry of `admin.provisioners`, with its token.
#[derive(Debug)]
pub struct Provisioner {
    /// For the log.
    pub name: String,
    /// Its bearer token.
    pub token: Secret,
    /// Names of roles; one that ends with `*` stands for all with that beginning.
    pub roles: Vec<String>,
    /// What the names of its users begin with. A final `*` does not count, so `*` alone is any name.
    pub name_prefixes: Option<Vec<String>>,
}

impl Provisioner {
    pub(super) fn check_name(&self, name: &str) -> Result<(), Failure> {
        let is_prefix = |prefix: &String| name.starts_with(prefix.strip_suffix('*').unwrap_or(prefix));
        match &self.name_prefixes {
            Some(prefixes) if !prefixes.iter().any(is_prefix) => Err(Failure::Forbidden(format!(
                "the name {name:?} is outside the name_prefixes of the provisioner {}; begin it with one of: {}",
                self.name,
                prefixes.join(", ")
            ))),
            _ => Ok(()),
        }
    }

    /// A user without roles belongs to no provisioner, or it would belong to all.
    pub(super) fn check_roles(&self, record: &Record) -> Result<(), Failure> {
        match record {
            Record::User(user) if !user.roles.is_empty() && user.roles.iter().all(|role| self.has(&role.name)) => {
                Ok(())
            }
            _ => Err(Failure::Forbidden(format!(
                "the provisioner {} manages only users that have at least one role, and none but {}",
                self.name,
                self.roles.join(", ")
            ))),
        }
    }

    /// A stored user has the topics of `%u`, and locks out the user of that name of a later source or a certificate. The broker cannot ask
    /// a server or an authority which names it has, so only prefixes keep the provisioner away from those.
    pub(super) fn check_creation(&self, node: &AdminState, policy: &Policy) -> Result<(), Failure> {
        match unlisted_source(node, policy).filter(|_| self.name_prefixes.is_none()) {
            None => Ok(()),
            Some(source) => Err(Failure::Forbidden(format!(
                "the provisioner {} may not create users, because a name might belong to {source}; set its name_prefixes in \
                 admin.provisioners (namePrefixes in the MqttBroker), or ['*'] there for any name",
                self.name
            ))),
        }
    }

    fn has(&self, role: &str) -> bool {
        self.roles.iter().any(|own| own.strip_suffix('*').map_or(own == role, |prefix| role.starts_with(prefix)))
    }
}

/// A source of users whose names the broker cannot list.
fn unlisted_source(node: &AdminState, policy: &Policy) -> Option<String> {
    let of_logins = policy.sources.entries.iter().filter(|entry| entry.role().logins).map(|entry| &entry.settings);
    let sources = of_logins.filter(|source| !matches!(source.kind, Kind::PasswordFile(_) | Kind::StoredUsers));
    let listeners = node.listener_states.iter().filter(|listener| listener.user_from != UserFrom::Nothing);
    let certificates = listeners.map(|listener| format!("a client certificate on {}", listener.url));
    sources.map(|source| format!("the source {}", source.name)).chain(certificates).next()
}
