//! The password file and the access control list, which go into Secrets as they are. A broker with such files takes no `MqttUser`s, so each
//! bridge gets a user in them.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use mqtt_auth::{Acl, Passwords, entries, generate_password};
use serde_json::{Value, json};

use super::go_auth::BackEnds;
use super::listeners::Served;
use super::settings::Setting;
use super::{FILE_BYTES_MAX, Translation};
use crate::manifest::NEW_FILE;
use crate::notes::DENIAL_IS_ACKNOWLEDGED;

/// What Mosquitto allows at a listener without an access control list. At the top of the file, these lines are for anonymous clients.
const EVERY_TOPIC: &str = "topic readwrite #\ntopic read $SYS/#\ntopic read $share/#\n";

/// Who may connect to the broker, and what they may do.
pub(super) struct Access {
    passwords: Option<String>,
    users: BTreeSet<String>,
    acl: Option<String>,
    sources: Vec<Value>,
    has_anonymous: bool,
    /// The anonymous clients come from listeners without rules.
    has_unguarded_listener: bool,
    stores_users: bool,
    has_rules: bool,
    /// What a broker with logins needs if it has no list.
    no_match: Option<&'static str>,
    /// The operator finds no way for a bridge without one.
    pub has_plain_listener: bool,
}

impl Access {
    pub(super) fn read(served: &Served, translation: &mut Translation<'_>) -> Result<Access> {
        let (guards, mut users) = (&served.guards, BTreeSet::new());
        let passwords =
            guards.password_file.as_ref().map(|file| read_passwords(file, &mut users, translation)).transpose()?;
        let acl = guards.acl_file.as_ref().map(|file| read_acl(file, translation)).transpose()?;
        let rules = [&guards.acl_file, &guards.go_auth, &guards.dynamic_security].into_iter().flatten().next();
        if let Some(rules) = rules {
            translation.note(rules, DENIAL_IS_ACKNOWLEDGED);
        }
        let stores_users = guards.dynamic_security.is_some();
        // Without a password file the operator would write both files, in which the users of certificates have no rights.
        let needs_passwords = stores_users
            || acl.is_some() && served.listeners.iter().any(|listener| listener["allowAnonymous"] == false)
            || !served.has_anonymous && served.has_certified_users;
        let passwords = passwords.or_else(|| needs_passwords.then(|| NEW_FILE.to_owned()));
        let is_for_users =
            |line: &str| line.starts_with("user ") || line.starts_with("pattern ") && line.contains("%u");
        let has_rules_for_users = acl.iter().flat_map(|acl| entries(acl)).any(|(_, line)| is_for_users(line));
        // At such a listener, Mosquitto believes the name that a client sends.
        let believes_names = guards.password_file.is_none()
            && !served.has_unguarded_listener
            && served.listeners.iter().any(|one| one["allowAnonymous"] == true && one["tls"]["userFrom"].is_null());
        if let Some(file) = guards.acl_file.as_ref().filter(|_| has_rules_for_users && believes_names) {
            let why = "its rules for users, since no password_file checks their names and an unchecked name gives no rights here; \
                       give the users passwords";
            translation.leave_out(file, why);
        }
        let acl =
            acl.or_else(|| (stores_users || served.has_plugin && passwords.is_some()).then(|| NEW_FILE.to_owned()));
        // Otherwise the operator makes the users, which have their own rules.
        let has_own_users = served.has_anonymous || translation.writes_folder();
        let has_logins = passwords.is_some()
            || has_own_users
                && (served.has_certified_users || served.listeners.iter().any(|one| one["allowAnonymous"] == false));
        Ok(Access {
            no_match: has_logins.then_some(if served.has_plugin { "Deny" } else { "Allow" }),
            passwords,
            users,
            acl,
            sources: Vec::new(),
            has_anonymous: served.has_anonymous,
            has_unguarded_listener: served.has_unguarded_listener,
            stores_users,
            has_rules: guards.has_rules(),
            has_plain_listener: served.listeners.iter().any(|listener| listener["type"] == "mqtt"),
        })
    }

    /// Lets the back ends of go-auth decide. The access control list then has only the bridges.
    pub(super) fn use_back_ends(&mut self, BackEnds { sources, hashes }: BackEnds) {
        let lines: String = hashes.iter().map(|(user, hash)| format!("{user}:{hash}\n")).collect();
        (self.passwords, self.acl) = (Some(NEW_FILE.to_owned() + &lines), Some(NEW_FILE.to_owned()));
        (self.users, self.sources) = (hashes.into_keys().collect(), sources);
    }

    /// Lets a bridge read and write these filters, and returns its field `broker`.
    pub(super) fn admit(
        &mut self,
        connection: &Setting,
        bridge: &str,
        (read, written): (&[String], &[String]),
        translation: &mut Translation<'_>,
    ) -> Result<Value> {
        if !self.has_plain_listener {
            let what = "needs a way to the new broker: add a listener of type mqtt, or set broker.url and its TLS";
            translation.note(connection, &format!("{what} in the bridge {bridge}"));
        }
        if self.passwords.is_none() && self.acl.is_none() {
            return Ok(Value::Null);
        }
        if self.passwords.is_none() {
            translation.note(
                connection,
                "needs a user, so the broker gets a password file, and refuses clients that send other user names",
            );
        }
        let user = format!("{bridge}-bridge");
        ensure!(
            !self.users.contains(&user),
            connection.invalid(&format!("its user {user} exists already; rename the connection"))
        );
        // A back end must not admit anybody under the name that has the bridge's rights.
        if let Some(at) = self.sources.iter().position(|source| source["passwordFile"].is_object()) {
            self.sources.remove(at);
            translation
                .note(connection, "needs a user, so the password file alone decides about the names that it has");
        }
        let (password, line) = generate_password(&user, false)?;
        self.passwords.get_or_insert_default().push_str(&line);
        if let Some(acl) = &mut self.acl {
            acl.push_str(&format!("\nuser {user}\ntopic readwrite $bridges/{bridge}\n"));
            if !written.is_empty() {
                // Where the bridge publishes the inbound messages that the broker refuses.
                acl.push_str(&format!("topic write $bridges/{bridge}/rejected\n"));
            }
            acl.extend(read.iter().map(|filter| format!("topic read {filter}\n")));
            // The bridge looks which of them have a retained message, so that it replaces no newer one.
            acl.extend(written.iter().map(|filter| format!("topic readwrite {filter}\n")));
        }
        let secret = format!("{bridge}-bridge-login");
        translation.manifest.add_secret(&secret, &[("password", &password)]);
        Ok(json!({ "user": user, "passwordSecret": { "name": secret } }))
    }

    /// Adds the Secrets, and returns the field `auth` of the `MqttBroker`.
    pub(super) fn into_auth(self, translation: &mut Translation<'_>) -> Result<Value> {
        let mut auth = json!({
            "noMatch": self.no_match.filter(|_| self.acl.is_none()),
            "allowAnonymous": self.has_anonymous.then_some(true),
            "storedUsers": self.stores_users.then_some(true),
            "clientId": "Any",
            "deniedWill": "Drop",
            "disconnectOnDenial": self.has_rules.then_some(false),
            "sources": Some(self.sources).filter(|sources| !sources.is_empty()),
        });
        let acl = self.acl.map(|acl| if self.has_unguarded_listener { format!("{EVERY_TOPIC}{acl}") } else { acl });
        for (key, text) in [("passwords", self.passwords), ("acls", acl)] {
            let Some(text) = text else { continue };
            ensure!(
                text.len() as u64 <= FILE_BYTES_MAX,
                "with the users of the bridges, auth.{key} exceeds the 1 MiB of a Secret"
            );
            auth[key] = translation.manifest.add_auth_file(key, &text);
        }
        Ok(auth)
    }
}

/// The lines that the broker takes. Mosquitto skips the others, and the broker would refuse the file for one.
fn read_passwords(
    setting: &Setting,
    users: &mut BTreeSet<String>,
    translation: &mut Translation<'_>,
) -> Result<String> {
    let (text, path) = (translation.read(setting)?, translation.path(setting));
    let (notes, mut kept) = (translation.notes_of(&path), String::new());
    for (line, entry) in entries(&text) {
        let user = entry.split(':').next().unwrap_or_default().trim();
        let why = match Passwords::parse(entry) {
            Err(error) => format!("{}; set the password again with mosquitto_passwd", error.what),
            Ok(parsed) if parsed.is_empty() => {
                "the user has no password hash; set one with mosquitto_passwd".to_owned()
            }
            Ok(_) if !users.insert(user.to_owned()) => {
                "an earlier line has the same user; remove one of them".to_owned()
            }
            Ok(_) => {
                kept.extend([entry, "\n"]);
                continue;
            }
        };
        notes.leave_out(line, format!("left out: {why}"));
    }
    Ok(if kept.is_empty() { NEW_FILE.to_owned() } else { kept })
}

fn read_acl(setting: &Setting, translation: &mut Translation<'_>) -> Result<String> {
    let (text, path) = (translation.read(setting)?, translation.path(setting));
    for warning in Acl::parse(&text).with_context(|| path.display().to_string())?.warnings() {
        translation.notes_of(&path).add(warning.line, warning.what.clone());
    }
    let lines: String = text.lines().flat_map(|line| [line.trim_end(), "\n"]).collect();
    Ok(if lines.is_empty() { NEW_FILE.to_owned() } else { lines })
}
