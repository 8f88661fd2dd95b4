//! The programs of releases, built from this repository's history, and the data directories that they have left in `data`.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::TempDir;

/// The oldest release whose data this build opens.
pub(crate) const SECOND: &str = "0.2";
/// The release whose data this build only recognises and restores from an export.
pub(crate) const FIRST: &str = "0.1";

/// The broker of a release; `None`, with a notice, if this checkout has no history.
pub(crate) fn broker(release: &str) -> Option<PathBuf> {
    const NO_HISTORY: i32 = 3;
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../e2e/releases/build");
    let built = Command::new(script).args([release, "mqtt-broker"]).stderr(Stdio::inherit()).output().unwrap();
    if built.status.code() == Some(NO_HISTORY) {
        // Not by `eprintln`, whose output is hidden when a test passes.
        let test = std::thread::current().name().unwrap_or_default().to_owned();
        let notice = format!("SKIPPED: {test}, because release {release} cannot be built here\n");
        std::io::stderr().write_all(notice.as_bytes()).unwrap();
        return None;
    }
    assert!(built.status.success(), "e2e/releases/build {release} mqtt-broker: {}", built.status);
    Some(String::from_utf8(built.stdout).unwrap().trim_end().into())
}

/// The file with this ending that is kept of a release.
pub(crate) fn kept(release: &str, ending: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/upgrades/data/{release}.{ending}"))
}

/// A folder with the data directory of a release in it, as `data`.
pub(crate) fn unpack(release: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    tar(&["--extract", "--no-same-owner"], release, folder.path());
    folder
}

/// Keeps `data` of a folder for [`unpack`].
pub(crate) fn pack(release: &str, folder: &Path) {
    assert!(!kept(release, "tar.gz").exists(), "the data of a release is recorded once");
    tar(&["--create", "--owner=0", "--group=0", "--numeric-owner"], release, folder);
}

fn tar(arguments: &[&str], release: &str, folder: &Path) {
    let mut tar = Command::new("tar");
    tar.args(arguments)
        .args(["--gzip", "--file"])
        .arg(kept(release, "tar.gz"))
        .arg("--directory")
        .arg(folder)
        .arg("data");
    assert!(tar.status().unwrap().success(), "{tar:?}");
}
