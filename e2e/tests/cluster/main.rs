//! The tests that need a cluster. They run one after another, and each can run alone: [`fixture`] sets up what it starts with.
//! After a failure, the next test gets a new cluster. Those that are [`On::Shared`] run side by side with `--test-threads`.
//!
//! All are ignored by default, and are selected and run with libtest's arguments. `MQTT_E2E=1` runs them without `--ignored`, and
//! `MQTT_E2E_ONLY=WORD,WORD` selects those whose names contain one of the words. With `MQTT_E2E_ON=kind`, or `kubeconfig` and
//! `MQTT_E2E_REGISTRY`, another cluster is used, for the tests that break no node. `MQTT_E2E_PROGRAMS` is a folder with the
//! broker and the operator for the images; without it, the release build is compiled.

mod access;
mod back_end;
mod backups;
mod bridges;
mod bulk;
mod changes;
mod database;
mod devices;
mod fixture;
mod fleet;
mod foundation;
mod install;
mod ipv6;
mod issuer;
mod last_manual;
mod listeners;
mod mistakes;
mod neighbours;
mod plugin;
mod postgres;
mod production;
mod prune;
mod queues;
mod random;
mod reading;
mod rest;
mod restore;
mod reverts;
mod rollbacks;
mod rules;
mod runner;
mod safe_defaults;
mod scope;
mod side;
mod site;
mod sources;
mod stop;
mod storage_class;
mod stored_users;
mod story;
mod suspensions;
mod teams;
mod upgrade;
mod users;
mod volume;
mod workers;

use std::pin::Pin;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;

use On::{Any, Empty, Local, Operator, Shared};
use fixture::Fixture;
use site::Site;

/// How long messages may take to arrive, or a broker to recover.
const TRAFFIC_DEADLINE: Duration = Duration::from_secs(60);

const WALK: &str = "e2e/test kubernetes";
const CLUSTER: &str = "e2e/soak cluster";
const USERS: &str = "e2e/soak users";
const OPERATIONS: &str = "e2e/soak operations";
const MISTAKES: &str = "e2e/soak mistakes";
const PLATFORMS: &str = "e2e/soak platforms";
const KEDA: &str = "e2e/soak keda";
const ROLL: &str = "e2e/soak roll";

/// The test that judges the operator's requests during the tests before it.
const RIGHTS: &str = "no_right_is_unused_or_missing_and_the_chart_is_uninstalled";

type Body = for<'a> fn(&'a Fixture) -> Pin<Box<dyn Future<Output = Result<()>> + 'a>>;

/// A test: its name, the command that runs it, and its deadline in seconds, which does not include the setup.
#[derive(Clone, Copy)]
struct Test(&'static str, &'static str, u64, On, Body);

/// Which clusters a test can run on.
#[derive(Clone, Copy, PartialEq)]
enum On {
    Any,
    /// Any on which nothing is installed: the test installs the operator and the example itself.
    Empty,
    /// Only on the local cluster: the test breaks nodes, or reads files of the cluster on this machine.
    Local,
    /// The local cluster with the operator: the test brings its own brokers, and does not need the example.
    Operator,
    /// The same, and the test stays within a [`Site`], so that others can run beside it.
    Shared,
}

/// In the order in which they run.
static TESTS: &[Test] = &[
    Test("the_demo_balances", WALK, 900, Empty, |on| Box::pin(story::the_demo_balances(&on.cluster))),
    Test("kubectl_tells_the_truth_about_the_example", CLUSTER, 480, Any, |on| {
        Box::pin(reading::kubectl_tells_the_truth(&on.cluster))
    }),
    Test("the_operator_at_rest_writes_nothing_for_two_minutes", CLUSTER, 420, Local, |on| {
        Box::pin(rest::the_operator_at_rest_writes_nothing(&on.cluster))
    }),
    Test("helm_lints_the_chart_and_the_plain_manifests_are_not_stale", WALK, 60, Any, |on| {
        Box::pin(install::the_chart_is_well(&on.cluster))
    }),
    Test("dashboard_and_alerts_name_metrics_that_exist", CLUSTER, 60, Any, |on| {
        Box::pin(install::dashboard_and_alerts_name_metrics_that_exist(&on.cluster))
    }),
    Test("the_api_server_keeps_each_rule_and_their_namespace_goes", CLUSTER, 480, Any, |on| {
        Box::pin(rules::the_api_server_keeps_each_rule(&on.cluster))
    }),
    Test("what_is_wrong_is_said_in_words_and_mends", CLUSTER, 300, Any, |on| {
        Box::pin(changes::what_is_wrong_is_said_in_words(&on.cluster))
    }),
    Test("a_quota_is_named_and_stops_no_broker_that_runs", CLUSTER, 300, Any, |on| {
        Box::pin(neighbours::a_quota_is_named_and_stops_no_broker_that_runs(&on.cluster))
    }),
    Test("what_another_operator_looks_after_is_left_alone", CLUSTER, 240, Any, |on| {
        Box::pin(neighbours::what_another_operator_looks_after_is_left_alone(&on.cluster))
    }),
    Test("a_resource_that_cannot_be_read_stops_no_other", CLUSTER, 180, Any, |on| {
        Box::pin(neighbours::a_resource_that_cannot_be_read_stops_no_other(&on.cluster))
    }),
    Test(
        "clients_come_in_by_every_door_and_nothing_that_can_be_reloaded_restarts_a_broker",
        CLUSTER,
        420,
        Local,
        |on| Box::pin(access::clients_come_in_by_every_door(&on.cluster)),
    ),
    Test("listeners_come_and_go_with_their_services", CLUSTER, 300, Any, |on| {
        Box::pin(access::listeners_come_and_go_with_their_services(&on.cluster))
    }),
    Test("listeners_are_renamed_and_inserted_under_load_and_labels_restart_nobody", CLUSTER, 600, Any, |on| {
        Box::pin(listeners::the_network_follows_the_pods(&on.cluster))
    }),
    Test("a_listener_gets_its_certificate_from_an_issuer", CLUSTER, 300, Any, |on| {
        Box::pin(issuer::a_listener_gets_its_certificate_from_an_issuer(&on.cluster))
    }),
    Test("a_user_comes_and_goes_while_the_brokers_run", CLUSTER, 600, Any, |on| {
        Box::pin(users::a_user_comes_and_goes_while_the_brokers_run(&on.cluster))
    }),
    Test("a_reverted_typo_in_a_right_loses_nothing", CLUSTER, 600, Any, |on| {
        Box::pin(suspensions::a_reverted_typo_in_a_right_loses_nothing(&on.cluster))
    }),
    Test("a_service_account_logs_in_with_its_token", CLUSTER, 180, Any, |on| {
        Box::pin(users::a_service_account_logs_in_with_its_token(&on.cluster))
    }),
    Test("a_device_is_enrolled_restored_and_revoked", CLUSTER, 600, Local, |on| {
        Box::pin(stored_users::a_device_is_enrolled_restored_and_revoked(&on.cluster))
    }),
    Test("devices_work_beside_a_user_whose_password_is_rotated", CLUSTER, 600, Any, |on| {
        Box::pin(devices::devices_work_beside_a_user_whose_password_is_rotated(&on.cluster))
    }),
    Test("tokens_and_rules_decide_and_a_new_key_restarts_nobody", CLUSTER, 600, Any, |on| {
        Box::pin(sources::tokens_and_rules_decide_and_a_new_key_restarts_nobody(&on.cluster))
    }),
    Test("one_more_of_many_users_can_connect_soon", CLUSTER, 3600, Local, |on| {
        Box::pin(users::one_more_of_many_users_can_connect_soon(&on.cluster))
    }),
    Test("a_team_neither_takes_the_jobs_of_another_nor_makes_its_publishes_fail", USERS, 480, Any, |on| {
        Box::pin(teams::a_team_neither_takes_jobs_nor_makes_publishes_fail(&on.cluster))
    }),
    Test("jobs_wait_for_workers_that_follow_the_backlog", CLUSTER, 600, Local, |on| {
        Box::pin(queues::jobs_wait_for_workers_that_follow_the_backlog(&on.cluster))
    }),
    Test("the_manual_leads_from_a_bridge_to_rows_in_a_table", WALK, 420, Local, |on| {
        Box::pin(bridges::the_manual_leads_to_rows_in_a_table(&on.cluster))
    }),
    Test("the_manual_leads_through_three_losses", CLUSTER, 720, Local, |on| {
        Box::pin(backups::the_manual_leads_through_three_losses(&on.cluster))
    }),
    Test("clients_and_brokers_find_their_way_by_ipv6_alone", CLUSTER, 600, Local, |on| {
        Box::pin(ipv6::clients_and_brokers_find_their_way_by_ipv6_alone(&on.cluster))
    }),
    Test("brokers_without_volumes_lose_nothing_when_all_pods_are_killed", CLUSTER, 300, Local, |on| {
        Box::pin(database::brokers_without_volumes_lose_nothing(&on.cluster))
    }),
    Test("brokers_move_from_volumes_to_a_database_and_lose_nothing", CLUSTER, 480, Local, |on| {
        Box::pin(database::brokers_move_from_volumes_to_a_database(&on.cluster))
    }),
    Test("brokers_scale_out_while_they_move_to_volumes_and_lose_nothing", CLUSTER, 480, Local, |on| {
        Box::pin(database::brokers_scale_out_while_they_move_to_volumes(&on.cluster))
    }),
    Test("a_full_volume_refuses_and_goes_on_when_there_is_room", CLUSTER, 240, Local, |on| {
        Box::pin(volume::a_full_volume_refuses_and_goes_on(&on.cluster))
    }),
    Test("one_broker_becomes_three_five_three_and_one_again_and_goes_with_its_volumes", CLUSTER, 360, Any, |on| {
        Box::pin(changes::one_becomes_five_and_one_again(&on.cluster))
    }),
    Test("a_deleted_stateful_set_takes_no_volume_with_it", CLUSTER, 360, Any, |on| {
        Box::pin(foundation::a_deleted_stateful_set_takes_no_volume_with_it(&on.cluster))
    }),
    Test("a_member_that_left_comes_back_without_its_old_volume", CLUSTER, 600, Any, |on| {
        Box::pin(foundation::a_member_that_left_comes_back_without_its_old_volume(&on.cluster))
    }),
    Test("peer_certificates_are_renewed_without_a_restart", CLUSTER, 480, Any, |on| {
        Box::pin(foundation::peer_certificates_are_renewed_without_a_restart(&on.cluster))
    }),
    Test("a_broker_has_only_its_own_key_and_restarts_for_a_new_one", CLUSTER, 480, Local, |on| {
        Box::pin(foundation::a_broker_has_only_its_own_key_and_restarts_for_a_new_one(&on.cluster))
    }),
    Test("a_cluster_made_again_finds_its_volumes_however_late_they_come", CLUSTER, 900, Any, |on| {
        Box::pin(foundation::a_cluster_made_again_finds_its_volumes_however_late_they_come(&on.cluster))
    }),
    Test("a_bad_image_stops_the_roll_and_a_good_one_mends_it", CLUSTER, 300, Local, |on| {
        Box::pin(changes::a_bad_image_stops_the_roll(&on.cluster))
    }),
    Test("a_stopped_roll_outlasts_a_network_fault_and_its_revert_is_complete", CLUSTER, 480, Local, |on| {
        Box::pin(reverts::a_stopped_roll_outlasts_a_network_fault(&on.cluster))
    }),
    Test("new_pods_that_let_nobody_in_are_rolled_back", CLUSTER, 600, Local, |on| {
        Box::pin(rollbacks::new_pods_that_let_nobody_in_are_rolled_back(&on.cluster))
    }),
    Test("a_rolled_back_cluster_survives_the_loss_of_a_further_pod", CLUSTER, 480, Local, |on| {
        Box::pin(rollbacks::a_rolled_back_cluster_survives_the_loss_of_a_further_pod(&on.cluster))
    }),
    Test("a_mistaken_storage_is_reverted_and_an_invalid_spec_holds_up_no_revocation", CLUSTER, 480, Local, |on| {
        Box::pin(rollbacks::a_mistaken_storage_is_reverted_and_an_invalid_spec_holds_up_no_revocation(&on.cluster))
    }),
    Test("a_pod_that_never_started_follows_every_field", CLUSTER, 360, Local, |on| {
        Box::pin(reverts::a_pod_that_never_started_follows_every_field(&on.cluster))
    }),
    Test("volumes_grow_and_drift_is_undone", CLUSTER, 120, Local, |on| {
        Box::pin(changes::volumes_grow_and_drift_is_undone(&on.cluster))
    }),
    Test("volumes_move_to_another_class_and_lose_nothing", CLUSTER, 900, Local, |on| {
        Box::pin(storage_class::volumes_move_to_another_class(&on.cluster))
    }),
    Test("production_survives_a_prune_and_a_lost_backup_does_not_count", CLUSTER, 900, Local, |on| {
        Box::pin(prune::production_survives_a_prune(&on.cluster))
    }),
    Test("a_paused_resource_is_left_alone_until_it_goes_on", CLUSTER, 180, Any, |on| {
        Box::pin(changes::a_paused_resource_is_left_alone(&on.cluster))
    }),
    Test("a_deleted_pod_under_load_loses_nothing_acknowledged", CLUSTER, 240, Any, |on| {
        Box::pin(story::a_deleted_pod_loses_nothing(&on.cluster))
    }),
    Test("a_killed_broker_under_load_loses_nothing_acknowledged", CLUSTER, 240, Local, |on| {
        Box::pin(story::a_killed_broker_loses_nothing(&on.cluster))
    }),
    Test("a_node_cut_off_for_thirty_seconds_under_load_loses_nothing_acknowledged", CLUSTER, 300, Local, |on| {
        Box::pin(story::a_node_cut_off_loses_nothing(&on.cluster))
    }),
    Test("a_drained_node_under_load_loses_nothing_acknowledged", CLUSTER, 300, Local, |on| {
        Box::pin(story::a_drained_node_loses_nothing(&on.cluster))
    }),
    Test("a_node_without_power_under_load_loses_nothing_acknowledged", CLUSTER, 300, Local, |on| {
        Box::pin(story::a_node_without_power_loses_nothing(&on.cluster))
    }),
    Test("random_operations_lose_nothing_and_the_status_is_never_untrue", OPERATIONS, 3600, Local, |on| {
        Box::pin(random::operations_lose_nothing(&on.cluster))
    }),
    Test("of_two_operators_one_takes_over_and_no_broker_restarts", CLUSTER, 240, Local, |on| {
        Box::pin(install::of_two_operators_one_takes_over(&on.cluster))
    }),
    Test("a_kind_that_is_removed_stops_nothing", CLUSTER, 240, Local, |on| {
        Box::pin(neighbours::a_kind_that_is_removed_stops_nothing(&on.cluster))
    }),
    Test("five_thousand_foreign_secrets_cost_the_operator_no_memory", CLUSTER, 240, Local, |on| {
        Box::pin(scope::foreign_secrets_cost_no_memory(&on.cluster))
    }),
    Test(RIGHTS, CLUSTER, 240, Local, |on| {
        Box::pin(install::no_right_is_unused_or_missing(&on.cluster, absent_from_audit(on)))
    }),
    Test("an_operator_looks_at_one_namespace_or_two_and_has_rights_nowhere_else", CLUSTER, 300, Local, |on| {
        Box::pin(scope::an_operator_looks_where_it_was_told(&on.cluster))
    }),
    // The longest come first, since they run side by side.
    Test("no_roll_takes_devices_that_cannot_log_in_again", MISTAKES, 720, Shared, |on| {
        Box::pin(Site::run(&on.cluster, "login-url", mistakes::no_roll_takes_devices_that_cannot_log_in_again))
    }),
    Test("no_rollback_goes_to_a_pruned_secret", MISTAKES, 720, Shared, |on| {
        Box::pin(Site::run(&on.cluster, "pruned-secret", mistakes::no_rollback_goes_to_a_pruned_secret))
    }),
    Test("an_outage_after_a_roll_rolls_nothing_back", MISTAKES, 720, Shared, |on| {
        Box::pin(Site::run(&on.cluster, "login-outage", mistakes::an_outage_after_a_roll_rolls_nothing_back))
    }),
    Test("no_roll_begins_during_an_outage_that_no_login_has_met", MISTAKES, 720, Shared, |on| {
        Box::pin(Site::run(
            &on.cluster,
            "quiet-outage",
            mistakes::no_roll_begins_during_an_outage_that_no_login_has_met,
        ))
    }),
    Test("ready_is_false_while_every_login_is_refused", MISTAKES, 720, Shared, |on| {
        Box::pin(Site::run(&on.cluster, "refused-logins", mistakes::ready_is_false_while_every_login_is_refused))
    }),
    Test("a_wrong_key_for_topics_is_rolled_back", MISTAKES, 720, Shared, |on| {
        Box::pin(Site::run(&on.cluster, "topic-key", mistakes::a_wrong_key_for_topics_is_rolled_back))
    }),
    Test("a_certificate_of_another_host_is_rolled_back", MISTAKES, 720, Shared, |on| {
        Box::pin(Site::run(&on.cluster, "other-host", mistakes::a_certificate_of_another_host_is_rolled_back))
    }),
    Test("no_rollback_is_claimed_for_a_wrong_database_url", MISTAKES, 720, Shared, |on| {
        Box::pin(Site::run(&on.cluster, "database-url", mistakes::no_rollback_is_claimed_for_a_wrong_database_url))
    }),
    Test("a_roll_whose_second_pod_is_refused_is_rolled_back", MISTAKES, 720, Shared, |on| {
        Box::pin(Site::run(&on.cluster, "second-pod", mistakes::a_roll_whose_second_pod_is_refused_is_rolled_back))
    }),
    Test("an_edit_that_is_applied_again_is_rolled_back", MISTAKES, 720, Shared, |on| {
        Box::pin(Site::run(&on.cluster, "applied-again", mistakes::an_edit_that_is_applied_again_is_rolled_back))
    }),
    Test("the_manual_leads_to_production", PLATFORMS, 900, Operator, |on| {
        Box::pin(production::the_page_leads_to_a_drill(&on.cluster))
    }),
    Test("the_admin_api_has_tls_also_while_its_authority_is_replaced", PLATFORMS, 600, Operator, |on| {
        Box::pin(safe_defaults::the_admin_api_has_tls(&on.cluster))
    }),
    Test("brokers_spread_as_far_as_the_nodes_allow_and_find_their_volumes_again", PLATFORMS, 900, Operator, |on| {
        Box::pin(safe_defaults::brokers_spread_as_far_as_the_nodes_allow(&on.cluster))
    }),
    Test("a_claim_does_not_grow_for_other_files", PLATFORMS, 480, Operator, |on| {
        Box::pin(safe_defaults::a_claim_does_not_grow_for_other_files(&on.cluster))
    }),
    Test("another_domain_and_namespace_lock_nobody_out", PLATFORMS, 900, Local, |on| {
        Box::pin(restore::another_domain_and_namespace_lock_nobody_out(&on.cluster))
    }),
    Test("a_drill_outlives_a_roll_a_drain_and_a_dead_node", PLATFORMS, 600, Local, |on| {
        Box::pin(plugin::a_drill_outlives_a_roll_a_drain_and_a_dead_node(&on.cluster))
    }),
    Test("a_stopped_cluster_resumes_whole", PLATFORMS, 600, Local, |on| {
        Box::pin(stop::a_stopped_cluster_resumes_whole(&on.cluster))
    }),
    Test("a_namespace_with_a_queue_ends", PLATFORMS, 420, Local, |on| {
        Box::pin(queues::a_namespace_with_a_queue_ends(&on.cluster))
    }),
    Test("keda_scales_workers_by_the_backlog", KEDA, 3600, Operator, |on| {
        Box::pin(queues::keda_scales_workers_by_the_backlog(&on.cluster))
    }),
    Test("the_previous_release_is_upgraded", ROLL, 1800, Operator, |on| {
        Box::pin(upgrade::the_previous_release_is_upgraded(&on.cluster))
    }),
    Test("the_last_manuals_production_and_its_bridges_are_upgraded", ROLL, 1800, Operator, |on| {
        Box::pin(last_manual::production_and_its_bridges_are_upgraded(&on.cluster))
    }),
    Test("the_last_manuals_stored_users_and_a_back_end_are_upgraded", ROLL, 1800, Operator, |on| {
        Box::pin(last_manual::stored_users_and_a_back_end_are_upgraded(&on.cluster))
    }),
    Test("an_older_release_is_stopped_and_migrated", ROLL, 1800, Operator, |on| {
        Box::pin(upgrade::an_older_release_is_stopped_and_migrated(&on.cluster))
    }),
];

fn main() -> ExitCode {
    runner::main()
}

/// Of the tests that together use every right of the operator, those that have not passed on this cluster.
fn absent_from_audit(fixture: &Fixture) -> Vec<&'static str> {
    let before = TESTS.iter().take_while(|Test(name, ..)| *name != RIGHTS);
    let needed = before.filter(|Test(_, command, ..)| [WALK, CLUSTER].contains(command));
    needed.map(|Test(name, ..)| *name).filter(|name| !fixture.passed.contains(name)).collect()
}

/// A bound on elapsed time that holds with `TIMED=1`. Otherwise the machine may be busy, and it becomes a generous deadline.
fn timed(bound: Duration) -> Duration {
    if is_set("TIMED") { bound } else { 4 * bound }
}

fn is_set(variable: &str) -> bool {
    std::env::var(variable).as_deref() == Ok("1")
}
