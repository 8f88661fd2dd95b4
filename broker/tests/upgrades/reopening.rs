//! What a release has stored opens in this build.

use std::net::SocketAddr;

use mqtt_test_support::broker::{Broker, program};
use mqtt_test_support::client::Client;
use mqtt_test_support::releases::Release;
use mqtt_test_support::servers::{Postgres, Redis, Server};
use mqtt_test_support::wire::V5;

use crate::upgrades::nodes::{Alone, FILES};
use crate::upgrades::{
    client_events, default_dead_letters, logs, long_queues, presence_and_pages, read_rules, receipts,
    rejections_and_terms, releases, state, stored_users, suspensions,
};

#[test]
#[ignore = "e2e/test upgrade"]
fn the_previous_release_is_killed_and_its_files_open() {
    is_killed_and_reopened(Release::last(), FILES);
}

#[test]
#[ignore = "e2e/soak upgrades"]
fn the_previous_release_is_killed_and_its_postgres_opens() {
    let server = Postgres::start();
    is_killed_and_reopened(Release::last(), &format!("storage: {{ url: \"{}\" }}", server.own_url()));
}

#[test]
#[ignore = "e2e/soak upgrades"]
fn the_previous_release_is_killed_and_its_redis_opens() {
    let server = Redis::start();
    is_killed_and_reopened(Release::last(), &format!("storage: {{ url: \"{}\" }}", Redis::url(server.address())));
}

#[test]
#[ignore = "e2e/soak upgrades"]
fn older_releases_are_killed_and_their_stores_open() {
    for release in Release::older() {
        is_killed_and_reopened(release, FILES);
        let (postgres, redis) = (Postgres::start(), Redis::start());
        for url in [postgres.own_url(), Redis::url(redis.address())] {
            is_killed_and_reopened(release, &format!("storage: {{ url: \"{url}\" }}"));
        }
    }
}

/// Nothing is finalized, so the data also goes to the last release once.
fn is_killed_and_reopened(release: Release, place: &str) {
    let Some((previous, last)) = releases::broker(release.name).zip(releases::broker(Release::last().name)) else {
        return;
    };
    let alone = Alone::new(&format!("{place}\n{}", settings(release)));
    let mut broker = alone.start(&previous, tempfile::tempdir().unwrap());
    state::store(&broker, alone.address);
    if release.has_long_queues() {
        long_queues::store(&broker, alone.address);
    }
    let _online = store_named(release, &broker, alone.address, "log");
    for program in [program(), last, program()] {
        broker = alone.start(&program, broker.kill());
    }
    state::check(alone.address);
    if release.has_long_queues() {
        long_queues::check(&broker, alone.address);
    }
    check_named(release, &broker, alone.address, "log", Origin::Store);
}

#[test]
#[ignore = "e2e/soak upgrades"]
fn a_running_broker_keeps_its_node_in_a_database_from_one_of_the_other_release() {
    keeps_its_node(Release::last());
}

/// Release 0.2 sends no heartbeats, and looks for none.
#[test]
#[ignore = "e2e/soak upgrades"]
fn a_running_broker_keeps_its_node_in_a_database_beside_older_releases() {
    Release::older().for_each(keeps_its_node);
}

fn keeps_its_node(release: Release) {
    let Some(previous) = releases::broker(release.name) else { return };
    let (postgres, redis) = (Postgres::start(), Redis::start());
    for url in [postgres.own_url(), Redis::url(redis.address())] {
        let place = format!("storage: {{ url: \"{url}\" }}");
        for (first, second) in [(&previous, &program()), (&program(), &previous)] {
            let _running = Alone::new(&place).start(first, tempfile::tempdir().unwrap());
            let second = Alone::new(&place).spawn(second, tempfile::tempdir().unwrap());
            let log = || std::fs::read_to_string(second.path("log")).unwrap();
            second.until("it is refused", || log().contains("node node is in use by another process"));
        }
    }
}

#[test]
fn the_kept_data_directory_of_each_release_opens() {
    for release in Release::upgradable() {
        let alone = Alone::new(&format!("{FILES}\n{}", settings(release)));
        let broker = alone.start(&program(), releases::unpack(release.name));
        state::check(alone.address);
        if release.has_long_queues() {
            long_queues::check(&broker, alone.address);
        }
        for name in ["snapshot", "log"] {
            check_named(release, &broker, alone.address, name, Origin::Store);
        }
    }
}

#[test]
fn the_kept_backup_of_each_release_is_restored() {
    for release in Release::upgradable().filter(|release| release.has_long_queues()) {
        let (settings, backup) = (settings(release), releases::kept(release.name, "zst"));
        let alone = Alone::new(&format!("{FILES}\n{settings}\nrestore_from: {}", backup.display()));
        let broker = alone.start(&program(), tempfile::tempdir().unwrap());
        if release.has_whole_backups() {
            state::check(alone.address);
        } else {
            let mut sender = state::connect(alone.address, &state::session(V5, "sender"), true);
            state::check_messages(alone.address, &mut sender);
        }
        long_queues::check(&broker, alone.address);
        for name in ["snapshot", "log"] {
            check_named(release, &broker, alone.address, name, Origin::Backup);
        }
    }
}

/// If this fails, a rule or a constant of a state machine has changed, and the replicas of a mixed cluster would differ.
#[test]
fn the_log_of_each_release_gives_the_recorded_state() {
    for release in Release::upgradable() {
        let record = std::fs::read_to_string(releases::kept(release.name, "txt")).unwrap();
        assert_eq!(hashes_of_kept_states(release), record, "the log of {}", release.name);
    }
}

/// Stores under a name what releases from 0.4 on have added. The result is a client that is online.
pub(crate) fn store_named(release: Release, broker: &Broker, address: SocketAddr, name: &str) -> Option<Client> {
    if release.has_read_rules() {
        read_rules::store(broker, address, name);
        rejections_and_terms::store(broker, address, name);
    }
    if release.has_stored_users() {
        stored_users::store(broker, address, name);
        client_events::store(address, name);
    }
    if release.has_suspended_subscriptions() {
        suspensions::store(broker, address, name);
    }
    if release.has_receipts() {
        suspensions::store_set_aside(broker, address, name);
        receipts::store(broker, address, name);
        default_dead_letters::store(broker, address, name);
    }
    release.has_presence().then(|| presence_and_pages::store(broker, address, name))
}

/// Where a broker has its state from.
pub(crate) enum Origin {
    Store,
    Backup,
}

/// Takes what [`store_named`] has stored.
pub(crate) fn check_named(release: Release, broker: &Broker, address: SocketAddr, name: &str, origin: Origin) {
    let reason = match origin {
        Origin::Store => "node_lost",
        Origin::Backup => "restored",
    };
    if release.has_presence() {
        presence_and_pages::check(broker, address, name, reason);
    }
    if release.has_read_rules() {
        match origin {
            Origin::Backup if !release.has_restored_read_rules() => {
                read_rules::check_without_rules(broker, address, name)
            }
            _ => read_rules::check(broker, address, name),
        }
        match origin {
            Origin::Store => rejections_and_terms::check(broker, address, name),
            Origin::Backup => rejections_and_terms::check_restored(broker, address, name),
        }
    }
    if release.has_stored_users() {
        stored_users::check(broker, address, name);
        client_events::check(address, name, reason);
    }
    if release.has_suspended_subscriptions() {
        suspensions::check(broker, address, name);
    }
    if release.has_receipts() {
        suspensions::check_set_aside(broker, address, name);
        receipts::check(broker, address, name);
        default_dead_letters::check(broker, address, name);
    }
}

/// The lines of the configuration that the stored state of a release needs.
pub(crate) fn settings(release: Release) -> String {
    [presence_and_pages::settings(release), read_rules::settings(release)].join("\n")
}

pub(crate) fn hashes_of_kept_states(release: Release) -> String {
    logs::hashes_of_states(&releases::unpack(release.name).path().join("data"))
}
