//! EMQX's `authorization`. A source that is left out may have denied anything, so all that reaches its place is denied.

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};

use super::placeholders::OF_TOPICS;
use super::tree::{MILLISECONDS, Node};
use super::{Emqx, acl, leftovers, servers};
use crate::back_ends::{CACHE_SECONDS_MAX, capitalized};
use crate::notes::DENIAL_IS_ACKNOWLEDGED;
use crate::translation;

const DEFAULT_ACL: &str = "${EMQX_ETC_DIR}/acl.conf";

/// The fields of `auth` but its sources, and the sources of rights.
pub(super) fn translate(mut section: Node, emqx: &mut Emqx<'_>) -> Result<(Value, Vec<Value>)> {
    ensure!(
        section.is_object(),
        "{}:{}: write authorization {{ sources = [ … ] }}",
        section.file.display(),
        section.line
    );
    let no_match = section.choice("no_match", if emqx.is_hardened() { "deny allow" } else { "allow deny" })?;
    let disconnects = section.choice("deny_action", "ignore disconnect")? == "disconnect";
    if !disconnects {
        emqx.translation.note(&section, DENIAL_IS_ACKNOWLEDGED);
    }
    let cache_seconds = cache_seconds(section.section("cache"), emqx)?;
    let listed = section.take("sources");
    section.discard("node_cache builtin_record_count_refresh_interval include_mountpoint");
    // A misspelt `sources` or `no_match` must not bring EMQX's defaults, which allow nearly everything.
    let is_understood = leftovers::name(&section, emqx) == 0;

    let mut sources = Vec::new();
    let mut is_whole = !emqx.admits_nobody && (is_understood || listed.is_some());
    if listed.is_none() && is_whole {
        let rules = default_rules(&section.section("sources"), emqx)?;
        sources.extend((!rules.is_empty()).then(|| json!({ "name": "acl", "rules": rules })));
    }
    for (number, mut one) in (1..).zip(listed.map(Node::into_items).unwrap_or_default()) {
        if one.is_disabled() {
            continue;
        }
        let name = format!("topics-{number}");
        match source(&mut one, &name, emqx) {
            Ok(_) if !is_whole => {
                emqx.translation.leave_out(&one, "something before it is, which may have denied what it allows")
            }
            Ok(source) if source["rules"] == json!([]) => {}
            Ok(mut source) => {
                source["topicCacheSeconds"] = json!(source["rules"].is_null().then_some(cache_seconds));
                source["name"] = json!(name);
                sources.push(source);
            }
            Err(why) => {
                emqx.translation.leave_out(&one, &format!("{why:#}. Topics that no earlier source allows are denied"));
                is_whole = false;
            }
        }
    }
    let no_match = capitalized(if is_whole && is_understood { no_match } else { "deny" });
    let auth = json!({ "noMatch": no_match, "disconnectOnDenial": disconnects, "deniedWill": "Drop" });
    Ok((auth, sources))
}

fn cache_seconds(mut cache: Node, emqx: &mut Emqx<'_>) -> Result<u64> {
    let excludes = cache.take_filled("excludes");
    if let Some(excludes) = &excludes {
        emqx.translation.note(excludes, "turns the cache off, since that has no exceptions here");
    }
    let seconds = (cache.text_or("ttl", "1m").amount(MILLISECONDS)? / 1000).min(CACHE_SECONDS_MAX);
    Ok(if cache.flag("enable", true)? && excludes.is_none() { seconds } else { 0 })
}

fn default_rules(place: &Node, emqx: &mut Emqx<'_>) -> Result<Vec<Value>> {
    if emqx.find(DEFAULT_ACL).is_some() {
        let file = emqx.locate(place, DEFAULT_ACL)?;
        return acl::translate(&translation::read(&file)?, &file, emqx);
    }
    let what = "is not set and no acl.conf is found, so EMQX's shipped rules apply; if you have changed that file, copy it beside this one";
    emqx.translation.note(place, what);
    Ok(if emqx.is_hardened() { Vec::new() } else { acl::shipped() })
}

fn source(one: &mut Node, name: &str, emqx: &mut Emqx<'_>) -> Result<Value> {
    one.check_item()?;
    one.flag("enable", true)?;
    let source = match one.required("type")?.text()? {
        "file" if let Some(rules) = one.take("rules") => {
            json!({ "rules": acl::translate(rules.text()?, rules.key.as_ref(), emqx)? })
        }
        "file" => {
            let path = one.text_or("path", DEFAULT_ACL);
            let file = emqx.locate(&path, path.text()?)?;
            json!({ "rules": acl::translate(&translation::read(&file)?, &file, emqx)? })
        }
        "built_in_database" => {
            one.discard("max_rules");
            let why = "its rules are in EMQX's database; write them like acl.conf and give --built-in-rules, or /dev/null if there are none";
            let file = emqx.wanted.built_in_rules.as_ref().context(why)?;
            json!({ "rules": acl::translate(&translation::read(file)?, file, emqx)? })
        }
        "http" => servers::http(one, name, ("topics", OF_TOPICS, "30s"), emqx)?,
        "postgresql" => servers::postgres(one, name, ("topicsQuery", OF_TOPICS), emqx)?,
        other => bail!("there is no source for {other}; put an HTTP server in front of it"),
    };
    one.finish().map(|()| source)
}
