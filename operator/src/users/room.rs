//! Which users fit into the files of a broker. Pure.
//!
//! What the brokers have comes first, so no edit takes the room of another user. A user whose edit does not fit keeps its earlier rules.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    Account, Refusal, Verdicts,
    judge::{HASH_BYTES_MAX, USERS_MAX},
    password_hash::GIVEN_HASH_BYTES_MAX,
    rotation::PREVIOUS_BYTES_MAX,
    tell::{has_stored_hash, is_unedited},
};
use crate::{
    broker::{build::USERS_BYTES_MAX, validate::ValidBroker},
    confinement::shares::{self, Shares, Shortage},
    resources::{MqttUser, PasswordSecret},
};

/// The reason of a user that does not fit, or whose edit does not.
pub(super) const TOO_MANY_USERS: &str = "TooManyUsers";

/// Refuses the users and the edits for which there is no room. `stored` has the rules that the brokers have, by user name.
pub(super) fn fit(broker: &ValidBroker, verdicts: &mut Verdicts, stored: &BTreeMap<&str, &str>) {
    let [mut count, mut bytes] = [USERS_MAX, USERS_BYTES_MAX].map(|bound| Shares::new(bound, &broker.spec.auth));
    // The bytes that each stored user has without asking.
    let mut held = vec![None; verdicts.len()];
    for takes_unedited in [true, false] {
        for ((user, verdict), held) in verdicts.iter().zip(&mut held) {
            let Some(account) = verdict.as_ref().ok().filter(|_| is_unedited(user) == takes_unedited) else { continue };
            let Some(rules) = stored.get(account.name.as_str()) else { continue };
            let needed = bytes_besides_rules(user, account) + rules.len().min(account.rules.len());
            if count.is_within_bound(1) && bytes.is_within_bound(needed) {
                count.add(namespace(user), 1);
                bytes.add(namespace(user), needed);
                *held = Some(needed);
            }
        }
    }
    for ((user, verdict), held) in verdicts.iter_mut().zip(held) {
        let Ok(account) = verdict else { continue };
        let (namespace, is_new) = (namespace(user), usize::from(held.is_none()));
        let growth = bytes_besides_rules(user, account) + account.rules.len() - held.unwrap_or(0);
        match (count.admit(namespace, is_new).and(bytes.admit(namespace, growth)), stored.get(account.name.as_str())) {
            (Ok(()), _) => {
                count.add(namespace, is_new);
                bytes.add(namespace, growth);
            }
            (Err(shortage), Some(rules)) if held.is_some() && has_stored_hash(user) => {
                let Refusal { reason, message } = refusal(shortage, namespace, broker);
                account.rules = (*rules).to_owned();
                account.refused_edit =
                    Some(Refusal { reason, message: format!("the earlier rules stay in force: {message}") });
            }
            (Err(shortage), _) => *verdict = Err(refusal(shortage, namespace, broker)),
        }
    }
}

fn namespace(user: &Arc<MqttUser>) -> &str {
    user.metadata.namespace.as_deref().unwrap_or_default()
}

fn bytes_besides_rules(user: &MqttUser, account: &Account) -> usize {
    let has_hash = user.spec.password.as_ref().is_some_and(PasswordSecret::is_hashed);
    let of_hash = if has_hash { GIVEN_HASH_BYTES_MAX - HASH_BYTES_MAX } else { 0 };
    account.bytes() - account.rules.len()
        + of_hash
        + user.spec.previous_password_seconds.map_or(0, |_| PREVIOUS_BYTES_MAX)
}

fn refusal(shortage: Shortage, namespace: &str, broker: &ValidBroker) -> Refusal {
    let broker = &broker.names.broker;
    let message = match shortage {
        Shortage::Bound => format!("{broker} has no room for more users: give some of them to another broker"),
        Shortage::Share => {
            format!("{}: delete users, or shorten their rules", shares::used_up(namespace, "users and rules", broker))
        }
    };
    Refusal { reason: TOO_MANY_USERS, message }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{
        broker::auth_needs::AuthNeeds,
        fixtures::{user, valid},
        users::judge::judge,
    };

    /// A ready user with so many rules of a kilobyte. Its name decides its age.
    fn of_team(namespace: &str, name: &str, rules: usize) -> Arc<MqttUser> {
        let allow = Vec::from_iter((0..rules).map(|n| json!({ "topic": format!("{namespace}/{n:0980}") })));
        let mut user =
            json!(*user(name, &json!({ "username": format!("{namespace}.{name}"), "allow": allow }).to_string()));
        user["metadata"]["namespace"] = json!(namespace);
        let ready = json!({ "type": "Ready", "status": "True", "reason": "Known", "message": "", "lastTransitionTime": "2027-01-01T00:00:00Z" });
        user["status"] = json!({ "conditions": [ready] });
        Arc::new(serde_json::from_value(user).unwrap())
    }

    #[test]
    fn rules_that_do_not_fit_are_refused_and_every_user_goes_on_working() {
        let teams = "[{name: lab, topicPrefixes: [lab/]}, {name: sales, topicPrefixes: [sales/]}]";
        let broker = valid(&format!("{{auth: {{confinedNamespaces: {teams}}}}}"));
        let users = |rules, of_sales: &[&str]| {
            let of_lab = (0..50).map(|number| of_team("lab", &format!("a{number:02}"), rules));
            Vec::from_iter(of_lab.chain(of_sales.iter().map(|name| of_team("sales", name, 100))))
        };
        let before = judge(&broker, &users(1, &["worker"]), &BTreeMap::new(), &AuthNeeds::default());
        let accounts = before.iter().map(|(_, verdict)| verdict.as_ref().unwrap());
        let stored = BTreeMap::from_iter(accounts.map(|account| (account.name.as_str(), account.rules.as_str())));

        let after = judge(&broker, &users(128, &["worker", "young"]), &stored, &AuthNeeds::default());
        let accounts = Vec::from_iter(after.iter().map(|(_, verdict)| verdict.as_ref().unwrap()));
        let refused = Vec::from_iter(accounts.iter().filter(|account| account.refused_edit.is_some()));
        assert_eq!(refused.len(), 23);
        assert!(
            refused.iter().all(|account| account.name.starts_with("lab.") && account.rules == stored[&*account.name])
        );
    }
}
