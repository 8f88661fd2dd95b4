//! What brokers get of a fleet: the section `auth.devices`, and a folder for each list in several Secrets. A file there is called like
//! its Secret, so the errors of brokers name it.

use k8s_openapi::api::core::v1::{KeyToPath, ProjectedVolumeSource, SecretProjection, Volume, VolumeProjection};
use serde_json::{Value, json};

use super::{auth_section::set, volumes::SECRET_MODE};
use crate::resources::{Devices, SecretFolder};

pub(super) fn section(devices: &Devices) -> Value {
    let Devices { allow, deny, user_prefixes, passwords: _ } = devices;
    let allowed = allow.iter().map(|one| format!("{} {}", one.access.of_broker(), one.topic));
    let rules: Vec<String> = allowed.chain(deny.iter().map(|filter| format!("deny {filter}"))).collect();
    Value::Object(set([
        ("rules", Some(json!(rules))),
        ("user_prefixes", (!user_prefixes.is_empty()).then(|| json!(user_prefixes))),
        ("password_file", devices.password_folder().map(|folder| json!(path(&folder)))),
    ]))
}

/// Where brokers find a folder.
pub(super) fn path(folder: &SecretFolder<'_>) -> String {
    format!("/etc/mqtt-broker/{}", folder.name)
}

/// No Secret is optional: without one, a broker would admit revoked clients.
pub(super) fn volume(folder: SecretFolder<'_>) -> Volume {
    let source = |secret: &&str| {
        let file = KeyToPath { key: folder.key.to_owned(), path: (*secret).to_owned(), mode: None };
        let secret = SecretProjection { name: (*secret).to_owned(), items: Some(vec![file]), optional: None };
        VolumeProjection { secret: Some(secret), ..VolumeProjection::default() }
    };
    let sources = Some(folder.secrets.iter().map(source).collect());
    Volume {
        name: folder.name,
        projected: Some(ProjectedVolumeSource { default_mode: Some(SECRET_MODE), sources }),
        ..Volume::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        broker::{build::config_text, plan::restart},
        fixtures::{Draft, valid},
    };

    const SPEC: &str = "{
        listeners: [{name: tls, type: mqtts, tls: {secretName: a, clientCA: {secretName: b}, revocationLists: {secretNames: [r0, r1]}}}],
        auth: {devices: {allow: [{topic: of/%u/#}, {topic: to/%c, access: Subscribe}], deny: [of/%u/key], userPrefixes: [pump-],
                         passwords: {secretNames: [p0, p1], key: list}}}}";

    #[test]
    fn rules_and_lists_reach_the_brokers_beside_the_users_of_the_operator() {
        let built = Draft::of(SPEC).build();
        let config: Value = serde_yaml::from_str(config_text(&built.config_map).unwrap()).unwrap();
        let expected = json!({
            "password_file": "/etc/mqtt-broker/users/passwords", "acl_file": "/etc/mqtt-broker/users/acls",
            "devices": {"rules": ["readwrite of/%u/#", "read to/%c", "deny of/%u/key"], "user_prefixes": ["pump-"],
                        "password_file": "/etc/mqtt-broker/device-passwords"},
        });
        assert_eq!(config["auth"], expected);
        let pod = &json!(built.stateful_set)["spec"]["template"]["spec"];
        for (path, secrets, key) in [
            (&config["auth"]["devices"]["password_file"], ["p0", "p1"], "list"),
            (&config["listeners"][0]["tls"]["crl_file"], ["r0", "r1"], "ca.crl"),
        ] {
            let find = |list: &Value, key: &str, value: &Value| {
                list.as_array().unwrap().iter().find(|one| one[key] == *value).unwrap().clone()
            };
            let mount = find(&pod["containers"][0]["volumeMounts"], "mountPath", path);
            let sources = secrets.map(|name| json!({"secret": {"name": name, "items": [{"key": key, "path": name}]}}));
            assert_eq!(find(&pod["volumes"], "name", &mount["name"])["projected"]["sources"], json!(sources));
        }
    }

    #[test]
    fn only_other_secrets_restart_the_brokers() {
        let hash = |spec: &str| restart::hash(&valid(spec).spec, "i", "k", None, None);
        assert_eq!(hash("{auth: {devices: {allow: [{topic: a}]}}}"), hash("{}"));
        for (from, to, restarts) in [
            ("of/%u/#", "other", false),
            ("pump-", "valve-", false),
            ("p0, p1", "p1, p0", false),
            ("r0, r1", "r1, r0", false),
            ("p0, p1", "p0", true),
            ("r0, r1", "r0, r1, r2", true),
            ("key: list", "key: other", true),
        ] {
            assert_eq!(hash(&SPEC.replace(from, to)) != hash(SPEC), restarts, "{to}");
        }
    }
}
