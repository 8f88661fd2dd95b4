//! Everything names the same version, and what `e2e/release` builds works outside of the checkout.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Result;
use mqtt_e2e::command::Program;
use mqtt_e2e::installation::root;
use mqtt_e2e::wait::{self, Seen};
use mqtt_test_support::broker::free_address;
use mqtt_test_support::process::KilledOnDrop;
use mqtt_test_support::releases::Release;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const BUILD_DEADLINE: Duration = Duration::from_secs(45 * 60);
const START_DEADLINE: Duration = Duration::from_secs(30);

async fn file_of(archive: &Path, name: &str) -> Result<String> {
    Program::new("tar").args(["--extract", "--to-stdout", "--file"]).args([archive]).args([name]).output().await
}

#[test]
fn chart_images_and_manual_have_the_version_of_the_workspace() -> Result<()> {
    let tags = ["$REGISTRY/mqtt-broker:", "$REGISTRY/mqtt-operator:", "image.tag=", "brokerImage.tag="];
    for (file, marks) in [
        ("Dockerfile.broker", &["image.version=\"", "REGISTRY/mqtt-broker:"][..]),
        ("Dockerfile.operator", &["image.version=\""]),
        ("charts/mqtt-operator/Chart.yaml", &["\nversion: ", "\nappVersion: "]),
        ("charts/mqtt-operator.yaml", &["app.kubernetes.io/version: "]),
        ("charts/mqtt-operator/README.md", &tags),
        ("docs/src/install.md", &tags),
        ("docs/src/production.md", &["  version: "]),
        ("docs/src/operating/platforms.md", &["  version: "]),
    ] {
        let text = std::fs::read_to_string(root().join(file))?;
        for mark in marks {
            let values = text.split(mark).skip(1).filter_map(|rest| rest.split([' ', '"', '\n']).next());
            let mut versions: Vec<&str> = values.filter(|value| value.starts_with(char::is_numeric)).collect();
            versions.dedup();
            assert_eq!(versions, [VERSION], "after {mark:?} in {file}");
        }
    }
    Ok(())
}

#[test]
fn manual_and_changelog_have_each_release() -> Result<()> {
    let page = std::fs::read_to_string(root().join("docs/src/versions.md"))?;
    let changelog = std::fs::read_to_string(root().join("CHANGELOG.md"))?;
    let mut numbers = vec![VERSION];
    for release in Release::all().filter(|release| release.is_numbered()) {
        let row = format!("| {} | `{}` |", release.name, release.commit);
        assert!(page.contains(&row), "versions.md lacks the row {row}");
        numbers.insert(1, release.name);
    }
    assert!(page.contains(&format!("\n| {VERSION} |")), "versions.md lacks a row for {VERSION}");
    assert_eq!(changelog.lines().filter_map(|line| line.strip_prefix("## ")).collect::<Vec<_>>(), numbers);
    Ok(())
}

#[test]
fn each_release_after_the_first_has_an_upgrade_page_that_manual_and_changelog_link_to() -> Result<()> {
    let versions = std::fs::read_to_string(root().join("docs/src/versions.md"))?;
    let changelog = std::fs::read_to_string(root().join("CHANGELOG.md"))?;
    let earlier = Release::upgradable().filter(|release| release.is_numbered()).map(|release| release.name);
    for heading in earlier.chain([VERSION]) {
        let page = format!("upgrading/{}.md", heading.split('.').take(2).collect::<Vec<_>>().join("."));
        assert!(root().join("docs/src").join(&page).exists(), "docs/src/{page} is missing");
        assert!(versions.contains(&format!("]({page})")), "versions.md has no link to {page}");
        let section = changelog.split("\n## ").find(|section| section.lines().next() == Some(heading));
        let is_linked = section.is_some_and(|section| section.contains(&format!("](docs/src/{page})")));
        assert!(is_linked, "the section {heading} of CHANGELOG.md has no link to {page}");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "e2e/soak release"]
async fn the_archive_serves_a_message_and_chart_and_images_have_the_version() -> Result<()> {
    let (dist, prefix) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let (dist, prefix) = (dist.path(), prefix.path());
    Program::new(root().join("e2e/release")).args([dist]).deadline(BUILD_DEADLINE).output().await?;
    let checked = Program::new("env").args(["-C"]).args([dist]).args(["sha256sum", "--check", "SHA256SUMS"]);
    assert_eq!(checked.output().await?.lines().count(), 4);

    let chart = file_of(&dist.join(format!("mqtt-operator-{VERSION}.tgz")), "mqtt-operator/Chart.yaml").await?;
    assert!(chart.contains(&format!("appVersion: {VERSION}\n")), "{chart}");
    for name in ["mqtt-broker", "mqtt-operator"] {
        let manifest = file_of(&dist.join(format!("{name}-{VERSION}-image.tar")), "manifest.json").await?;
        assert!(manifest.contains(&format!("\"localhost/{name}:{VERSION}\"")), "{manifest}");
    }

    let archive = dist.join(format!("mqtt-broker-{VERSION}-linux-{}.tar.gz", std::env::consts::ARCH));
    let unpack = Program::new("tar").args(["--extract", "--strip-components=1", "--file"]).args([&archive]);
    unpack.args(["--directory"]).args([prefix]).output().await?;
    assert!(Program::new(prefix.join("bin/mqtt-operator")).args(["--version"]).output().await?.contains(VERSION));
    let address = free_address();
    let mut broker = Command::new(prefix.join("bin/mqtt-broker"));
    broker.args(["--listen", &format!("mqtt://{address}"), "--data-dir", "data"]).current_dir(prefix);
    let _broker = KilledOnDrop(broker.env_clear().stdin(Stdio::null()).spawn()?);
    let port = address.port().to_string();
    let client = |name: &str| Program::new(name).args(["-h", "127.0.0.1", "-p", &port, "-q", "1", "-t", "installed"]);
    wait::until("the installed broker takes a message", START_DEADLINE, async || {
        client("mosquitto_pub").args(["-r", "-m", "from the archive"]).output().await.map(Seen::Yes)
    })
    .await?;
    assert_eq!(client("mosquitto_sub").args(["-C", "1"]).output().await?, "from the archive\n");
    Ok(())
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn a_program_that_needs_a_newer_glibc_than_rhel_9_is_refused() -> Result<()> {
    let tools = tempfile::tempdir()?;
    std::os::unix::fs::symlink(root().join("e2e/tests/repository/readelf"), tools.path().join("readelf"))?;
    let path = format!("{}:{}", tools.path().display(), std::env::var("PATH")?);
    for (versions, is_accepted) in [("2.4 2.34 2.17", true), ("2.4 2.39 2.34", false), ("2.100", false), ("", false)] {
        let checked = Program::new(root().join("e2e/glibc")).args([versions]).env("PATH", &path).output().await;
        assert_eq!(checked.is_ok(), is_accepted, "{versions}: {checked:?}");
    }
    Ok(())
}
