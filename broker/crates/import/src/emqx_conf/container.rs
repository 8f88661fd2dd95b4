//! Finds EMQX's configuration in YAML: in a resource of its operator, or in the service of a Compose file.

use std::path::Path;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use mqtt_runtime::yaml_limits;
use serde::Deserialize as _;
use serde_yaml::Value;

use super::Emqx;
use super::deployment::Resource;
use super::tree::Node;
use super::variables::Variables;
use crate::translation::may_exist;

/// Takes the variables and mounts. Returns the HOCON of a resource, with the line at which it begins.
pub(super) fn read(text: &str, given: &Variables, emqx: &mut Emqx<'_>) -> Result<Option<(String, usize)>> {
    yaml_limits::check(text).map_err(|excess| anyhow!(excess.what))?;
    let (mut resources, mut services) = (Vec::new(), Vec::new());
    for document in serde_yaml::Deserializer::from_str(text) {
        let mut document =
            Value::deserialize(document).context("the YAML is not valid; if it is a template, fill it in first")?;
        document.apply_merge()?;
        resources.extend(items(&document["items"]).chain([&document]).filter(|one| one["kind"] == "EMQX").cloned());
        let named = document["services"].as_mapping().into_iter().flatten();
        let of_emqx = named.filter(|(name, service)| is_emqx(name, service));
        services.extend(of_emqx.map(|(name, service)| (name.clone(), service.clone())));
    }
    match (&resources[..], &services[..]) {
        ([resource], []) => of_resource(&resource["spec"], text, emqx).map(Some),
        ([], [(_, service), others @ ..]) => {
            for (name, _) in others {
                let place = place_of(name.as_str().unwrap_or_default(), text, &emqx.wanted.file);
                emqx.translation.note(&place, "is taken for a further node of the first service, and is not read");
            }
            of_service(service, text, given, emqx).map(|()| None)
        }
        _ => bail!("give YAML with one resource of kind EMQX, or with a Compose service of EMQX's image"),
    }
}

fn is_emqx(name: &Value, service: &Value) -> bool {
    let image = service["image"].as_str().or(name.as_str()).unwrap_or_default();
    matches!(image.rsplit('/').next().and_then(|last| last.split([':', '@']).next()), Some("emqx" | "emqx-enterprise"))
}

fn of_resource(spec: &Value, text: &str, emqx: &mut Emqx<'_>) -> Result<(String, usize)> {
    let (file, pod) = (&emqx.wanted.file, &spec["coreTemplate"]["spec"]);
    for variable in items(&pod["env"]).chain(items(&spec["replicantTemplate"]["spec"]["env"])) {
        let name = variable["name"].as_str().unwrap_or_default();
        let value = scalar(&variable["value"]).filter(|value| !value.contains("$("));
        emqx.variables.set(name, value, (file, place_of(name, text, file).line));
    }
    if !pod["envFrom"].is_null() && emqx.wanted.env_file.is_empty() {
        emqx.close(&place_of("envFrom", text, file), "give its variables with --env-file");
    }
    for path in items(&pod["extraVolumeMounts"]).filter_map(|mount| mount["mountPath"].as_str()) {
        if is_configuration(path) && emqx.find(path).is_none() {
            emqx.close(&place_of(path, text, file), "its file is not found; copy it beside this one");
        }
    }
    emqx.is_version_5 = true;
    emqx.resource = Some(Resource { spec: serde_json::to_value(spec)?, text: text.to_owned() });
    let hocon = spec["config"]["data"].as_str().or(spec["bootstrapConfig"].as_str()).unwrap_or_default();
    Ok((hocon.to_owned(), place_of(hocon.lines().next().unwrap_or_default(), text, file).line))
}

fn of_service(service: &Value, text: &str, given: &Variables, emqx: &mut Emqx<'_>) -> Result<()> {
    let (file, home) = (&emqx.wanted.file, emqx.translation.home);
    let mut outer = Variables::default();
    if may_exist(&home.join(".env")) {
        outer.read_file(&home.join(".env"))?;
    }
    outer.extend(given.clone());
    let image = service["image"].as_str().and_then(|image| outer.interpolate(image)).unwrap_or_default();
    ensure!(
        ![":3.", ":4.", ":v3.", ":v4."].iter().any(|tag| image.contains(tag)),
        "the image is older than EMQX 5, whose settings differ"
    );
    emqx.is_version_5 = [":5", ":6"].iter().any(|tag| image.rsplit('/').next().is_some_and(|name| name.contains(tag)));
    let opaque = ["build", "extends", "configs", "entrypoint", "command"];
    for key in opaque.into_iter().filter(|key| !service[*key].is_null()) {
        let why = "it may change the configuration; import the emqx.conf of the running container";
        emqx.close(&place_of(key, text, file), why);
    }
    for named in items(&service["env_file"]).chain([&service["env_file"]]) {
        let path = named.as_str().or(named["path"].as_str()).map(|path| home.join(path));
        if let Some(path) = path.filter(|path| named["required"] != false || may_exist(path)) {
            emqx.variables.read_file(&path)?;
        }
    }
    let listed = items(&service["environment"]).filter_map(Value::as_str);
    let listed =
        listed.map(|line| line.split_once('=').map_or((line, None), |(name, value)| (name, Some(value.to_owned()))));
    let mapped = service["environment"].as_mapping().into_iter().flatten();
    for (name, value) in listed.chain(mapped.filter_map(|(name, value)| Some((name.as_str()?, scalar(value))))) {
        let value = value.map_or_else(|| outer.get(name).map(str::to_owned), |value| outer.interpolate(&value));
        emqx.variables.set(name, value, (file, place_of(name, text, file).line));
    }
    for volume in items(&service["volumes"]) {
        let long = || Some(format!("{}:{}", volume["source"].as_str()?, volume["target"].as_str()?));
        let Some(volume) = scalar(volume).or_else(long) else { continue };
        let volume = outer.interpolate(&volume.replace("${PWD}", ".").replace("$PWD", ".")).unwrap_or(volume);
        let [source, target, ..] = volume.split(':').collect::<Vec<_>>()[..] else { continue };
        if may_exist(&home.join(source)) && source.starts_with(['.', '/']) {
            emqx.mounts.push((target.to_owned(), home.join(source)));
        } else if is_configuration(target) {
            let why = "its volume is not found; import the emqx.conf of the running container";
            emqx.close(&place_of(target, text, file), why);
        }
    }
    let what = "are not read: the broker opens the container's own ports, also unpublished ones";
    emqx.translation.note(&Node::empty(file, 0, "ports"), what);
    Ok(())
}

/// Whether a volume at this path replaces some of EMQX's configuration.
fn is_configuration(path: &str) -> bool {
    [".conf", ".hocon", "/etc"].iter().any(|end| path.trim_end_matches('/').ends_with(end))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_sequence().into_iter().flatten()
}

fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(flag) => Some(flag.to_string()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

/// The first line with this key; the YAML library keeps no lines.
pub(super) fn place_of(key: &str, text: &str, file: &Path) -> Node {
    let found = text.find(&format!(" {key}:")).or(text.find(key));
    Node::empty(file, found.map_or(0, |at| text[..at].matches('\n').count() + 1), key)
}
