//! Applies the resource's merge patch to the pod template. Pure.
//!
//! Objects are merged key by key. Lists of named elements are merged by name, so that the patch can add a sidecar, a variable or a
//! volume without repeating the others; other lists are replaced. `null` removes a value, and so does `$patch: delete`, which
//! `kubectl apply` does not drop; `$patch: replace` as an element has the others replace the whole list.

use k8s_openapi::api::core::v1::PodTemplateSpec;
use serde_json::{Map, Value};

/// What Kubernetes' own strategic merge patches call their orders.
const ORDER: &str = "$patch";

/// Fields that identify an element of a list, in the order in which they are tried.
const ELEMENT_KEYS: [&str; 5] = ["name", "mountPath", "topologyKey", "containerPort", "key"];

/// The patched template. A patch that does not result in a valid pod template was already refused.
pub(super) fn patched(template: PodTemplateSpec, patch: &Map<String, Value>) -> PodTemplateSpec {
    if patch.is_empty() {
        return template;
    }
    let Ok(mut json) = serde_json::to_value(&template) else {
        return template;
    };
    merge(&mut json, &Value::Object(patch.clone()));
    drop_deletions(&mut json);
    serde_json::from_value(json).unwrap_or(template)
}

/// Removes the fields that have `$patch: delete` as their value, which a number or a string can't be read from.
pub(crate) fn drop_deletions(value: &mut Value) {
    match value {
        Value::Object(object) => {
            object.retain(|_, value| !is_ordered(value, "delete"));
            object.values_mut().for_each(drop_deletions);
        }
        Value::Array(list) => list.iter_mut().for_each(drop_deletions),
        _ => {}
    }
}

fn merge(base: &mut Value, patch: &Value) {
    match (base, patch) {
        (Value::Object(base), Value::Object(patch)) => {
            for (key, value) in patch {
                if value.is_null() || is_ordered(value, "delete") {
                    base.remove(key);
                } else {
                    merge(base.entry(key.clone()).or_insert(Value::Null), value);
                }
            }
        }
        (Value::Array(base), Value::Array(patch)) if patch.iter().any(|element| is_ordered(element, "replace")) => {
            *base = patch.iter().filter(|element| !is_ordered(element, "replace")).cloned().collect();
        }
        (Value::Array(base), Value::Array(patch)) if element_key(base, patch).is_some() => {
            let key = element_key(base, patch).unwrap_or_default();
            for element in patch {
                if is_ordered(element, "delete") {
                    base.retain(|one| one.get(key) != element.get(key));
                    continue;
                }
                match base.iter_mut().find(|one| one.get(key) == element.get(key)) {
                    Some(one) => merge(one, element),
                    None => base.push(element.clone()),
                }
            }
        }
        (base, patch) => *base = patch.clone(),
    }
}

fn is_ordered(value: &Value, order: &str) -> bool {
    value.get(ORDER).is_some_and(|ordered| ordered == order)
}

fn element_key(base: &[Value], patch: &[Value]) -> Option<&'static str> {
    ELEMENT_KEYS.into_iter().find(|key| base.iter().chain(patch).all(|element| element.get(key).is_some()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn patch(patch: Value) -> Value {
        let template = json!({
            "metadata": {"labels": {"a": "b"}},
            "spec": {
                "terminationGracePeriodSeconds": 60,
                "containers": [{"name": "mqtt-broker", "image": "i", "args": ["--x"], "env": [{"name": "A", "value": "1"}]}],
            },
        });
        let template = serde_json::from_value(template).unwrap();
        serde_json::to_value(patched(template, patch.as_object().unwrap())).unwrap()
    }

    #[test]
    fn what_has_a_name_is_merged_by_it() {
        let patched = patch(json!({"spec": {
            "priorityClassName": "high",
            "containers": [{"name": "mqtt-broker", "env": [{"name": "B", "value": "2"}]}, {"name": "sidecar", "image": "s"}],
        }}));
        let containers = patched["spec"]["containers"].as_array().unwrap();
        assert_eq!(containers.len(), 2);
        assert_eq!(containers[0]["image"], "i");
        assert_eq!(containers[0]["env"], json!([{"name": "A", "value": "1"}, {"name": "B", "value": "2"}]));
        assert_eq!(patched["spec"]["priorityClassName"], "high");
        assert_eq!(patched["metadata"]["labels"], json!({"a": "b"}));
    }

    #[test]
    fn orders_remove_and_replace_where_null_does_not_arrive() {
        let env = |order: Value| {
            let patched = patch(json!({"spec": {"containers": [{"name": "mqtt-broker", "env": order}]}}));
            patched["spec"]["containers"][0]["env"].clone()
        };
        assert_eq!(env(json!([{"name": "A", "$patch": "delete"}])), json!([]));
        assert_eq!(
            env(json!([{"$patch": "replace"}, {"name": "C", "value": "3"}])),
            json!([{"name": "C", "value": "3"}])
        );
        let patched = patch(json!({"metadata": {"labels": {"$patch": "delete"}}}));
        assert_eq!(patched["metadata"].get("labels"), None);
        let patched = patch(json!({"spec": {"securityContext": {"fsGroup": {"$patch": "delete"}, "runAsUser": 1}}}));
        assert_eq!(patched["spec"]["securityContext"], json!({"runAsUser": 1}), "there was nothing to delete");
    }

    #[test]
    fn what_has_none_is_replaced_and_null_removes() {
        let patched = patch(json!({"spec": {
            "terminationGracePeriodSeconds": null,
            "containers": [{"name": "mqtt-broker", "args": ["--y", "--z"]}],
        }}));
        assert_eq!(patched["spec"]["containers"][0]["args"], json!(["--y", "--z"]));
        assert_eq!(patched["spec"].get("terminationGracePeriodSeconds"), None);
    }
}
