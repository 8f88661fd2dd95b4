//! The rights that brokers give only if they are written. A resource without such a line is refused before any pod gets it, so its
//! brokers go on as they are.

use mqtt_settings::sources::resource::{Jwt, Permission, RuleSettings};

use super::{Invalid, ValidationError};
use crate::resources::{Auth, Listener, MqttBrokerSpec, UserFrom};

const BY_CLIENT_ID: &str = "allows by the client id, which a client chooses freely: use the user name instead, or set auth.clientId to \
    Prefix, so that an id must begin with the name of its user. With User, every user has the rights of any id that has no session";

pub(super) fn check(spec: &MqttBrokerSpec, report: &mut impl FnMut(&str, String)) {
    let auth = &spec.auth;
    if lacks_rules(spec) {
        let message = "has logins, but no rules for them: name those in auth.acls, or set auth.noMatch: Allow, with which every user \
                       may use every topic";
        report("spec.auth", message.to_owned());
    }
    if auth.client_id.is_some() {
        return;
    }
    if auth.devices.iter().flat_map(|devices| &devices.allow).any(|rule| rule.topic.contains("%c")) {
        report("spec.auth.devices.allow", BY_CLIENT_ID.to_owned());
    }
    let allows_by_id = |rule: &RuleSettings| {
        let is_in_topic = rule.topics.iter().flatten().any(|topic| topic.contains("${clientid}"));
        rule.permission == Permission::Allow && (is_in_topic || rule.clientid.is_some() || rule.clientid_re.is_some())
    };
    for (index, _) in
        auth.sources.iter().enumerate().filter(|(_, source)| source.rules.iter().flatten().any(allows_by_id))
    {
        report(&format!("spec.auth.sources[{index}].rules"), BY_CLIENT_ID.to_owned());
    }
}

/// The same for the list in the Secret of `auth.acls`.
pub(crate) fn check_acl(auth: &Auth, text: &str) -> Result<(), Invalid> {
    let mut is_of_client = false;
    let allows_by_id = |line: &str| {
        let mut words = line.split_whitespace();
        match (words.next(), words.next()) {
            (Some(heading @ ("user" | "client" | "confinement")), _) => is_of_client = heading == "client",
            (_, Some("deny")) => {}
            (Some("pattern"), _) => return line.contains("%c"),
            (Some("topic"), _) => return is_of_client,
            _ => {}
        }
        false
    };
    let Some(index) = text.lines().position(allows_by_id).filter(|_| auth.client_id.is_none()) else { return Ok(()) };
    let message = format!("line {} of its list {BY_CLIENT_ID}", index + 1);
    Err(Invalid(vec![ValidationError { field: "spec.auth.acls".to_owned(), message }]))
}

fn lacks_rules(spec: &MqttBrokerSpec) -> bool {
    let auth = &spec.auth;
    let has_claim = |jwt: &Jwt| {
        [&jwt.rules_claim, &jwt.publish_claim, &jwt.subscribe_claim, &jwt.acl_claim].iter().any(|claim| claim.is_some())
    };
    let has_rules = auth.makes_users()
        || auth.acls.is_some()
        || auth.no_match.is_some()
        || auth.devices.is_some()
        || auth.http.is_some()
        || !auth.sources.is_empty()
        || auth.jwt.iter().any(has_claim);
    // Beside stored users, a certificate has roles, and an anonymous client has none.
    let needs_rules = |listener: &Listener| match auth.stores_users() {
        true => spec.is_anonymous(listener),
        false => listener.tls.as_ref().and_then(|tls| tls.user_from).is_some_and(|from| from != UserFrom::None),
    };
    !has_rules && (auth.passwords.is_some() || !auth.jwt.is_empty() || spec.listeners.iter().any(needs_rules))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::broker;

    fn refused(spec: &str) -> Vec<String> {
        let mut fields = Vec::new();
        check(&broker(spec).spec, &mut |field, _| fields.push(field.to_owned()));
        fields
    }

    #[test]
    fn users_that_people_make_need_rules() {
        let certified = "listeners: [{name: a, type: mqtts, tls: {secretName: a, clientCA: {secretName: b}, userFrom: CommonName}}]";
        for (logins, listeners) in [
            ("passwords: {secretName: a}", ""),
            ("allowAnonymous: true, jwt: [{issuer: a, audience: [b], jwksUrl: 'https://c'}]", ""),
            ("allowAnonymous: true, storedUsers: true", ""),
            ("allowAnonymous: true", certified),
        ] {
            assert_eq!(refused(&format!("{{auth: {{{logins}}}, {listeners}}}")), ["spec.auth"], "{logins}");
            for rules in ["noMatch: Allow", "acls: {secretName: a}"] {
                assert_eq!(refused(&format!("{{auth: {{{logins}, {rules}}}, {listeners}}}")), [""; 0]);
            }
        }
        for spec in ["{}", "{auth: {allowAnonymous: true}}", "{auth: {storedUsers: true}}", &format!("{{{certified}}}")]
        {
            assert_eq!(refused(spec), [""; 0], "{spec}");
        }
    }

    #[test]
    fn a_rule_that_allows_by_the_client_id_needs_its_setting() {
        for (rules, field) in [
            ("devices: {allow: [{topic: of/%c}]}", "spec.auth.devices.allow"),
            (
                "sources: [{name: a, rules: [{permission: Allow, topics: ['of/${clientid}']}]}]",
                "spec.auth.sources[0].rules",
            ),
            ("sources: [{name: a, rules: [{permission: Allow, clientid: gate}]}]", "spec.auth.sources[0].rules"),
        ] {
            assert_eq!(refused(&format!("{{auth: {{{rules}}}}}")), [field]);
            assert_eq!(refused(&format!("{{auth: {{{rules}, clientId: Prefix}}}}")), [""; 0]);
        }
    }

    #[test]
    fn a_list_is_judged_as_the_brokers_judge_it() {
        let [unset, set] =
            ["", "clientId: User"].map(|key| broker(&format!("{{auth: {{acls: {{secretName: a}}, {key}}}}}")));
        for text in [
            "pattern of/%c",
            " pattern\tread of/%u/%c",
            "pattern deny of/%c",
            "# pattern of/%c\ntopic of/%c",
            "client gate\ntopic write gates",
            "client gate\ntopic deny gates\npattern of/%u\nuser ann\ntopic a",
        ] {
            let is_refused = mqtt_auth::Acl::parse(text).unwrap().allowing_by_client_id().is_some();
            assert_eq!(check_acl(&unset.spec.auth, text).is_err(), is_refused, "{text}");
            assert_eq!(check_acl(&set.spec.auth, text), Ok(()));
        }
    }
}
