//! `ctl backup list`: the backups in and below a folder, the newest first. They are known by their content, not by their names.

use std::cmp::Reverse;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_backup::{FileState, Keys, Probe};
use mqtt_runtime::note;
use mqtt_runtime::progress::size;
use mqtt_runtime::terminal::printable;
use serde::Serialize;
use serde_json::json;

use super::partial;
use super::place::Place;
use super::report::{Report, time};
use super::s3::Object;

const FILES_MAX: usize = 100_000;
/// So many files are read at the same time.
const READERS: usize = 4;
/// So much is kept of each text that comes from a file.
const TEXT_CHARACTERS_MAX: usize = 500;

/// A file or an object.
struct Entry {
    /// Below the folder.
    name: String,
    place: Place,
    bytes: u64,
    modified_ms: i64,
}

#[derive(Serialize)]
struct Row {
    name: String,
    /// As other commands take it.
    place: String,
    /// Of the cut; without a header, of the file.
    #[serde(skip)]
    time_ms: u64,
    time: String,
    cluster: Option<String>,
    release: Option<String>,
    bytes: u64,
    encrypted: bool,
    state: &'static str,
    problem: Option<String>,
}

pub(super) fn run(folder: &Path, keys: &Keys) -> Result<Report> {
    let name = folder.to_string_lossy();
    let entries = match name.split_once("://") {
        None => files(folder).with_context(|| format!("cannot list the folder {name}"))?,
        Some(("s3", address)) => objects(&Object::folder(address)?)?,
        Some((scheme, _)) => bail!("{scheme}:// is unknown; name a folder or s3://BUCKET/PREFIX"),
    };
    ensure!(entries.len() <= FILES_MAX, "{name} has more than {FILES_MAX} files; name a folder within it");
    let read = &|some: &[Entry]| some.iter().filter_map(|entry| row(entry, folder, keys)).collect::<Vec<_>>();
    let mut rows: Vec<Row> = std::thread::scope(|scope| {
        let shares = entries.chunks(entries.len() / READERS + 1);
        let readers: Vec<_> = shares.map(|share| scope.spawn(move || read(share))).collect();
        readers.into_iter().flat_map(|reader| reader.join().expect("reading a file does not panic")).collect()
    });
    rows.sort_by_cached_key(|row| Reverse((row.time_ms, row.name.clone())));
    let others = entries.len() - rows.len();
    let json = json!({ "backups": rows, "other_files": others });
    Ok(Report { json, text: describe(&name, &rows, others), is_beside_backup: false })
}

/// Links to folders are not followed.
fn files(root: &Path) -> Result<Vec<Entry>> {
    let (mut entries, mut folders) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(folder) = folders.pop() {
        let children = match fs::read_dir(root.join(&folder)) {
            Err(error) if !folder.as_os_str().is_empty() => {
                note!("{} is left out: {error}", folder.display());
                continue;
            }
            children => children?,
        };
        for child in children {
            let child = child?;
            let name = folder.join(child.file_name());
            if child.file_type()?.is_dir() && child.file_name() != "lost+found" {
                folders.push(name);
            } else if let Some(file) = fs::metadata(child.path()).ok().filter(|file| file.is_file()) {
                let modified_ms = file.mtime().saturating_mul(1000).saturating_add(file.mtime_nsec() / 1_000_000);
                let (name, place) = (name.display().to_string(), Place::File(child.path()));
                entries.push(Entry { name, place, bytes: file.len(), modified_ms });
            }
            if entries.len() > FILES_MAX {
                return Ok(entries);
            }
        }
    }
    Ok(entries)
}

fn objects(folder: &Object) -> Result<Vec<Entry>> {
    let listed = folder.list(FILES_MAX + 1).with_context(|| format!("cannot list {folder}"))?;
    let entries = listed.into_iter().map(|listed| {
        let (name, object) = folder.child(listed.location);
        Entry {
            name,
            place: Place::S3(object),
            bytes: listed.size,
            modified_ms: listed.last_modified.timestamp_millis(),
        }
    });
    Ok(entries.collect())
}

/// `None` for what is no backup.
fn row(entry: &Entry, folder: &Path, keys: &Keys) -> Option<Row> {
    if entry.bytes == 0 || partial::is_partial(entry.name.as_ref()) {
        return None;
    }
    let (state, problem, encrypted, header) = match entry.place.probe(keys).transpose()? {
        Ok(Probe { state, is_encrypted, header }) => match state {
            FileState::Complete => ("complete", None, is_encrypted, header),
            FileState::Locked(why) => ("locked", Some(why), is_encrypted, header),
            FileState::Damaged(why) => ("damaged", Some(why), is_encrypted, header),
            FileState::Foreign => return None,
        },
        Err(error) => ("unreadable", Some(format!("{error:#}")), false, None),
    };
    let time_ms = header.as_ref().map_or(entry.modified_ms.max(0) as u64, |header| header.time_ms);
    let (cluster, release) = header.map(|header| (header.cluster, header.release)).unzip();
    let short = |text: String| text.chars().take(TEXT_CHARACTERS_MAX).collect::<String>();
    Some(Row {
        name: entry.name.clone(),
        place: folder.join(&entry.name).display().to_string(),
        time_ms,
        time: time(time_ms),
        cluster: cluster.flatten().map(short),
        release: release.map(short),
        bytes: entry.bytes,
        encrypted,
        state,
        problem: problem.map(short),
    })
}

fn describe(folder: &str, rows: &[Row], others: usize) -> String {
    let mut text = match rows {
        [] => format!("there is no backup in {}\n", printable(folder)),
        _ => table!(rows, |row| [
            ("NAME", row.name),
            ("TAKEN", row.time),
            ("CLUSTER", row.cluster),
            ("RELEASE", row.release),
            ("SIZE", size(row.bytes)),
            ("ENCRYPTED", row.encrypted),
            ("STATE", row.state),
        ]),
    };
    for row in rows.iter().filter(|row| row.state != "locked") {
        text.extend(row.problem.iter().map(|problem| format!("{}: {}\n", printable(&row.name), printable(problem))));
    }
    if rows.iter().any(|row| row.state == "locked") {
        text += "locked: the key is missing or wrong, and the time is that of the file; give the key with --identity FILE\n";
    }
    if others > 0 {
        text += &format!("other files, which are not backups: {others}\n");
    }
    text
}
