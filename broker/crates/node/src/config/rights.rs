//! Refuses settings that would give a client rights that nobody has written.

use mqtt_auth::sources::Kind;
use mqtt_auth::{IssuerSettings, Rules};
use mqtt_runtime::upgrade_steps::Outdated;

use super::{Config, ConfigError, Listen};

const NO_RULES: &str = "auth: clients log in, but there are no rules; write them in auth.acl_file (--acl-file). To let every client use \
    every topic, set `auth.no_match: allow` (--no-match allow, or MQTT_BROKER_NO_MATCH=allow)";
const ONLY_ROLES: &str = "auth: only stored users have rules, but other clients can connect too; write theirs in auth.acl_file \
    (--acl-file), or set `auth.no_match: deny`. With `auth.no_match: allow`, stored users too may use every topic that no role denies";

impl Config {
    /// The same configuration, if a broker may run with it.
    ///
    /// # Errors
    /// The steps that its rules need.
    pub(crate) fn with_rights(self) -> Result<Config, ConfigError> {
        let steps = Vec::from_iter(self.steps_of_rights());
        if steps.is_empty() { Ok(self) } else { Err(ConfigError::Outdated(Outdated { steps, rest: String::new() })) }
    }

    /// The steps that the rules in this configuration need. Those in files are checked when they are read.
    pub(crate) fn steps_of_rights(&self) -> impl Iterator<Item = String> {
        let of_devices = self.devices.as_ref().and_then(|devices| devices.rules.allowing_by_client_id());
        let of_sources = self.all_sources().into_iter().filter_map(|source| {
            let Kind::Rules(rules) = &source.kind else { return None };
            Some((format!("auth.sources[{}]", source.name), Rules::of_settings(rules).ok()?.allowing_by_client_id()?))
        });
        let lists = of_devices.map(|rule| ("auth.devices.rules".to_owned(), rule)).into_iter().chain(of_sources);
        let refusals = lists.filter_map(|(key, rule)| Some(format!("{key}: {}", self.refusal_of_client_id(&rule)?)));
        self.missing_rules().map(str::to_owned).into_iter().chain(refusals)
    }

    /// Why a `rule` that allows by the client id is refused, if it is.
    pub(crate) fn refusal_of_client_id(&self, rule: &str) -> Option<String> {
        (!self.is_client_id_written).then(|| {
            format!(
                "`{rule}` allows by the client id, which a client chooses freely; use the user name instead, or set `auth.client_id: \
                 prefix` (--client-ids prefix), so that an id must begin with the name of its user. To let every client have the \
                 rights of any id that has no session, set `auth.client_id: user`"
            )
        })
    }

    /// Whether there are rules beside roles and `auth.no_match`.
    pub(super) fn has_rules(&self) -> bool {
        let has_claim = |issuer: &IssuerSettings| issuer.rules_claim.is_some() || issuer.has_ordered_rules();
        self.acl_file.is_some()
            || self.devices.is_some()
            || self.login_server.is_some()
            || !self.auth_sources.listed.is_empty()
            || self.jwt.iter().any(has_claim)
    }

    /// Whether some clients must prove who they are.
    pub(super) fn has_logins(&self) -> bool {
        let asks_for_certificate =
            |listen: &Listen| listen.tls.as_ref().is_some_and(|tls| tls.client_ca_file.is_some());
        self.has_users() || self.listeners.iter().any(asks_for_certificate)
    }

    /// The user of the environment variables needs none. Beside stored users, a certificate gets the roles of its user.
    fn missing_rules(&self) -> Option<&'static str> {
        let has_other_users = self.password_file.is_some() || !self.jwt.is_empty();
        if self.has_rules() || self.auth_sources.access.checks_topics {
            None
        } else if self.auth_sources.stored_users {
            (has_other_users || self.listeners.iter().any(|listen| listen.anonymous)).then_some(ONLY_ROLES)
        } else {
            (has_other_users || self.listeners.iter().any(Listen::has_certified_users)).then_some(NO_RULES)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::flags::Run;

    const JWT: &str = "issuer: i, audience: [a], jwks_file: keys";
    const CERTIFIED: &str = "listeners: [{url: 'mqtts://127.0.0.1:1', allow_anonymous: false, \
        tls: {certificates: [{cert_file: c, key_file: k}], client_ca_file: ca, user_from: cn}}]";
    const ANONYMOUS: &str = "listeners: [{url: 'mqtt://127.0.0.1:1', allow_anonymous: true}]";

    fn steps(auth: &str, more: &str) -> Vec<String> {
        Config::check(&Run::default(), &format!("auth: {{{auth}}}\n{more}")).unwrap().steps_of_rights().collect()
    }

    #[test]
    fn every_login_needs_rules_or_the_line_that_allows_everything() {
        let jwt = format!("jwt: [{{{JWT}}}], ");
        for (logins, listeners, step) in [
            ("password_file: f, ", "", NO_RULES),
            ("password_file: f, ", ANONYMOUS, NO_RULES),
            (&jwt, "", NO_RULES),
            ("", CERTIFIED, NO_RULES),
            ("stored_users: true, password_file: f, ", "", ONLY_ROLES),
            (&format!("stored_users: true, {jwt}"), "", ONLY_ROLES),
            ("stored_users: true, ", ANONYMOUS, ONLY_ROLES),
        ] {
            assert_eq!(steps(logins, listeners), [step], "{logins} {listeners}");
            for rules in
                ["no_match: allow", "no_match: deny", "acl_file: f", "devices: {}", "sources: [{name: a, rules: []}]"]
            {
                assert_eq!(steps(&format!("{logins}{rules}"), listeners), [""; 0], "{logins} {rules}");
            }
        }
        for (auth, listeners) in
            [("", ANONYMOUS), ("stored_users: true", CERTIFIED), (&format!("jwt: [{{{JWT}, rules_claim: r}}]"), "")]
        {
            assert_eq!(steps(auth, listeners), [""; 0], "{auth}");
        }
    }

    #[test]
    fn a_rule_allows_by_the_client_id_only_where_its_setting_is_written() {
        let source = |rule: &str| format!("sources: [{{name: s, rules: [{{{rule}}}]}}]");
        for (rules, place) in [
            ("devices: {rules: ['read of/%c/#']}".to_owned(), "auth.devices.rules: `"),
            (source("permission: allow, topics: ['of/${clientid}']"), "auth.sources[s]: `"),
            (source("permission: allow, clientid: gate"), "auth.sources[s]: `"),
            (source("permission: allow, clientid_re: '^gate'"), "auth.sources[s]: `"),
        ] {
            let said = steps(&rules, "");
            assert!(
                matches!(&said[..], [step] if step.starts_with(place) && step.contains("auth.client_id")),
                "{said:?}"
            );
            assert_eq!(steps(&format!("{rules}, client_id: user"), ""), [""; 0]);
            assert_eq!(steps(&rules.replace("allow", "deny").replace("read", "deny"), ""), [""; 0]);
        }
    }
}
