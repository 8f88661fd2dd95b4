//! The password file, with one `USER:HASH` per line. The hash is an argon2id PHC string, one of Mosquitto's formats
//! (`$6$`, `$7$`), one of `imported`, or a SCRAM-SHA-256 verifier; a user may have one password hash and one SCRAM verifier.
//! `previous` has the password before a rotation.

mod imported;
mod previous;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher as _;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use argon2::{Algorithm, Argon2, Params, PasswordHash, PasswordHasher as _, Version};
use aws_lc_rs::{constant_time, digest, pbkdf2, rand};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};

use self::imported::{ImportedHash, Scheme};
pub(crate) use self::previous::Previous;
pub use self::previous::{WrittenPassword, without_previous};
use super::lines::{Warning, entries, lines};
use super::scram::{ScramDecoys, ScramVerifier};
use crate::limits::FAST_ITERATIONS_MAX;

/// Bytes of the salt of a new hash.
const SALT_BYTES: usize = 16;
/// The same for a generated password. Mosquitto 2.0 reads no other length.
const GENERATED_SALT_BYTES: usize = 12;
/// The PHC string format allows no shorter hash.
const ARGON2_HASH_BYTES_MIN: usize = 10;
/// A shorter argon2id hash at the end of a file without a final line break may have been truncated.
const CUT_BYTES: usize = 32;
/// A hash with the parameters of [`hash_password`] that belongs to no known password.
const DECOY: &str = "$argon2id$v=19$m=19456,t=2,p=1$bm9zdWNodXNlcm5vc3U$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
/// The end of that hash.
const DECOY_SALT_AND_HASH: &str = "bm9zdWNodXNlcm5vc3U$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
/// Number of different hash costs in a file that refusals imitate. Most files have one or two.
const COSTS_MAX: usize = 4;
/// Number of users whose hashes are checked for their cost.
const USERS_SAMPLED: usize = 100_000;

/// An error in a password file.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("line {line}: {what}; write it with `mqtt-broker passwd`")]
pub struct PasswordError {
    /// Line number, from 1.
    pub line: usize,
    /// Describes the error, without quoting the line.
    pub what: &'static str,
}

/// The users of a file.
#[derive(Clone, Debug, Default)]
pub struct Passwords {
    users: BTreeMap<Box<str>, User>,
    /// The file of `auth.devices`, for the names that `users` lacks.
    devices: Option<Arc<Passwords>>,
    /// For each cost, as many hashes as any user has of it. They belong to no known password.
    decoys: Vec<(Cost, Arc<Verifier>)>,
    /// Imitates the SCRAM exchanges of unknown users.
    scram_decoys: ScramDecoys,
    warnings: Vec<Warning>,
    /// Number and user of the last line, if it may have been truncated.
    doubtful_end: Option<(usize, Box<str>)>,
}

#[derive(Clone, Debug, Default)]
struct User {
    password: Option<Arc<Verifier>>,
    scram: Option<Arc<ScramVerifier>>,
    previous: Option<Arc<Previous>>,
}

/// Tells the hashes of one user apart, so that a connection need not keep the one that has admitted it. It never decides whether a
/// password is right.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HashId(u32);

impl HashId {
    pub(crate) fn of(hash: &Verifier) -> HashId {
        HashId(foldhash::quality::FixedState::default().hash_one(hash.fingerprint()) as u32)
    }

    pub(crate) fn of_scram(scram: &ScramVerifier) -> HashId {
        HashId::of(&Verifier::Scram(scram.clone()))
    }
}

/// The hashes that a password is checked against. A refusal takes equally long for all user names, whether or not
/// the user exists, even if the file has different kinds of hashes.
#[derive(Clone, Debug, Default)]
pub struct Proofs {
    /// The user's hash; `None` if there is no such user.
    pub own: Option<Arc<Verifier>>,
    /// The user's previous password, while it is valid.
    pub(super) previous: Option<Arc<Previous>>,
    /// A hash for each other cost in the file.
    pub(super) others: Vec<Arc<Verifier>>,
}

impl Proofs {
    /// Whether the password is correct. Takes milliseconds.
    pub fn verify(&self, password: &[u8]) -> bool {
        self.find(password, |_| true).is_some()
    }

    /// Its decoys, and further ones for those of the `samples` whose costs they lack.
    pub(crate) fn with_decoys_like(&self, samples: impl Iterator<Item = Verifier>) -> Proofs {
        let mut known = Vec::from_iter(self.others.iter().map(|decoy| decoy.cost()));
        let lacking = samples.map(|sample| sample.cost()).filter(|cost| !take_one(&mut known, cost));
        Proofs {
            others: self.others.iter().cloned().chain(lacking.map(|cost| cost.decoy())).collect(),
            ..Proofs::default()
        }
    }

    /// The hashes of a user, each in the place of one of these decoys.
    pub(crate) fn in_favour_of(self, own: Option<Arc<Verifier>>, previous: Option<Arc<Previous>>) -> Proofs {
        let mut proofs = Proofs { own, previous, ..self };
        let mut costs = Vec::from_iter(proofs.accepted().map(|hash| hash.cost()));
        proofs.others.retain(|decoy| !take_one(&mut costs, &decoy.cost()));
        proofs
    }

    /// Whether the password is correct and its hash is fast.
    pub(super) fn verify_fast(&self, password: &[u8]) -> bool {
        self.find(password, Verifier::is_fast).is_some()
    }

    /// The hashes of the user's valid passwords.
    pub(super) fn accepted(&self) -> impl Iterator<Item = &Arc<Verifier>> {
        self.own.iter().chain(self.previous.as_ref().map(|previous| &previous.hash))
    }

    /// The hashes that a refusal computes.
    pub(super) fn hashes(&self) -> impl Iterator<Item = &Arc<Verifier>> {
        self.accepted().chain(&self.others)
    }

    /// The user's hash that the password matches.
    pub(super) fn find(&self, password: &[u8], is_used: fn(&Verifier) -> bool) -> Option<&Arc<Verifier>> {
        let found = self.accepted().find(|hash| is_used(hash) && hash.verify(password));
        for other in self.others.iter().filter(|other| found.is_none() && is_used(other)) {
            std::hint::black_box(other.verify(password));
        }
        found
    }
}

/// The parameters that determine how long a check takes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cost {
    Argon2(Box<str>),
    Sha512,
    Pbkdf2(NonZeroU32),
    Scram(NonZeroU32),
    Imported(Scheme),
}

/// The hash of a password. Most kinds are slow by design, and never checked on a worker.
#[derive(PartialEq, Eq)]
pub enum Verifier {
    /// An argon2id PHC string.
    Argon2(Box<str>),
    /// Mosquitto's `$6$`: SHA-512 of password and salt.
    Sha512 {
        /// The salt.
        salt: Vec<u8>,
        /// The hash.
        hash: Vec<u8>,
    },
    /// Mosquitto's `$7$`: PBKDF2-HMAC-SHA-512.
    Pbkdf2 {
        /// Number of iterations.
        iterations: NonZeroU32,
        /// The salt.
        salt: Vec<u8>,
        /// The hash.
        hash: Vec<u8>,
    },
    /// The SCRAM verifier of a user without a password hash.
    Scram(ScramVerifier),
    /// bcrypt, or a hash of EMQX.
    Imported(ImportedHash),
}

impl std::fmt::Debug for Verifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Verifier")
    }
}

impl Passwords {
    /// Parses a password file.
    ///
    /// # Errors
    /// The first invalid line.
    pub fn parse(text: &str) -> Result<Passwords, PasswordError> {
        let mut passwords = Passwords::default();
        for (line, entry) in entries(text) {
            let refuse = |what| PasswordError { line, what };
            let (user, proof) = split_entry(entry).ok_or_else(|| refuse("there is no colon after the user"))?;
            if user.is_empty() {
                return Err(refuse("the user has no name"));
            }
            if proof.is_empty() {
                let what = "the user has no password hash, so the line is ignored; write it with `mqtt-broker passwd`";
                passwords.warnings.push(Warning { line, what: what.to_owned() });
                continue;
            }
            passwords.warnings.extend(Warning::of_invisible(line, "user name", user));
            let proofs = passwords.users.entry(user.into()).or_default();
            if let Some(scram) = ScramVerifier::parse(proof) {
                proofs.scram = Some(Arc::new(scram));
            } else {
                // Mosquitto ignores further fields.
                let hash = proof.split_once(':').map_or(proof, |(hash, _)| hash.trim_end());
                proofs.password = Some(Arc::new(Verifier::parse(hash).ok_or_else(|| refuse(why_unreadable(hash)))?));
                let previous = Previous::parse(proof);
                if matches!(previous, Some(None)) {
                    let what = "the previous password is damaged, so it is ignored; remove it with `mqtt-broker passwd --end-previous`";
                    passwords.warnings.push(Warning { line, what: what.to_owned() });
                }
                proofs.previous = previous.flatten().filter(Previous::is_valid).map(Arc::new);
            }
        }
        // A truncated hash may look like a valid shorter one.
        if !text.ends_with(['\n', '\r'])
            && let Some((user, proof)) = lines(text).last().and_then(split_entry)
            && Argon2Hash::parse(proof).is_some_and(|parsed| parsed.hash.len() < CUT_BYTES)
        {
            let line = lines(text).count();
            let what = "the last line does not end, and its hash is short; if the file is complete, add a line break";
            passwords.warnings.push(Warning { line, what: what.to_owned() });
            passwords.doubtful_end = Some((line, user.into()));
        }
        for proofs in passwords.users.values_mut() {
            if let (None, Some(scram)) = (&proofs.password, &proofs.scram) {
                proofs.password = Some(Arc::new(Verifier::Scram(ScramVerifier::clone(scram))));
            }
        }
        passwords.make_decoys();
        Ok(passwords)
    }

    /// This file's users, and for all other names those of `devices`.
    pub fn with_devices(&self, devices: Option<Arc<Passwords>>) -> Passwords {
        let mut passwords = Passwords { devices, ..self.clone() };
        passwords.make_decoys();
        passwords
    }

    /// The file that [`Passwords::with_devices`] has added.
    pub fn devices(&self) -> Option<&Arc<Passwords>> {
        self.devices.as_ref()
    }

    /// Whether a user who exists is in that file alone.
    pub(crate) fn is_device(&self, user: &str) -> bool {
        self.devices.is_some() && !self.users.contains_key(user)
    }

    fn make_decoys(&mut self) {
        let files = || [Some(&*self), self.devices.as_deref()].into_iter().flatten();
        let mut costs: BTreeMap<Cost, usize> = BTreeMap::new();
        for user in files().flat_map(|file| file.users.values().take(USERS_SAMPLED)) {
            let own = user.password.as_ref().map(|own| own.cost());
            let previous = user.previous.as_ref().map(|previous| previous.hash.cost());
            let copies = if own == previous { 2 } else { 1 };
            for cost in own.into_iter().chain(previous) {
                costs.entry(cost).and_modify(|most| *most = copies.max(*most)).or_insert(copies);
            }
        }
        let first_scram = files().flat_map(|file| file.users.values()).find_map(|user| user.scram.as_deref());
        self.scram_decoys = first_scram.map(ScramDecoys::like).unwrap_or_default();
        let decoys = |(cost, copies): (Cost, usize)| vec![(cost.clone(), cost.decoy()); copies];
        self.decoys = costs.into_iter().take(COSTS_MAX).flat_map(decoys).collect();
        if self.decoys.is_empty() {
            self.decoys.push((Cost::Argon2("".into()), Arc::new(Verifier::Argon2(DECOY.into()))));
        }
    }

    /// Checks that this file, which is to replace `previous`, was not read while it was being written.
    ///
    /// # Errors
    /// If it ends, without a line break, in a short hash of a user who had a longer one.
    pub fn check_complete(&self, previous: &Passwords) -> Result<(), PasswordError> {
        match &self.doubtful_end {
            Some((line, user)) if self.argon2_bytes_of(user) < previous.argon2_bytes_of(user) => {
                let what = "the last line does not end, and its hash is shorter than before: it looks half written";
                Err(PasswordError { line: *line, what })
            }
            _ => Ok(()),
        }
    }

    fn argon2_bytes_of(&self, user: &str) -> Option<usize> {
        let Verifier::Argon2(phc) = &**self.password_of(user)? else { return None };
        Argon2Hash::parse(phc).map(|parsed| parsed.hash.len())
    }

    /// Lines of the file that probably do not do what their author expects.
    pub fn warnings(&self) -> &[Warning] {
        &self.warnings
    }

    /// The user's password hash.
    pub fn password_of(&self, user: &str) -> Option<&Arc<Verifier>> {
        self.user(user)?.password.as_ref()
    }

    /// The user's previous password, while it is valid.
    pub(super) fn previous_of(&self, user: &str) -> Option<&Arc<Previous>> {
        self.user(user)?.previous.as_ref().filter(|previous| previous.is_valid())
    }

    /// That of the user's password hash.
    pub(crate) fn id_of(&self, user: &str) -> Option<HashId> {
        self.password_of(user).map(|hash| HashId::of(hash))
    }

    /// For how long another hash of a user is still valid; `None` if the user does not have it.
    pub(crate) fn time_left(&self, user: &str, id: HashId) -> Option<Duration> {
        let User { scram, previous, .. } = self.user(user)?;
        let is_it = |scram: Option<&ScramVerifier>| scram.map(HashId::of_scram) == Some(id);
        if is_it(scram.as_deref()) {
            return Some(Duration::MAX);
        }
        previous.as_ref().filter(|one| HashId::of(&one.hash) == id || is_it(one.scram.as_ref()))?.time_left()
    }

    /// The hashes for a check of this user name.
    pub fn proofs_of(&self, user: &str) -> Proofs {
        let (own, previous) = (self.password_of(user).cloned(), self.previous_of(user).cloned());
        let proofs = Proofs { own, previous, ..Proofs::default() };
        let mut costs: Vec<Cost> = proofs.accepted().map(|hash| hash.cost()).collect();
        // Each hash of the user takes the place of one decoy.
        let others = self.decoys.iter().filter(|(cost, _)| !take_one(&mut costs, cost));
        Proofs { others: others.map(|(_, decoy)| decoy.clone()).collect(), ..proofs }
    }

    fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name).or_else(|| self.devices.as_ref()?.users.get(name))
    }

    /// The SCRAM verifier for an unknown user: always the same on every node with this file.
    pub fn scram_decoy(&self, user: &str) -> ScramVerifier {
        self.scram_decoys.of(user)
    }

    /// The user's SCRAM verifier.
    pub fn scram_of(&self, user: &str) -> Option<&Arc<ScramVerifier>> {
        self.user(user)?.scram.as_ref()
    }

    /// Whether the file has no users.
    pub fn is_empty(&self) -> bool {
        self.users.is_empty()
    }

    /// Whether the user exists.
    pub fn contains(&self, user: &str) -> bool {
        self.user(user).is_some()
    }
}

/// Removes one copy of a cost. False if there is none.
fn take_one(costs: &mut Vec<Cost>, cost: &Cost) -> bool {
    costs.iter().position(|own| own == cost).map(|at| costs.remove(at)).is_some()
}

impl Cost {
    fn decoy(&self) -> Arc<Verifier> {
        let (salt, hash) = (vec![0; SALT_BYTES], vec![0; digest::SHA512_OUTPUT_LEN]);
        Arc::new(match self {
            Cost::Argon2(parameters) => {
                Verifier::Argon2(format!("$argon2id$v=19${parameters}${DECOY_SALT_AND_HASH}").into())
            }
            Cost::Sha512 => Verifier::Sha512 { salt, hash },
            Cost::Pbkdf2(iterations) => Verifier::Pbkdf2 { iterations: *iterations, salt, hash },
            Cost::Scram(iterations) => Verifier::Scram(ScramVerifier::of_nobody(*iterations, salt)),
            Cost::Imported(scheme) => Verifier::Imported(ImportedHash::of_nobody(*scheme)),
        })
    }
}

impl Verifier {
    pub(crate) fn parse(proof: &str) -> Option<Verifier> {
        // mosquitto-go-auth's name for the same function.
        if let Some(rest) = proof.strip_prefix("PBKDF2$") {
            return Verifier::parse(&format!("$pbkdf2-{rest}"));
        }
        if proof.starts_with("$argon2id$") {
            return Argon2Hash::parse(proof).map(|_| Verifier::Argon2(proof.into()));
        }
        let decode = |text: &str| STANDARD.decode(text).ok();
        let sha512 = |text: &str| decode(text).filter(|hash| hash.len() == digest::SHA512_OUTPUT_LEN);
        Some(match proof.split('$').collect::<Vec<_>>()[..] {
            ["", "6", salt, hash] => Verifier::Sha512 { salt: decode(salt)?, hash: sha512(hash)? },
            ["", "7", iterations, salt, hash] => {
                Verifier::Pbkdf2 { iterations: iterations.parse().ok()?, salt: decode(salt)?, hash: sha512(hash)? }
            }
            _ => Verifier::Imported(ImportedHash::parse(proof)?),
        })
    }

    fn cost(&self) -> Cost {
        match self {
            // `$argon2id$v=19$m=…,t=…,p=…$SALT$HASH`
            Verifier::Argon2(phc) => Cost::Argon2(phc.split('$').nth(3).unwrap_or_default().into()),
            Verifier::Sha512 { .. } => Cost::Sha512,
            Verifier::Pbkdf2 { iterations, .. } => Cost::Pbkdf2(*iterations),
            Verifier::Scram(scram) => Cost::Scram(scram.iterations),
            Verifier::Imported(imported) => Cost::Imported(imported.scheme),
        }
    }

    /// Whether a check is so cheap that it needs neither a thread nor a proof.
    pub(super) fn is_fast(&self) -> bool {
        match self {
            Verifier::Sha512 { .. } => true,
            Verifier::Pbkdf2 { iterations, .. } => *iterations <= FAST_ITERATIONS_MAX,
            Verifier::Argon2(_) | Verifier::Scram(_) => false,
            Verifier::Imported(imported) => imported.is_fast(),
        }
    }

    /// Distinguishes the hash from others.
    pub(super) fn fingerprint(&self) -> Vec<u8> {
        match self {
            Verifier::Argon2(phc) => phc.as_bytes().to_vec(),
            Verifier::Sha512 { salt, hash } => [&salt[..], hash].concat(),
            Verifier::Pbkdf2 { iterations, salt, hash } => [&iterations.get().to_be_bytes()[..], salt, hash].concat(),
            Verifier::Scram(scram) => scram.to_string().into_bytes(),
            Verifier::Imported(imported) => imported.fingerprint(),
        }
    }

    /// Whether the password is correct. Takes milliseconds.
    pub fn verify(&self, password: &[u8]) -> bool {
        match self {
            Verifier::Argon2(phc) => Argon2Hash::parse(phc).is_some_and(|parsed| parsed.is_of(password)),
            Verifier::Sha512 { salt, hash } => {
                let salted = [password, salt].concat();
                constant_time::verify_slices_are_equal(digest::digest(&digest::SHA512, &salted).as_ref(), hash).is_ok()
            }
            Verifier::Pbkdf2 { iterations, salt, hash } => {
                pbkdf2::verify(pbkdf2::PBKDF2_HMAC_SHA512, *iterations, salt, password, hash).is_ok()
            }
            Verifier::Scram(scram) => scram.is_of(password),
            Verifier::Imported(imported) => imported.is_of(password),
        }
    }
}

/// The parts of an argon2id PHC string.
struct Argon2Hash {
    function: Argon2<'static>,
    salt: Vec<u8>,
    hash: Vec<u8>,
}

impl Argon2Hash {
    fn parse(phc: &str) -> Option<Argon2Hash> {
        // The library's parser takes salts of at most 48 bytes, and Mosquitto writes 64, so it gets the parameters alone.
        let (rest, hash) = phc.strip_prefix("$argon2id$")?.rsplit_once('$')?;
        let (parameters, salt) = rest.rsplit_once('$').unwrap_or(("", rest));
        let head = format!("$argon2id${parameters}");
        let head = PasswordHash::new(head.trim_end_matches('$')).ok().filter(|head| head.salt.is_none())?;
        let version = head.version.map_or(Ok(Version::default()), Version::try_from).ok()?;
        let function = Argon2::new(Algorithm::Argon2id, version, Params::try_from(&head).ok()?);
        // mosquitto-go-auth pads both.
        let decode = |text: &str| STANDARD_NO_PAD.decode(text.trim_end_matches('=')).ok();
        let (salt, hash) = (decode(salt)?, decode(hash)?);
        (hash.len() >= ARGON2_HASH_BYTES_MIN).then_some(Argon2Hash { function, salt, hash })
    }

    fn is_of(&self, password: &[u8]) -> bool {
        let mut computed = vec![0; self.hash.len()];
        self.function.hash_password_into(password, &self.salt, &mut computed).is_ok()
            && constant_time::verify_slices_are_equal(&computed, &self.hash).is_ok()
    }
}

/// The user name and the rest of a line.
fn split_entry(line: &str) -> Option<(&str, &str)> {
    line.split_once(':').map(|(user, proof)| (user.trim(), proof.trim()))
}

/// Names the kind of a hash that cannot be used.
pub(crate) fn why_unreadable(hash: &str) -> &'static str {
    match hash.split('$').collect::<Vec<_>>()[..] {
        ["PBKDF2", _, ..] => "the hash is mosquitto-go-auth's PBKDF2, but damaged, or its salt is not in Base64",
        ["", "2" | "2x", ..] => "the hash is bcrypt of the faulty versions $2$ and $2x$, which are not supported",
        ["", "2a" | "2b" | "2y", ..] => "the bcrypt hash is damaged or cut short, or its cost is not from 4 to 14",
        ["", "sha1" | "sha256" | "sha384" | "sha512", ..] => {
            "the hash is damaged or cut short, or its salt has more than 256 bytes"
        }
        ["", kind, ..] if kind.starts_with("pbkdf2-") => {
            "the PBKDF2 hash is damaged, or does not have 16 to 64 bytes and 1 to 1000000 iterations"
        }
        ["", "argon2i" | "argon2d", ..] => "the hash is argon2i or argon2d, and only argon2id is supported",
        // 64 bytes are 86 characters in the encoding of crypt(3), and 88 in Mosquitto's.
        ["", "6", .., hash] if hash.len() == 86 => {
            "the hash is SHA-512 of crypt(3), not Mosquitto's $6$, or is cut short"
        }
        ["", "1" | "5" | "y" | "apr1", ..] => "the hash is one of crypt(3) or htpasswd, which are not supported",
        ["", "6" | "7" | "argon2id", ..] | ["SCRAM-SHA-256", ..] => "the hash is damaged or cut short",
        ["", ..] => "the hash is of no known kind",
        _ => "the password is in clear text, or its hash is of no known kind",
    }
}

/// The text of a password file without the lines of these users, and how many of them it had.
pub fn without_users(text: &str, users: &BTreeSet<&str>) -> (String, usize) {
    let (mut rest, mut removed) = (String::new(), BTreeSet::new());
    for line in lines(text) {
        if let Some((user, _)) = split_entry(line).filter(|(user, _)| users.contains(user)) {
            removed.insert(user);
        } else {
            rest.extend([line, "\n"]);
        }
    }
    (rest, removed.len())
}

/// The lines of a user for a password file: an argon2id hash and, if `scram`, a SCRAM verifier.
///
/// # Errors
/// If the user name cannot be written to a line, or the system provides no random bytes.
pub fn hash_password(user: &str, password: &[u8], scram: bool) -> anyhow::Result<String> {
    check_user_name(user)?;
    let salt = random::<SALT_BYTES>()?;
    let hash =
        Argon2::default().hash_password_with_salt(password, &salt).map_err(|error| anyhow::anyhow!("{error}"))?;
    lines_of(user, &hash.to_string(), password, scram)
}

/// A random password, and the lines of its user. Nobody can try 128 bits, so the hash is a fast one.
///
/// # Errors
/// Like [`hash_password`].
pub fn generate_password(user: &str, scram: bool) -> anyhow::Result<(String, String)> {
    check_user_name(user)?;
    let password = crate::generated::password()?;
    let (salt, mut hash) = (random::<GENERATED_SALT_BYTES>()?, [0; digest::SHA512_OUTPUT_LEN]);
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, FAST_ITERATIONS_MAX, &salt, password.as_bytes(), &mut hash);
    let hash = format!("$7${FAST_ITERATIONS_MAX}${}${}", STANDARD.encode(salt), STANDARD.encode(hash));
    let lines = lines_of(user, &hash, password.as_bytes(), scram)?;
    Ok((password, lines))
}

/// Checks a name for a password file.
///
/// # Errors
/// If it cannot be written to a line.
pub fn check_user_name(user: &str) -> anyhow::Result<()> {
    anyhow::ensure!(
        !user.is_empty() && !user.contains([':', '\n', '\r']) && !user.starts_with('#') && user.trim() == user,
        "user {user:?}: choose a name without colon, line break, outer spaces or # in front"
    );
    Ok(())
}

fn lines_of(user: &str, hash: &str, password: &[u8], scram: bool) -> anyhow::Result<String> {
    let mut lines = format!("{user}:{hash}\n");
    if scram {
        lines.push_str(&format!("{user}:{}\n", ScramVerifier::of(password, &random::<SALT_BYTES>()?)));
    }
    Ok(lines)
}

pub(super) fn random<const BYTES: usize>() -> anyhow::Result<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    rand::fill(&mut bytes).map_err(|_| anyhow::anyhow!("the system gives no random bytes"))?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_hashes_of_go_auth_are_read() {
        let argon2 = hash_password("bob", b"right", false).unwrap();
        let (head, hash) = argon2.trim().rsplit_once('$').unwrap();
        let pbkdf2 = "PBKDF2$sha512$1000$c2FsdA==$/jdyoq9u7q6qNjDfbsXkTh0mnl+5wyYsKnD3PrjlAWu8WTyGjOBEEQxjBzWqjAjjn0EScylXzC7/v4UJja1VLw==";
        let passwords = Passwords::parse(&format!("ann:{pbkdf2}\n{head}==${hash}=\n")).unwrap();
        for user in ["ann", "bob"] {
            assert_eq!(
                [b"right", b"wrong"].map(|word| passwords.password_of(user).unwrap().verify(word)),
                [true, false]
            );
        }
    }

    #[test]
    fn what_is_written_is_read() {
        let lines = hash_password("ann", b"secret", true).unwrap();
        let passwords = Passwords::parse(&lines).unwrap();
        assert!(passwords.password_of("ann").unwrap().verify(b"secret"));
        assert!(!passwords.password_of("ann").unwrap().verify(b"Secret"));
        assert!(passwords.scram_of("ann").unwrap().is_of(b"secret"));
        assert!(passwords.password_of("bob").is_none());
        let scram_alone = Passwords::parse(lines.lines().nth(1).unwrap()).unwrap();
        assert!(scram_alone.password_of("ann").unwrap().verify(b"secret"));
        for name in ["", "a:b", "a\nb", "#a", " a"] {
            assert!(hash_password(name, b"x", false).is_err(), "{name:?}");
        }
    }

    #[test]
    fn a_refusal_takes_the_same_checks_whoever_says_to_be_whom() {
        let salt = STANDARD.encode(b"saltsalt1234");
        let hash = STANDARD.encode([7; 64]);
        let argon = hash_password("ann", b"secret", true).unwrap();
        let file = format!("{argon}old:$6${salt}${hash}\nnew:$7$101${salt}${hash}\nnewer:$7$101${salt}${hash}\n");
        let passwords = Passwords::parse(&file).unwrap();
        let costs = |user: &str| {
            let Proofs { own, others, .. } = passwords.proofs_of(user);
            own.iter().chain(&others).map(|verifier| verifier.cost()).collect::<BTreeSet<_>>()
        };
        for user in ["ann", "old", "new", "newer", "nobody"] {
            assert_eq!(costs(user).len(), 3, "{user}");
            assert!(!passwords.proofs_of(user).verify(b"wrong"), "{user}");
        }
        assert!(passwords.proofs_of("ann").verify(b"secret"));
        assert_eq!(costs("nobody"), costs("ann"));
        assert_eq!(Passwords::parse("").unwrap().proofs_of("nobody").others.len(), 1);
    }

    #[test]
    fn a_hash_that_was_cut_does_not_replace_the_whole_one() {
        let lines = hash_password("ann", b"secret", false).unwrap();
        let whole = lines.trim_end();
        let previous = Passwords::parse(whole).expect("an end without a line break is no fault");
        for cut in 1..whole.len() - "ann:".len() {
            let read = Passwords::parse(&whole[..whole.len() - cut]).and_then(|new| new.check_complete(&previous));
            assert!(read.is_err(), "{cut} characters are missing");
        }
    }

    #[test]
    fn the_lines_of_mosquitto_are_read() {
        // The SHA-512 and PBKDF2 hashes of the password `secret` with the salt `saltsalt1234`.
        let salt = STANDARD.encode(b"saltsalt1234");
        let plain = STANDARD.encode(digest::digest(&digest::SHA512, b"secretsaltsalt1234"));
        let mut derived = [0; 64];
        let iterations = NonZeroU32::new(101).unwrap();
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, iterations, b"saltsalt1234", b"secret", &mut derived);
        let derived = STANDARD.encode(derived);
        let passwords =
            Passwords::parse(&format!("# users\nold:$6${salt}${plain}\nnew:$7$101${salt}${derived}\n")).unwrap();
        for user in ["old", "new"] {
            assert!(passwords.password_of(user).unwrap().verify(b"secret"), "{user}");
            assert!(!passwords.password_of(user).unwrap().verify(b"wrong"), "{user}");
        }
    }

    #[test]
    fn an_argon2id_hash_may_have_the_long_salt_of_mosquitto() {
        let (salt, mut hash) = ([7; 64], [0; 64]);
        let function = Argon2::new(Algorithm::Argon2id, Version::V0x13, Params::new(64, 1, 1, None).unwrap());
        function.hash_password_into(b"secret", &salt, &mut hash).unwrap();
        let (salt, hash) = (STANDARD_NO_PAD.encode(salt), STANDARD_NO_PAD.encode(hash));
        let passwords = Passwords::parse(&format!("ann:$argon2id$v=19$m=64,t=1,p=1${salt}${hash}")).unwrap();
        assert!(passwords.proofs_of("ann").verify(b"secret") && !passwords.proofs_of("ann").verify(b"wrong"));
    }

    #[test]
    fn a_file_is_read_and_edited_however_it_was_typed_or_saved() {
        let salt = STANDARD.encode(b"salt");
        let hash = format!("$6${salt}${}", STANDARD.encode(digest::digest(&digest::SHA512, b"secretsalt")));
        for (text, warnings) in [
            ("ann: HASH\ncat:HASH\n", 0),
            (" ann\u{a0}:\tHASH \ncat:HASH", 0),
            ("ann:HASH:Ann Lee\ncat:HASH\n", 0),
            ("\u{feff}ann:HASH\r\ncat:HASH\r\n", 0),
            ("# users\rann:HASH\rcat:HASH\r", 0),
            ("bob:\nann:HASH\ncat:HASH\n", 1),
            ("bob\u{200b}:HASH\nann:HASH\ncat:HASH\n", 1),
        ] {
            let text = text.replace("HASH", &hash);
            let passwords = Passwords::parse(&text).unwrap();
            assert!(passwords.proofs_of("ann").verify(b"secret") && !passwords.contains("bob"), "{text:?}");
            assert_eq!(passwords.warnings().len(), warnings, "{text:?}");
            let (rest, removed) = without_users(&text, &BTreeSet::from(["ann"]));
            let rest = Passwords::parse(&rest).unwrap();
            assert!(removed == 1 && !rest.contains("ann") && rest.contains("cat"), "{text:?}");
        }
    }

    #[test]
    fn a_hash_of_another_program_is_named() {
        let crypt = format!("$6$salt${}", "a".repeat(86));
        for (hash, kind) in [
            ("PBKDF2$sha512$100000$c2FsdA==$eA==", "go-auth"),
            ("$2b$10$abc", "bcrypt"),
            (crypt.as_str(), "crypt(3)"),
            ("$apr1$a$b", "htpasswd"),
            ("$7$101$c2FsdA==$eA==", "cut short"),
            ("secret", "clear text"),
        ] {
            let error = Passwords::parse(&format!("ann:{hash}\n")).unwrap_err();
            assert!(error.what.contains(kind), "{hash}: {error}");
        }
    }

    #[test]
    fn what_makes_no_sense_is_named_with_its_line_and_never_shown() {
        for text in [
            "ann:$7$101$c2FsdA==$eA==\n",
            "ann:plain",
            "ann",
            ":$6$a$b",
            "ann:$argon2id$v=19$m=1,t=1$x",
            "ann:$7$0$c2FsdA==$c2FsdA==",
        ] {
            let error = Passwords::parse(&format!("\n{text}")).unwrap_err();
            assert_eq!(error.line, 2, "{text}");
            assert!(!error.to_string().contains("plain"), "{error}");
        }
    }

    proptest! {
        #[test]
        fn no_text_makes_it_panic(text in "([a-c]{0,2}:?(\\$[0-9a-zA-Z=+/,.:-]{0,12}){0,6}\n?){0,6}", kind in "(\\$6|\\$7\\$[0-9]{1,5}|\\$argon2id\\$v=19\\$m=[0-9]{1,3},t=[0-9],p=[0-9]|SCRAM-SHA-256\\$[0-9]{1,5}:)", rest in "[A-Za-z0-9+/=$:]{0,60}") {
            let _ = Passwords::parse(&text);
            let _ = Passwords::parse(&format!("a:{kind}${rest}"));
        }
    }
}
