//! Turns Mosquitto's password file and access control list into `MqttUser`s and Secrets with the same hashes. No note quotes the
//! password file, which may have passwords in clear text.

mod resources;
mod rules;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use mqtt_auth::{Passwords, entries};
use mqtt_runtime::bounded_file;
use mqtt_runtime::note;
use serde::Deserialize as _;
use serde_json::{Value, json};

use self::resources::escaped;
use self::rules::{Rights, Rules};
use crate::flags::{MosquittoFiles, Output};
use crate::output::{say, say_unchanged};

/// Bytes of each file: more than the users of one `MqttBroker` can have.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// Notes about one line: a pattern may have one for each user.
const LINE_NOTES_MAX: usize = 10;

// What the operator accepts.
const USERS_MAX: usize = 10_000;
const NAME_BYTES_MAX: usize = 128;
const HASH_BYTES_MAX: usize = 256;
const ROUNDS_MAX: u32 = 250_000;
const BCRYPT_COST_MAX: u32 = 12;
/// Memory in KiB, passes and lanes of argon2id.
const ARGON2_COSTS_MAX: [(&str, u32); 3] = [("m=", 65_536), ("t=", 10), ("p=", 16)];

/// A line of the password file that becomes an `MqttUser`.
struct User<'t> {
    line: usize,
    hash: &'t str,
}

/// What needs a look in one file, by line.
#[derive(Default)]
struct Notes {
    by_line: BTreeMap<usize, Vec<String>>,
    /// The lines that do not come along, or not for every user.
    left_out: BTreeSet<usize>,
}

impl Notes {
    fn add(&mut self, line: usize, what: impl Into<String>) {
        let (notes, what) = (self.by_line.entry(line).or_default(), what.into());
        match notes.len().cmp(&LINE_NOTES_MAX) {
            Ordering::Less => notes.push(what),
            Ordering::Equal => notes.push("the same holds for further users".to_owned()),
            Ordering::Greater => {}
        }
    }

    fn leave_out(&mut self, line: usize, what: String) {
        self.left_out.insert(line);
        self.add(line, what);
    }

    fn lines(&self, file: &Path) -> Vec<String> {
        let notes = self.by_line.iter().flat_map(|(line, notes)| notes.iter().map(move |what| (line, what)));
        notes.map(|(line, what)| escaped(&format!("{}:{line}: {what}", file.display()))).collect()
    }
}

pub(super) fn print(files: &MosquittoFiles, output: Output) -> Result<()> {
    let read =
        |file: &Path| bounded_file::read_to_string(file, FILE_BYTES_MAX).with_context(|| file.display().to_string());
    let passwords = read(&files.password_file)?;
    let acl = files.acl_file.as_deref().map(|file| read(file).map(|text| (file, text))).transpose()?;
    let mut of_passwords = Notes::default();
    let users = users(&passwords, &files.broker, &mut of_passwords)
        .with_context(|| files.password_file.display().to_string())?;
    let mut notes = of_passwords.lines(&files.password_file);
    let mut left_out = of_passwords.left_out.len();
    let rights: Vec<Rights> = match &acl {
        Some((file, text)) => {
            let mut of_acl = Notes::default();
            let rules = Rules::parse(text, |name| users.contains_key(name), &mut of_acl)
                .with_context(|| file.display().to_string())?;
            let rights = users.keys().map(|name| rules.rights_of(name, &mut of_acl)).collect();
            notes.extend(of_acl.lines(file));
            left_out += of_acl.left_out.len();
            rights
        }
        None => {
            notes.push("there is no --acl-file, so every user may use every topic, as in Mosquitto".to_owned());
            users.keys().map(|_| Rights::everything()).collect()
        }
    };
    notes.iter().for_each(|note| note!("{note}"));
    ensure!(
        !users.is_empty(),
        "{} has no user that can be imported; give a file of mosquitto_passwd",
        files.password_file.display()
    );
    let mut yaml: String = notes.iter().map(|note| format!("# {note}\n")).collect();
    for ((name, user), rights) in users.iter().zip(&rights) {
        yaml.push_str(&resources::of_user(name, user.hash, rights, files));
    }
    note!("users: {}, notes that need a look: {}", users.len(), notes.len());
    let said = match output {
        // In YAML, an escape means something only between double quotes.
        Output::Table => say_unchanged(yaml.as_bytes()),
        Output::Json => {
            let items =
                serde_yaml::Deserializer::from_str(&yaml).map(Value::deserialize).collect::<Result<Vec<_>, _>>()?;
            say(&format!("{:#}\n", json!({ "apiVersion": "v1", "kind": "List", "items": items })))
        }
    };
    ensure!(
        left_out == 0 || files.allow_partial,
        "the printed resources lack {left_out} of the lines; correct those as the notes say, or accept that with --allow-partial"
    );
    said
}

/// The users of a password file, by name.
fn users<'t>(text: &'t str, broker: &str, notes: &mut Notes) -> Result<BTreeMap<&'t str, User<'t>>> {
    let mut users: BTreeMap<&str, User<'_>> = BTreeMap::new();
    for (count, (line, entry)) in entries(text).enumerate() {
        ensure!(
            count < USERS_MAX,
            "has more than the {USERS_MAX} MqttUsers that a broker takes; put the file into a Secret, and name that in auth.passwords"
        );
        // Mosquitto ignores further fields.
        let mut fields = entry.split(':').map(str::trim);
        let (name, hash) = (fields.next().unwrap_or_default(), fields.next().unwrap_or_default());
        let why = match (Passwords::parse(entry), users.get(name)) {
            (Err(error), _) => format!("{}; set the password again with mosquitto_passwd", error.what),
            _ if !hash.starts_with('$') => "the user has no password hash; set one with mosquitto_passwd".to_owned(),
            _ if !is_affordable(hash) => {
                "the hash is longer or costlier than an MqttUser's may be; set the password again".to_owned()
            }
            _ if name.len() > NAME_BYTES_MAX || escaped(name) != name => {
                format!("the user name has an invisible character or more than {NAME_BYTES_MAX} bytes; rename the user")
            }
            (_, Some(first)) => format!("line {} has the same user; remove one of them", first.line),
            (Ok(_), None) => {
                if name == broker {
                    notes.add(
                        line,
                        format!("the MqttBroker has a user {name} of its own and refuses this one: rename either"),
                    );
                }
                users.insert(name, User { line, hash });
                continue;
            }
        };
        notes.leave_out(line, format!("left out: {why}"));
    }
    Ok(users)
}

/// Whether a valid hash is within the operator's limits, which keep one user from slowing down the logins of all.
fn is_affordable(hash: &str) -> bool {
    let is_within = |number: &str, max: u32| number.parse::<u32>().is_ok_and(|number| number <= max);
    hash.len() <= HASH_BYTES_MAX
        && match hash.split('$').collect::<Vec<_>>()[..] {
            ["", "6", ..] | ["", _, "prefix" | "suffix", _, _] => true,
            ["", kind, rounds, ..] if kind == "7" || kind.starts_with("pbkdf2-") => is_within(rounds, ROUNDS_MAX),
            ["", "2a" | "2b" | "2y", cost, _] => is_within(cost, BCRYPT_COST_MAX),
            ["", "argon2id", "v=19", costs, _, _] => {
                let mut costs = costs.split(',');
                let is_next = |(key, max): (&str, u32)| {
                    costs.next().and_then(|cost| cost.strip_prefix(key)).is_some_and(|number| is_within(number, max))
                };
                ARGON2_COSTS_MAX.into_iter().all(is_next) && costs.next().is_none()
            }
            _ => false,
        }
}
