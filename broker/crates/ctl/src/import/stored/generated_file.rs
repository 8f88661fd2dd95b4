//! The file of `--generate`. A password is on disk before its user is sent, and a repeated import sends the same one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use mqtt_admin_api::stored_users::UserSettings;
use mqtt_auth::generated;

use super::{FILE_BYTES_MAX, name};
use crate::users::read_input;
use mqtt_import::user_file::{PASSWORDS_HEADER, lacks_login, password_rows, read_password_rows};

pub(super) struct GeneratedFile<'p> {
    path: &'p Path,
    /// Names and passwords, in the order of the imported files.
    rows: Vec<[String; 2]>,
    /// So many are of earlier imports, and may be in use.
    earlier: usize,
}

impl GeneratedFile<'_> {
    /// Gives a password to each user that needs one.
    pub(super) fn fill<'p>(path: &'p Path, users: &mut [(usize, UserSettings)]) -> Result<GeneratedFile<'p>> {
        let mut rows = read(path).with_context(|| format!("--generate {}", path.display()))?;
        let (known, mut new) =
            (BTreeMap::from_iter(rows.iter().map(|[name, password]| (name.as_str(), password))), Vec::new());
        for (_, user) in users.iter_mut().filter(|(_, user)| lacks_login(user)) {
            let password = match known.get(name(user)) {
                Some(password) => *password,
                None => &new.push_mut([name(user).to_owned(), generated::password()?])[1],
            };
            user.password_hash = Some(generated::hash(password));
        }
        let earlier = rows.len();
        rows.append(&mut new);
        let file = GeneratedFile { path, rows, earlier };
        file.save().map(|()| file)
    }

    /// Removes the new passwords of users that did not get them.
    pub(super) fn forget(mut self, unused: &BTreeSet<&str>) -> Result<()> {
        match self.rows.extract_if(self.earlier.., |[name, _]| unused.contains(name.as_str())).count() {
            0 => Ok(()),
            _ => self.save(),
        }
    }

    fn save(&self) -> Result<()> {
        let text = format!("{}\n{}", PASSWORDS_HEADER.join(","), password_rows(&self.rows));
        let partial = self.path.with_added_extension(format!("partial-{}", std::process::id()));
        let file = File::options().write(true).create_new(true).mode(0o600).open(&partial);
        let written = file.and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&partial, self.path)?;
            File::open(self.path.with_file_name("."))?.sync_all()
        });
        written
            .inspect_err(|_| drop(fs::remove_file(&partial)))
            .with_context(|| format!("cannot write {}", self.path.display()))
    }
}

fn read(path: &Path) -> Result<Vec<[String; 2]>> {
    let found = fs::symlink_metadata(path).ok();
    ensure!(
        path != "-" && found.as_ref().is_none_or(fs::Metadata::is_file),
        "name a regular file, which a repeated import can read"
    );
    let text = if found.is_some() { read_input(path, FILE_BYTES_MAX)? } else { String::new() };
    read_password_rows(&text)
}
