//! Whose sessions a client may take: its own, and those that it had before it moved to its source.
//!
//! Deliberately absent: the sessions. A shard compares their owners with this list.

use mqtt_model::identity::source::{ANONYMOUS, DEVICES, PASSWORD_FILE, STORED_USERS};

use crate::{Login, Policy};

impl Policy {
    /// The owners of those sessions, each a source and a user name. The first is the client. The empty source is that of anonymous
    /// clients, who have no name either, and of the sessions from before cluster version 9.
    pub fn owners<'a>(&'a self, login: &'a Login, username: Option<&'a str>) -> Vec<(&'a str, &'a str)> {
        let owner = |source, user| if source == ANONYMOUS { ("", "") } else { (source, user) };
        let (source, user) = (self.source_of(login), login.name().map_or(username.unwrap_or_default(), |user| user));
        let mut owners = vec![owner(source, user)];
        if source != ANONYMOUS && !login.has_stored_namesake {
            owners.push(("", user));
        }
        for moved in self.moved_users.iter().filter(|moved| moved.to == source) {
            let user = moved.user.as_deref().unwrap_or(user);
            owners.push(owner(&moved.from, user));
            // That user may also have older sessions, which the client's own name does not reach.
            let is_other = moved.user.is_some() || moved.from == STORED_USERS || source == ANONYMOUS;
            owners.extend(is_other.then_some(("", user)));
        }
        owners
    }

    /// Whether a connected client may go on with a `new` login, which must be that of the owner of its session.
    pub fn may_renew(&self, old: &Login, new: &Login) -> bool {
        new.user == old.user && self.owners(new, None).contains(&self.owners(old, None)[0])
    }

    /// Whether the sessions of a name outlast the deletion of its stored user, because another source has that user now.
    pub fn keeps_sessions_of_stored(&self, name: &str) -> bool {
        let mut moved = self.moved_users.iter().filter(|moved| moved.from == STORED_USERS);
        self.has_file_user(name) || moved.any(|moved| moved.user.as_ref().is_none_or(|user| user == name))
    }

    /// Other people manage the devices than the first password file.
    fn source_of<'a>(&self, login: &'a Login) -> &'a str {
        let is_device = || self.passwords.as_ref().is_some_and(|passwords| passwords.is_device(&login.user));
        match login.source_name() {
            Some(PASSWORD_FILE) if is_device() => DEVICES,
            source => source.unwrap_or(ANONYMOUS),
        }
    }
}
