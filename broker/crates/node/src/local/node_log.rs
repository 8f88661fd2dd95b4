//! The log of a local node. Every line goes into a file, and those that need attention also go to the terminal.

use std::fs::{self, File};
use std::io::{self, BufRead, Write as _};
use std::path::{Path, PathBuf};

use crate::limits::LOCAL_LOG_BYTES_MAX;

/// The levels that only the file gets. A line without a level, such as one of a panic, needs attention.
const ROUTINE_LEVELS: [&str; 3] = ["INFO", "DEBUG", "TRACE"];

/// The file `NAME.log`. When it is full, it replaces `NAME.log.old`.
pub(super) struct NodeLog {
    path: PathBuf,
    file: File,
}

impl NodeLog {
    /// Continues the log of an earlier run.
    pub(super) fn open(path: &Path) -> io::Result<NodeLog> {
        Ok(NodeLog { path: path.to_owned(), file: File::options().create(true).append(true).open(path)? })
    }

    /// Copies a node's output until it ends. `show` gets the lines that need attention, and those that the file has not taken.
    pub(super) fn copy(mut self, output: impl BufRead, mut show: impl FnMut(&str)) {
        let mut has_failed = false;
        for line in output.split(b'\n').map_while(Result::ok) {
            let line = String::from_utf8_lossy(&line);
            let written = self.append(&line);
            if let (Err(error), false) = (&written, has_failed) {
                show(&format!("cannot write {}, so the whole log is shown here: {error}", self.path.display()));
            }
            has_failed = written.is_err();
            if has_failed || !is_routine(&line) {
                show(&line);
            }
        }
    }

    fn append(&mut self, line: &str) -> io::Result<()> {
        let size = fs::metadata(&self.path).map(|file| file.len()).ok();
        if size >= Some(LOCAL_LOG_BYTES_MAX) {
            fs::rename(&self.path, self.path.with_added_extension("old"))?;
        }
        // Somebody may have deleted it.
        if size.is_none_or(|size| size >= LOCAL_LOG_BYTES_MAX) {
            *self = NodeLog::open(&self.path)?;
        }
        self.file.write_all(format!("{line}\n").as_bytes())
    }
}

/// In both formats of the log, the level follows the time.
fn is_routine(line: &str) -> bool {
    let level = match line.strip_prefix("{\"time\":") {
        Some(json) => json.split('"').nth(5),
        None => line.split_whitespace().nth(1),
    };
    level.is_some_and(|level| ROUTINE_LEVELS.contains(&level))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(path: &Path, output: &str) -> Vec<String> {
        let mut shown = Vec::new();
        NodeLog::open(path).unwrap().copy(output.as_bytes(), |line| shown.push(line.to_owned()));
        shown
    }

    #[test]
    fn the_file_gets_every_line_and_the_terminal_those_that_need_attention() {
        let routine = [
            "2027-01-10T10:00:00.000000Z  INFO node: a client said WARN",
            "2027-01-10T10:00:00.000000Z DEBUG node: details",
            r#"{"time":"2027-01-10T10:00:00.000000Z","level":"INFO","target":"node","message":"WARN"}"#,
        ];
        let urgent = [
            "2027-01-10T10:00:00.000000Z  WARN node: a client said INFO",
            "2027-01-10T10:00:00.000000Z ERROR node: the disk is full",
            r#"{"time":"2027-01-10T10:00:00.000000Z","level":"WARN","target":"node","message":"INFO"}"#,
            "thread 'main' panicked",
        ];
        let folder = tempfile::tempdir().unwrap();
        let (path, output) = (folder.path().join("node-0.log"), [&routine[..], &urgent[..]].concat().join("\n") + "\n");
        for run in 1..=2 {
            assert_eq!(shown(&path, &output), urgent);
            assert_eq!(fs::read_to_string(&path).unwrap(), output.repeat(run));
        }
    }

    #[test]
    fn a_full_file_replaces_the_old_one() {
        let folder = tempfile::tempdir().unwrap();
        let (path, old) = (folder.path().join("node-0.log"), folder.path().join("node-0.log.old"));
        fs::write(&old, "the oldest lines").unwrap();
        File::create(&path).unwrap().set_len(LOCAL_LOG_BYTES_MAX - 1).unwrap();
        shown(&path, "last\nfirst\n");
        assert!(fs::read(&old).unwrap().ends_with(b"\0last\n"));
        assert_eq!(fs::read_to_string(&path).unwrap(), "first\n");
    }

    #[test]
    fn a_deleted_file_is_made_again() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("node-0.log");
        let log = NodeLog::open(&path).unwrap();
        fs::remove_file(&path).unwrap();
        log.copy(&b"next\n"[..], |_| ());
        assert_eq!(fs::read_to_string(&path).unwrap(), "next\n");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_line_that_the_file_does_not_take_is_shown() {
        let line = "2027-01-10T10:00:00.000000Z  INFO node: routine";
        let shown = shown(Path::new("/dev/full"), &format!("{line}\n{line}"));
        assert!(shown[0].starts_with("cannot write /dev/full"), "{shown:?}");
        assert_eq!(shown[1..], [line; 2]);
    }
}
