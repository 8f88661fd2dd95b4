//! A token that manages only the users of some roles.

use mqtt_runtime::credential_variables::Secret;
use mqtt_shard::users::Record;

use super::failure::Failure;

/// An entry of `admin.provisioners`, with its token.
#[derive(Debug)]
pub struct Provisioner {
    /// For the log.
    pub name: String,
    /// Its bearer token.
    pub token: Secret,
    /// Names of roles; one that ends with `*` stands for all with that beginning.
    pub roles: Vec<String>,
}

impl Provisioner {
    /// A user without roles belongs to no provisioner, or it would belong to all.
    pub(super) fn check(&self, record: &Record) -> Result<(), Failure> {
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

    fn has(&self, role: &str) -> bool {
        self.roles.iter().any(|own| own.strip_suffix('*').map_or(own == role, |prefix| role.starts_with(prefix)))
    }
}
