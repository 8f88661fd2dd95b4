//! The releases before this one, from `e2e/releases/list`, and the version of this one.

use std::process::Command;

use mqtt_model::cluster_version::ClusterVersion;

/// The newest cluster version of this build.
pub const CLUSTER_VERSION: u8 = ClusterVersion::NEWEST.number();

const LIST: &str = include_str!("../../../../e2e/releases/list");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Release {
    /// Its number, or the commit of a build without one.
    pub name: &'static str,
    pub commit: &'static str,
    /// The version at which its new clusters start.
    pub cluster_version: u8,
}

impl Release {
    /// Oldest first.
    pub fn all() -> impl Iterator<Item = Release> {
        LIST.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(|line| {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let [name, commit, version] = fields[..] else { panic!("e2e/releases/list: {line:?} needs three fields") };
            Release { name, commit, cluster_version: version.parse().unwrap() }
        })
    }

    /// The releases whose data opens: all but the first.
    pub fn upgradable() -> impl Iterator<Item = Release> {
        Self::all().skip(1)
    }

    /// The upgradable releases before the last one. Their clusters are stopped for the upgrade.
    pub fn older() -> impl Iterator<Item = Release> {
        Self::upgradable().filter(|release| *release != Self::last())
    }

    pub fn last() -> Release {
        Self::all().last().unwrap()
    }

    /// Takes a number, a commit or `last`, as the scripts do.
    pub fn named(name: &str) -> Release {
        let found = Self::all().filter(|release| ["last", release.name, release.commit].contains(&name)).last();
        found.unwrap_or_else(|| panic!("e2e/releases/list has no release {name:?}"))
    }

    pub fn is_numbered(self) -> bool {
        self.name != self.commit
    }

    /// Queue segments came together with message queues, bans and backups.
    pub fn has_long_queues(self) -> bool {
        self.cluster_version >= 4
    }

    /// Whether all shards of a store share its space.
    pub fn has_space_rule(self) -> bool {
        self.cluster_version >= 5
    }

    /// Presence came together with pages and quotas.
    pub fn has_presence(self) -> bool {
        self.cluster_version >= 5
    }

    /// Read rules came together with remembered rejections and the terms of readers.
    pub fn has_read_rules(self) -> bool {
        self.cluster_version >= 6
    }

    /// Whether its backups have the read rules of sessions.
    pub fn has_restored_read_rules(self) -> bool {
        self.cluster_version >= 7
    }

    /// Stored users came together with client events.
    pub fn has_stored_users(self) -> bool {
        self.cluster_version >= 7
    }

    /// Suspended subscriptions came together with the default role.
    pub fn has_suspended_subscriptions(self) -> bool {
        self.cluster_version >= 8
    }

    /// Whether a full store makes publishers wait, and drops nothing.
    pub fn has_lossless_space(self) -> bool {
        self.cluster_version >= 9
    }

    /// Whether its backups have wills and open QoS 2 exchanges.
    pub fn has_whole_backups(self) -> bool {
        self.cluster_version >= 9
    }

    /// Receipts came together with default dead-letter queues, and with messages that are set aside.
    pub fn has_receipts(self) -> bool {
        self.cluster_version >= 9
    }
}

/// Checks that `--version` of a program that Cargo has built with the running test gives its name, this release and the commit.
#[track_caller]
pub fn check_version(program: &str, name: &str, commit_variable: Option<&str>) {
    let output = |command: &mut Command| {
        let output = command.output().ok().filter(|output| output.status.success())?;
        String::from_utf8(output.stdout).ok()
    };
    let printed = output(Command::new(program).arg("--version")).unwrap();
    let rest = printed.strip_prefix(&format!("{name} {} (", env!("CARGO_PKG_VERSION")));
    let commit = rest.and_then(|rest| rest.strip_suffix(")\n")).unwrap_or_else(|| panic!("{printed}"));
    assert_eq!(commit.len(), 7, "{printed}");
    let resolve = |name| output(Command::new("git").args(["rev-parse", "--verify", name]));
    let expected = match commit_variable.filter(|commit| !commit.is_empty()) {
        Some(given) => given.to_owned(),
        // HEAD may have moved since the build.
        None => resolve(commit).or_else(|| resolve("HEAD")).unwrap_or_else(|| "unknown".to_owned()),
    };
    assert!(expected.starts_with(commit), "{printed} does not name {expected}");
}
