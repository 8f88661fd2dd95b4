//! Mosquitto's dynamic-security.json. A client gets its own roles and then those of its groups, the order in which Mosquitto asks them.
//! The default access becomes the default role.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use mqtt_admin_api::roles::{DEFAULT_ACCESS, RoleRule, RoleSettings, RuleAction};
use mqtt_admin_api::stored_users::UserSettings;
use mqtt_model::users::DEFAULT_ROLE;
use regex::Regex;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::Contents;

/// The priority of the roles that are not a client's own, so that a role which it gets later comes before them.
const INHERITED: i32 = i32::MIN;

#[derive(Default, Deserialize)]
#[serde(default)]
struct File<'t> {
    #[serde(rename = "defaultACLAccess")]
    default_access: BTreeMap<String, bool>,
    #[serde(rename = "anonymousGroup")]
    anonymous_group: Option<String>,
    #[serde(borrow)]
    clients: Vec<Client<'t>>,
    groups: Vec<Group>,
    #[serde(borrow)]
    roles: Vec<Role<'t>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Client<'t> {
    #[serde(borrow)]
    username: Cow<'t, str>,
    #[serde(alias = "clientId", alias = "clientID")]
    clientid: Option<String>,
    #[serde(alias = "textName")]
    textname: Option<String>,
    #[serde(alias = "textDescription")]
    textdescription: Option<String>,
    disabled: bool,
    password: Option<String>,
    salt: String,
    iterations: u32,
    encoded_password: Option<String>,
    roles: Vec<Link>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Group {
    groupname: String,
    roles: Vec<Link>,
    clients: Vec<Link>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Role<'t> {
    #[serde(borrow)]
    rolename: Cow<'t, str>,
    #[serde(alias = "textName")]
    textname: String,
    #[serde(alias = "textDescription")]
    textdescription: String,
    allowwildcardsubs: Option<bool>,
    acls: Vec<Acl>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Acl {
    acltype: String,
    topic: String,
    allow: bool,
    priority: i32,
}

#[derive(Deserialize)]
struct Link {
    #[serde(rename = "rolename", alias = "username")]
    name: String,
    priority: Option<i32>,
}

/// Whether JSON is such a file, rather than one of EMQX.
pub(super) fn is_meant(text: &str) -> bool {
    serde_json::from_str::<BTreeMap<String, IgnoredAny>>(text)
        .is_ok_and(|keys| keys.contains_key("clients") || keys.contains_key("roles"))
}

pub(super) fn read(text: &str) -> Result<Contents> {
    let file: File<'_> = serde_json::from_str(text).context("it is no valid dynamic-security.json")?;
    let line_ends = Vec::from_iter(text.match_indices('\n').map(|(at, _)| at));
    let escaped = escaped_texts(text)?;
    let line_of = |name: &Cow<'_, str>| {
        let at = match name {
            Cow::Borrowed(name) => name.as_ptr().addr().checked_sub(text.as_ptr().addr()),
            Cow::Owned(name) => escaped.get(name).copied(),
        };
        1 + line_ends.partition_point(|end| Some(*end) < at)
    };
    let (mut contents, mut refused) = (Contents::default(), BTreeSet::new());
    for role in &file.roles {
        match role.settings() {
            Ok(settings) => contents.roles.push((line_of(&role.rolename), settings)),
            Err(error) => {
                contents.errors.push((line_of(&role.rolename), format!("role {:?}: {error}", role.rolename)));
                refused.insert(role.rolename.to_string());
            }
        }
    }
    let mut groups = BTreeMap::<&str, BTreeMap<_, &Group>>::new();
    for (group, member) in file.groups.iter().flat_map(|group| group.clients.iter().map(move |member| (group, member)))
    {
        groups.entry(&member.name).or_default().insert((Reverse(member.priority()), &group.groupname), group);
    }
    for client in &file.clients {
        let own_groups = groups.get(&*client.username).into_iter().flat_map(BTreeMap::values);
        let of_groups = own_groups.flat_map(|group| in_order(&group.roles));
        contents.users.push((line_of(&client.username), client.settings(of_groups.map(|(name, _)| name))));
    }
    contents.refuse_users_of(&refused);
    contents.roles.push((1, file.default_role()));
    contents.notes = file.differences(contents.has_default_access());
    Ok(contents)
}

/// Where each text with an escape first stands. The others are borrowed from the file, which tells their place.
fn escaped_texts(json: &str) -> Result<BTreeMap<String, usize>> {
    let mut places = BTreeMap::new();
    for found in Regex::new(r#""(?:[^"\\]|\\.)*""#)?.find_iter(json).filter(|found| found.as_str().contains('\\')) {
        if let Ok(text) = serde_json::from_str(found.as_str()) {
            places.entry(text).or_insert(found.start());
        }
    }
    Ok(places)
}

impl File<'_> {
    /// It has no rules for the default access of a new installation. Mosquitto denies what the file does not name.
    fn default_role(&self) -> RoleSettings {
        let mut rules = Vec::new();
        for (kind, action, without_rule) in DEFAULT_ACCESS {
            let allows = self.default_access.get(kind) == Some(&true);
            if allows != without_rule {
                rules.extend(RoleRule::of_default_access(action, allows));
            }
        }
        // `#` covers no topic that begins with `$`, and the roles may name further ones.
        if let Some(denial) = rules.iter().find(|rule| rule.action == RuleAction::Receive).cloned() {
            let levels = self.roles.iter().flat_map(|role| &role.acls).filter_map(|acl| acl.topic.split('/').next());
            for level in BTreeSet::from_iter(levels.filter(|level| level.starts_with('$') && *level != "$share")) {
                let further = RoleRule { topic: format!("{level}/#"), ..denial.clone() };
                rules.extend((!rules.contains(&further)).then_some(further));
            }
        }
        RoleSettings { name: Some(DEFAULT_ROLE.to_owned()), rules, ..RoleSettings::default() }
    }

    fn differences(&self, has_default_access: bool) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.groups.is_empty() {
            notes.push("groups are not stored: their members get their roles".to_owned());
        }
        if let Some(group) = &self.anonymous_group {
            notes.push(format!(
                "anonymousGroup {group:?} is not imported; give anonymous clients their rules in auth.acl_file"
            ));
        }
        if has_default_access {
            notes.push(format!("defaultACLAccess becomes the role {DEFAULT_ROLE}, which applies to all stored users, also to those of other files"));
        }
        if self.default_access.get("unsubscribe") == Some(&false) {
            notes.push("defaultACLAccess denies unsubscribing, which is always allowed here".to_owned());
        }
        if self.default_access.get("subscribe") != Some(&true) && self.roles.iter().any(Role::opens_groups) {
            notes.push(
                "whoever may subscribe to a filter may also share it as $share/GROUP/FILTER, which needs a rule of its own in Mosquitto; \
                 to refuse that, end the roles with the rule `deny subscribe $share/#`"
                    .to_owned(),
            );
        }
        notes
    }
}

impl Client<'_> {
    fn settings<'r>(&'r self, inherited: impl Iterator<Item = &'r str>) -> UserSettings {
        let (mut roles, mut role_priorities) = (Vec::new(), BTreeMap::new());
        for (name, priority) in in_order(&self.roles).into_iter().chain(inherited.map(|name| (name, INHERITED))) {
            role_priorities.entry(name.to_owned()).or_insert_with(|| {
                roles.push(name.to_owned());
                priority
            });
        }
        let in_parts = self.password.as_ref().map(|hash| format!("$7${}${}${hash}", self.iterations, self.salt));
        let password_hash = self.encoded_password.clone().or(in_parts);
        UserSettings {
            name: Some(self.username.to_string()),
            certificate: Some(password_hash.is_none()),
            password_hash,
            roles: Some(roles),
            role_priorities,
            client_id: Some(self.clientid.clone().unwrap_or_default()),
            disabled: Some(self.disabled),
            display_name: self.textname.clone(),
            description: self.textdescription.clone(),
            ..UserSettings::default()
        }
    }
}

impl Role<'_> {
    /// Whether it allows a filter, and has no rule that decides about all shared subscriptions.
    fn opens_groups(&self) -> bool {
        let of_type = |name: &'static str| self.acls.iter().filter(move |acl| acl.acltype.eq_ignore_ascii_case(name));
        let mut subscriptions = of_type("subscribePattern").chain(of_type("subscribeLiteral"));
        subscriptions.any(|acl| acl.allow && !acl.topic.starts_with("$share/"))
            && !of_type("subscribePattern").any(|acl| acl.topic == "$share/#")
    }

    fn settings(&self) -> Result<RoleSettings, String> {
        if self.allowwildcardsubs == Some(false) {
            return Err("allowwildcardsubs cannot be false; allow each filter with subscribeLiteral".to_owned());
        }
        let rule = |Acl { acltype, topic, allow, priority }: &Acl| {
            RoleRule::of_acl(acltype, topic, *allow, *priority)
                .ok_or_else(|| format!("the acltype {acltype:?} is unknown"))
        };
        let mut rules = self.acls.iter().map(rule).collect::<Result<Vec<_>, _>>()?;
        rules.sort_by_key(RoleRule::acl_order);
        let (display_name, description) = (self.textname.clone(), self.textdescription.clone());
        Ok(RoleSettings { name: Some(self.rolename.to_string()), rules, display_name, description })
    }
}

impl Link {
    fn priority(&self) -> i32 {
        self.priority.unwrap_or(-1)
    }
}

fn in_order(roles: &[Link]) -> Vec<(&str, i32)> {
    let mut roles = Vec::from_iter(roles.iter().map(|role| (role.name.as_str(), role.priority())));
    roles.sort_by_key(|(name, priority)| (Reverse(*priority), *name));
    roles
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_that_allows_a_filter_gets_a_note_about_shared_subscriptions() {
        let acl = |kind: &str, topic: &str, allow: bool| serde_json::json!({ "acltype": kind, "topic": topic, "allow": allow });
        for (acls, has_note) in [
            (vec![acl("subscribePattern", "a/#", true)], true),
            (vec![acl("subscribeLiteral", "a/#", true)], true),
            (vec![acl("subscribePattern", "a/#", true), acl("subscribePattern", "$share/#", false)], false),
            (vec![acl("publishClientSend", "a/#", true), acl("subscribePattern", "$share/g/a/#", true)], false),
        ] {
            let file = serde_json::json!({ "roles": [{ "rolename": "r", "acls": acls }] }).to_string();
            assert_eq!(read(&file).unwrap().notes.concat().contains("`deny subscribe $share/#`"), has_note, "{file}");
        }
    }
}
