//! The rules of `auth.devices`, and of lists in several Secrets.

use crate::{
    resources::{MqttBrokerSpec, SECRET_PARTS_MAX, SecretParts},
    users::{is_filter, is_secret_name},
};

pub(super) fn check(spec: &MqttBrokerSpec, report: &mut impl FnMut(&str, String)) {
    for (index, tls) in spec.listeners.iter().enumerate().filter_map(|(index, one)| Some((index, one.tls.as_ref()?))) {
        let field = format!("spec.listeners[{index}].tls.revocationLists");
        if tls.revocation_lists.is_some() && tls.client_ca.is_none() {
            report(&field, "need clientCA, the authority that has signed them: set it, or remove them".to_owned());
        }
        check_parts(&field, tls.revocation_lists.as_ref(), report);
    }
    let Some(devices) = &spec.auth.devices else { return };
    if spec.auth.anonymous() {
        report(
            "spec.auth.devices",
            "is for clients that log in: set allowAnonymous at a listener, not in auth".to_owned(),
        );
    }
    for filter in devices.allow.iter().map(|one| &one.topic).chain(&devices.deny).filter(|filter| !is_filter(filter)) {
        let message = format!("{filter:?} is not a topic filter: + stands for one whole level, # for the last ones");
        report("spec.auth.devices", message);
    }
    check_parts("spec.auth.devices.passwords", devices.passwords.as_ref(), report);
}

fn check_parts(field: &str, parts: Option<&SecretParts>, report: &mut impl FnMut(&str, String)) {
    let Some(SecretParts { secret_names, .. }) = parts else { return };
    if !(1..=SECRET_PARTS_MAX).contains(&secret_names.len()) {
        report(field, format!("has {} secretNames, must have 1 to {SECRET_PARTS_MAX}", secret_names.len()));
    }
    for name in secret_names.iter().filter(|name| !is_secret_name(name)) {
        report(field, format!("{name:?} is not a name of a Secret: use only a-z, 0-9, '-' and '.'"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{broker::validate::validate, fixtures::broker};

    #[test]
    fn each_fault_is_named() {
        let passwords = |names: &[&str]| format!("{{auth: {{devices: {{passwords: {{secretNames: {names:?}}}}}}}}}");
        validate(&broker(&passwords(&["a"; SECRET_PARTS_MAX]))).unwrap();
        for (spec, words) in [
            (&passwords(&["a"; SECRET_PARTS_MAX + 1])[..], "has 65 secretNames"),
            (&passwords(&["../a"]), "not a name of a Secret"),
            ("{auth: {devices: {deny: ['a/%u#']}}}", "not a topic filter"),
            ("{auth: {allowAnonymous: true, devices: {}}}", "clients that log in"),
            (
                "{listeners: [{name: a, type: mqtts, tls: {secretName: a, revocationLists: {secretNames: [a]}}}]}",
                "need clientCA",
            ),
        ] {
            let error = validate(&broker(spec)).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
