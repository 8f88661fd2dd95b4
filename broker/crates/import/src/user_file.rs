//! Turns a file into stored users and roles, for `ctl user import` and the console. Its content tells its format. No error and no note
//! quotes a password or a hash.

mod dynamic_security;

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use mqtt_admin_api::roles::RoleSettings;
use mqtt_admin_api::stored_users::{ChangeOutcome, Changed, UserSettings};
use mqtt_auth::{entries, generated};
use mqtt_model::text::{Encoding, decode_file_in};
use mqtt_model::users::DEFAULT_ROLE;

use crate::emqx::hash::{Hashing, convert};
use crate::user_table::{self, Password, Record, Table, cells, csv as csv_rows, is_json};

/// The header of a file with generated passwords.
pub const PASSWORDS_HEADER: [&str; 2] = ["name", "password"];

/// What the file does not say.
#[derive(Default)]
pub struct Options {
    /// Further roles of every user.
    pub roles: Vec<String>,
    /// Users without a password log in by client certificates.
    pub certificate: bool,
    /// Otherwise, the caller generates their passwords.
    pub generates: bool,
    /// Unknown columns that do not say who is disabled.
    pub ignored_columns: Vec<String>,
    /// How EMQX has made its hashes.
    pub hashing: Hashing,
}

/// What a file has, each with its place.
#[derive(Default)]
pub struct Contents {
    /// The roles, which have to be stored first.
    pub roles: Vec<(usize, RoleSettings)>,
    /// The users that can be sent.
    pub users: Vec<(usize, UserSettings)>,
    /// Why the others cannot.
    pub errors: Vec<(usize, String)>,
    /// Remarks about the file.
    pub notes: Vec<String>,
    /// The places count the users, since lines say nothing in this format.
    pub counts_users: bool,
}

/// Reads the bytes of such a file as [`read`] takes.
///
/// # Errors
/// If it is not in the encoding of this name, or without one in Unicode, or if nothing of it can be imported.
pub fn read_bytes(bytes: &[u8], encoding: Option<&str>, options: &Options) -> Result<Contents> {
    const USUAL: &str = "Excel on Windows saves CSV in windows-1252 in Western Europe and America";
    let name = encoding.unwrap_or("utf-8");
    let encoding = Encoding::for_label_no_replacement(name.as_bytes())
        .with_context(|| format!("--encoding: {name:?} is unknown; {USUAL}"))?;
    let text = decode_file_in(encoding, bytes)
        .map_err(|error| anyhow!("{error}, or name its encoding with --encoding: {USUAL}"))?;
    read(&text, options)
}

/// Reads a table of users, a password file or a dynamic-security.json.
///
/// # Errors
/// If nothing of it can be imported.
pub fn read(text: &str, options: &Options) -> Result<Contents> {
    let mut contents = if is_json(text) && dynamic_security::is_meant(text) {
        dynamic_security::read(text)?
    } else {
        Table::read(text)?.map_or_else(|| of_password_file(text), |table| of_table(table, options))?
    };
    ensure!(contents.users.len() + contents.roles.len() + contents.errors.len() > 0, "it has no users");
    contents.apply(options);
    Ok(contents)
}

/// Whether a user has neither a password nor a certificate.
pub fn lacks_login(user: &UserSettings) -> bool {
    user.password.is_none() && user.password_hash.is_none() && user.certificate != Some(true)
}

/// Names and passwords as rows of CSV, in which a spreadsheet takes no name for a formula.
pub fn password_rows(rows: &[[String; 2]]) -> String {
    rows.iter().map(|[name, password]| cells::cell_of(name) + "," + password + "\n").collect()
}

/// Reads what [`password_rows`] has written, below a header.
///
/// # Errors
/// If a row has no generated password.
pub fn read_password_rows(text: &str) -> Result<Vec<[String; 2]>> {
    let read = |row: csv_rows::Row| match &row.fields[..] {
        [name, password] if generated::is_password(password) => Ok([cells::name_in(name).to_owned(), password.clone()]),
        _ => bail!("line {} was not written by an import; name another file", row.line),
    };
    let rows = csv_rows::rows(text, b',')?.filter(|row| !row.as_ref().is_ok_and(|row| row.fields == PASSWORDS_HEADER));
    rows.map(|row| read(row?)).collect()
}

impl Contents {
    /// Whether it needs a cluster that asks the default role.
    pub fn has_default_access(&self) -> bool {
        self.roles.iter().any(|(_, role)| is_default(role) && !role.rules.is_empty())
    }

    /// Takes out the users of the roles that the cluster does not have as the file has them. Returns the number of the other roles.
    pub fn take_results_of_roles(&mut self, results: Vec<Changed>) -> u64 {
        let (mut count, mut refused) = (0, BTreeSet::new());
        for ((place, role), Changed { name, outcome, error, .. }) in self.roles.iter().zip(results) {
            let differs = (outcome == ChangeOutcome::Exists).then(|| match is_default(role) {
                true => "the cluster has another default access; give --replace, or change defaultACLAccess".to_owned(),
                false => "it exists with other rules; give --replace, or rename it".to_owned(),
            });
            if let Some(error) = error.or(differs) {
                self.errors.push((*place, format!("role {name:?}: {error}")));
                refused.insert(name);
            } else if !(is_default(role) && role.rules.is_empty()) {
                count += 1;
            }
        }
        self.refuse_users_of(&refused);
        count
    }

    fn refuse_users_of(&mut self, refused: &BTreeSet<String>) {
        self.refuse_users(|user| {
            let mut roles = user.roles.iter().flatten().map(String::as_str).chain([DEFAULT_ROLE]);
            roles
                .find(|role| refused.contains(*role))
                .map(|role| format!("the user has the role {role:?}, which is not imported"))
        });
    }

    fn apply(&mut self, options: &Options) {
        let disabled = self.users.iter().filter(|(_, user)| user.disabled == Some(true));
        let disabled = BTreeSet::from_iter(disabled.map(|(_, user)| user.name.clone()));
        for (_, user) in &mut self.users {
            // A later row of the same name is refused, and must still keep the user out.
            if disabled.contains(&user.name) {
                user.disabled = Some(true);
            }
            user.roles.get_or_insert_default().extend_from_slice(&options.roles);
            if options.certificate && lacks_login(user) {
                user.certificate = Some(true);
            }
        }
        let mut names = BTreeSet::new();
        self.refuse_users(|user| {
            let name = user.name.as_deref().unwrap_or_default();
            if !names.insert(name.to_owned()) {
                let state = if user.disabled == Some(true) { ", and it is disabled since one of them is" } else { "" };
                return Some(format!("{name:?} is in the file twice; only the first is imported{state}"));
            }
            (lacks_login(user) && !options.generates)
                .then(|| "the user has no password; give --generate FILE, or --certificate".to_owned())
        });
        match self.users.iter().filter(|(_, user)| user.roles.as_ref().is_none_or(Vec::is_empty)).count() {
            0 => {}
            count => self.notes.push(format!("there is no role for {count} of the users; --role gives one to all")),
        }
    }

    fn refuse_users(&mut self, mut why: impl FnMut(&UserSettings) -> Option<String>) {
        for (place, user) in std::mem::take(&mut self.users) {
            let error = why(&user);
            self.add_user(place, error.map_or(Ok(user), Err));
        }
    }

    fn add_user(&mut self, place: usize, user: Result<UserSettings, String>) {
        match user {
            Ok(user) => self.users.push((place, user)),
            Err(error) => self.errors.push((place, error)),
        }
    }
}

fn is_default(role: &RoleSettings) -> bool {
    role.name.as_deref() == Some(DEFAULT_ROLE)
}

fn of_password_file(text: &str) -> Result<Contents> {
    ensure!(
        entries(text).any(|(_, line)| line.contains(':') && line.contains('$')),
        "it has neither a header with the column `name` nor lines like USER:HASH; begin a list of names with the line `name`"
    );
    let mut contents = Contents::default();
    for (number, line) in entries(text) {
        let user = match line.split_once(':').map(|(name, hash)| (name.trim(), hash.trim())) {
            None => Err("write USER:HASH".to_owned()),
            Some((_, hash)) if hash.starts_with("SCRAM-") => {
                Err("a stored user has no SCRAM verifier; remove this line".to_owned())
            }
            Some((_, hash)) if hash.contains(":previous:") => {
                Err("the user has two passwords; run `mqtt-broker passwd FILE --end-previous` first".to_owned())
            }
            Some((name, hash)) => Ok(UserSettings {
                name: Some(name.to_owned()),
                password_hash: Some(hash.to_owned()),
                ..UserSettings::default()
            }),
        };
        contents.add_user(number, user);
    }
    Ok(contents)
}

fn of_table(table: Table, options: &Options) -> Result<Contents> {
    let unknown = table.unknown_columns(&options.ignored_columns, "name it with --ignore-column")?;
    let notes = user_table::notes_on_ignored(&unknown);
    let mut contents = Contents { notes, counts_users: !table.has_lines, ..Contents::default() };
    // Other hashes are as a password file has them.
    let is_of_emqx = |hash: &str| options.hashing.algorithm.is_some() || (table.is_of_emqx && !hash.starts_with('$'));
    for record in table.records {
        let Record { user, roles, client_id, disabled, certificate, description, .. } = record;
        if record.is_superuser == Some(true) {
            contents.notes.push(format!("{user:?} is a superuser in EMQX, and here has only the rights of its roles"));
        }
        let (name, roles) = (Some(user), Some(roles));
        let user =
            UserSettings { name, roles, client_id, disabled, certificate, description, ..UserSettings::default() };
        let user = match (record.fault, record.password) {
            (Some(fault), _) => Err(fault.to_owned()),
            (None, Password::Missing) => Ok(user),
            (None, Password::Clear(password)) => Ok(UserSettings { password: Some(password), ..user }),
            (None, Password::Hashed { hash, .. }) if !is_of_emqx(&hash) => {
                Ok(UserSettings { password_hash: Some(hash), ..user })
            }
            // A stored user may have a name that a password file cannot hold.
            (None, hashed) => convert("user", &hashed, &options.hashing)?
                .map(|hash| UserSettings { password_hash: Some(hash), ..user }),
        };
        contents.add_user(record.number, user);
    }
    Ok(contents)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_about_a_repeated_name_says_that_it_disables_the_user() {
        for (second, is_disabled) in [("yes", true), ("no", false)] {
            let contents = read(&format!("name,password,disabled\na,b,no\na,c,{second}"), &Options::default()).unwrap();
            assert_eq!(contents.users[0].1.disabled, Some(is_disabled));
            assert_eq!(contents.errors[0].1.contains("it is disabled"), is_disabled);
        }
    }
}
