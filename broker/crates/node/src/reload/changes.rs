//! Decides for each setting whether a change takes effect at a reload or needs a restart.

use std::mem;

use mqtt_storage::Place;

use super::{LOG_FILTER_DEFAULT, Reloader, Report, note};
use crate::config::{Admin, Config, Listen, ListenTls, default_client_id};
use crate::limits::ClientLimits;

impl Reloader {
    /// Applies the parts of a new configuration that can change, and reports the others.
    pub(super) fn take_config(&mut self, new: Config, report: &mut Report) {
        let (before, old) = (self.config.clone(), &mut self.config);
        // Destructured, so that a new key does not compile until it is handled here.
        let Config {
            source,
            trusted_proxies,
            consumer_stall,
            node_name,
            zone,
            workers,
            queue_memory_bytes,
            storage,
            storage_size,
            mut listeners,
            password_file,
            acl_file,
            acl_mode,
            devices,
            client_id,
            is_client_id_written,
            jwt,
            login_server,
            mut auth_sources,
            log_filter,
            log_format,
            sys_interval_seconds,
            probe_interval_seconds,
            sys_client_events,
            allow_control_characters,
            allow_revoked_publishers,
            copy_per_subscription_identifier,
            telemetry,
            admin,
            cluster,
            // Flags and variables do not change.
            user: _,
            has_unused_certificate: _,
            replication_factor,
            queues,
            queue_keys,
            restore_from,
            awaits_restore,
            quotas,
            shards,
            repair_after_seconds,
            commit_delay_ms,
            pause_max_ms,
            take_over_after_seconds,
            limits,
            excessive_packet_bytes_max,
            edge_packet_bytes_max,
            shared_subscriptions,
            absence_seconds_max,
            presence,
        } = new;
        old.source = source;
        // `QueueReloader` applies and reports these.
        (old.queues, old.queue_keys) = (queues, queue_keys);
        for (key, is_edited, remedy) in [
            ("replication.factor", replication_factor != old.replication_factor, "use PUT /api/v1/replication"),
            ("replication.shards", shards != old.shards, "restore a backup into a new cluster"),
            ("restore_from", restore_from.is_some() && restore_from != old.restore_from, "start a new cluster"),
            ("awaits_restore", awaits_restore && !old.awaits_restore, "start a new cluster"),
        ] {
            let words = || format!("{key}: counts only when a cluster is bootstrapped; {remedy}");
            report.ignored.extend(is_edited.then(words));
        }
        let mut changed = |key: &str, is_same: bool| {
            if !is_same {
                report.restart_needed.push(key.to_owned());
            }
        };
        changed("node.name", node_name == old.node_name);
        changed("node.zone", zone == old.zone);
        changed("node.workers", workers == old.workers);
        changed("node.queue_memory_bytes", queue_memory_bytes == old.queue_memory_bytes);
        let storage_key = if matches!(old.storage, Place::Directory(_)) { "data_dir" } else { "storage" };
        changed(storage_key, storage == old.storage);
        changed("storage.size_bytes", storage_size == old.storage_size);
        changed("sys_interval_seconds", sys_interval_seconds == old.sys_interval_seconds);
        changed("sys_client_events", sys_client_events == old.sys_client_events);
        changed("probe_interval_seconds", probe_interval_seconds == old.probe_interval_seconds);
        changed("telemetry", telemetry == old.telemetry);
        changed("cluster", cluster == old.cluster);
        changed("replication.repair_after_seconds", repair_after_seconds == old.repair_after_seconds);
        changed("replication.commit_delay_ms", commit_delay_ms == old.commit_delay_ms);
        changed("replication.pause_max_ms", pause_max_ms == old.pause_max_ms);
        changed("replication.take_over_after_seconds", take_over_after_seconds == old.take_over_after_seconds);
        changed("limits.peer_batches_max", limits.peer_batches_max == old.limits.peer_batches_max);
        let fixed_of_admin = |admin: &Option<Admin>| {
            admin.as_ref().map(|admin| {
                let tokens = (admin.token_file.is_some() || admin.token.is_some(), admin.read_token_file.is_some());
                let tls_listen = admin.tls.as_ref().map(|(address, _)| *address);
                (admin.listen, tls_listen, admin.probe_listen, admin.open_metrics, admin.allow_anonymous, tokens)
            })
        };
        let same_admin = fixed_of_admin(&admin) == fixed_of_admin(&old.admin);
        changed("admin", same_admin);
        // Whether there is a password file decides which listeners accept anonymous clients.
        changed("auth.password_file", password_file.is_some() == old.password_file.is_some());
        let mut same_proxies = trusted_proxies == old.trusted_proxies;
        for (new, old) in listeners.iter_mut().zip(&old.listeners).filter(|(new, old)| new.url == old.url) {
            same_proxies &= mem::replace(&mut new.trusted_proxies, old.trusted_proxies.clone()) == old.trusted_proxies;
        }
        let fixed = |listeners: &[Listen]| listeners.iter().map(without_files).collect::<Vec<_>>();
        let same_listeners = fixed(&listeners) == fixed(&old.listeners);
        changed("listeners", same_listeners);
        changed("trusted_proxies", same_proxies);
        if same_listeners {
            old.listeners = listeners;
        }
        if password_file.is_some() == old.password_file.is_some() {
            old.password_file = password_file;
        }
        changed("auth.stored_users", auth_sources.stored_users == old.auth_sources.stored_users);
        auth_sources.stored_users = old.auth_sources.stored_users;
        // Only whether there are users at all is decided at the start.
        let has_users = old.has_passwords() || !jwt.is_empty() || login_server.is_some() || auth_sources.has_users();
        if has_users == old.has_users() {
            (old.jwt, old.login_server, old.auth_sources) = (jwt, login_server, auth_sources);
        } else {
            changed("auth.jwt", jwt == old.jwt);
            changed("auth.http", login_server == old.login_server);
            changed("auth.sources", auth_sources == old.auth_sources);
        }
        old.acl_file = acl_file;
        take(report, "auth.acl_mode", &mut old.acl_mode, acl_mode);
        take(report, "auth.devices", &mut old.devices, devices);
        if same_admin {
            old.admin = admin;
        } else if let Some((old, new)) = old.admin.as_mut().zip(admin) {
            // A token that is withdrawn must not wait for the restart.
            old.provisioners = new.provisioners;
        }
        take(report, "queues.consumer_stall_seconds", &mut old.consumer_stall, consumer_stall);
        let ClientLimits { tcp_keepalive_seconds, wait_for_slow_subscribers, .. } = &mut old.limits;
        take(report, "limits.tcp_keepalive_seconds", tcp_keepalive_seconds, limits.tcp_keepalive_seconds);
        take(report, "limits.wait_for_slow_subscribers", wait_for_slow_subscribers, limits.wait_for_slow_subscribers);
        let limits = ClientLimits { peer_batches_max: old.limits.peer_batches_max, ..limits };
        if limits != old.limits || edge_packet_bytes_max != old.edge_packet_bytes_max {
            (old.limits, old.edge_packet_bytes_max) = (limits, edge_packet_bytes_max);
            report.reloaded.push("limits".to_owned());
        }
        old.excessive_packet_bytes_max = excessive_packet_bytes_max;
        take(report, "allow_revoked_publishers", &mut old.allow_revoked_publishers, allow_revoked_publishers);
        take(report, "allow_control_characters", &mut old.allow_control_characters, allow_control_characters);
        take(
            report,
            "copy_per_subscription_identifier",
            &mut old.copy_per_subscription_identifier,
            copy_per_subscription_identifier,
        );
        take(report, "quotas", &mut old.quotas, quotas);
        // Its default follows the logins that are in force, which may not be those of the file until a restart.
        let client_id =
            if is_client_id_written { client_id } else { default_client_id(old.has_users(), &old.listeners) };
        take(report, "auth.client_id", &mut old.client_id, client_id);
        old.is_client_id_written = is_client_id_written;
        if old.steps_of_rights().next().is_some() {
            // Logins that stay until the restart keep their rules.
            let Config { acl_file, devices, jwt, login_server, auth_sources, client_id, is_client_id_written, .. } =
                before;
            (old.acl_file, old.devices, old.jwt, old.login_server) = (acl_file, devices, jwt, login_server);
            (old.auth_sources, old.client_id, old.is_client_id_written) =
                (auth_sources, client_id, is_client_id_written);
            report.restart_needed.push("auth".to_owned());
        }
        take(report, "shared_subscriptions.strategy", &mut old.shared_subscriptions, shared_subscriptions);
        take(report, "sessions.absence_seconds_max", &mut old.absence_seconds_max, absence_seconds_max);
        take(report, "presence", &mut old.presence, presence);
        if log_format != old.log_format {
            old.log_format = log_format;
            log_format.choose();
            report.reloaded.push("log.format".to_owned());
        }
        if log_filter != old.log_filter
            && let Some(set) = &self.set_log_filter
        {
            old.log_filter = log_filter;
            let set = set(old.log_filter.as_deref().unwrap_or(LOG_FILTER_DEFAULT));
            note(report, "log.filter".to_owned(), set);
        }
    }
}

/// Puts a value in force, and reports its key if it has changed.
fn take<T: PartialEq>(report: &mut Report, key: &str, in_force: &mut T, new: T) {
    if *in_force != new {
        *in_force = new;
        report.reloaded.push(key.to_owned());
    }
}

/// A listener without the parts that can be reloaded.
fn without_files(listen: &Listen) -> Listen {
    let tls = listen.tls.as_ref().map(|tls| ListenTls {
        certificates: Vec::new(),
        // Whether clients need certificates can be reloaded too.
        client_ca_file: None,
        crl_file: None,
        ..tls.clone()
    });
    Listen { tls, ..listen.clone() }
}
