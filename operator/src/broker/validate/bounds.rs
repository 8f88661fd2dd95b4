//! Limits of the fields that have no schema. They are checked before such a field is merged, or sent to a broker's parser.

use serde_json::{Map, Value};

use super::ValidationError;
use crate::resources::MqttBrokerSpec;

/// Bytes of `config` as JSON. Brokers check a configuration file of up to twice as many.
const CONFIG_BYTES_MAX: usize = 32 << 10;
/// Bytes of `podTemplate` as JSON.
const POD_TEMPLATE_BYTES_MAX: usize = 128 << 10;
/// Levels of objects and lists. The deepest field of a pod template has about ten.
const DEPTH_MAX: usize = 16;
/// Elements of a list: the time of a merge by name grows with their square.
const LIST_LENGTH_MAX: usize = 1000;

pub(super) fn exceeded(spec: &MqttBrokerSpec) -> Vec<ValidationError> {
    [("spec.config", &spec.config, CONFIG_BYTES_MAX), ("spec.podTemplate", &spec.pod_template, POD_TEMPLATE_BYTES_MAX)]
        .into_iter()
        .filter_map(|(field, object, bytes_max)| {
            Some(ValidationError { field: field.to_owned(), message: excess(object, bytes_max)? })
        })
        .collect()
}

fn excess(object: &Map<String, Value>, bytes_max: usize) -> Option<String> {
    object.values().find_map(|value| excess_below(value, 2)).or_else(|| {
        let bytes = serde_json::to_vec(object).map_or(0, |text| text.len());
        (bytes > bytes_max).then(|| format!("has {bytes} bytes as JSON, at most {bytes_max} are allowed: shorten it"))
    })
}

fn excess_below(value: &Value, depth: usize) -> Option<String> {
    match value {
        Value::Array(_) | Value::Object(_) if depth > DEPTH_MAX => {
            Some(format!("is nested deeper than {DEPTH_MAX} levels: write it with fewer"))
        }
        Value::Array(list) if list.len() > LIST_LENGTH_MAX => {
            Some(format!("has a list of {} elements, at most {LIST_LENGTH_MAX} are allowed: shorten it", list.len()))
        }
        Value::Array(list) => list.iter().find_map(|element| excess_below(element, depth + 1)),
        Value::Object(object) => object.values().find_map(|value| excess_below(value, depth + 1)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{broker::validate::validate, fixtures::broker};

    fn refusal(spec: Value) -> String {
        validate(&broker(&spec.to_string())).err().map(|invalid| invalid.to_string()).unwrap_or_default()
    }

    #[test]
    fn each_limit_is_reached_and_not_passed() {
        let nested = |depth: usize| json!({ "config": (0..depth).fold(json!(1), |inner, _| json!({ "a": inner })) });
        assert_eq!(refusal(nested(DEPTH_MAX)), "");
        assert_eq!(refusal(nested(DEPTH_MAX + 1)), "spec.config: is nested deeper than 16 levels: write it with fewer");

        let sized = |bytes: usize| json!({ "config": { "a": "x".repeat(bytes - r#"{"a":""}"#.len()) } });
        assert_eq!(refusal(sized(CONFIG_BYTES_MAX)), "");
        assert!(refusal(sized(CONFIG_BYTES_MAX + 1)).starts_with("spec.config: has 32769 bytes"));

        let listed = |length: usize| json!({ "podTemplate": { "spec": { "tolerations": vec![json!({}); length] } } });
        assert_eq!(refusal(listed(LIST_LENGTH_MAX)), "");
        assert!(refusal(listed(LIST_LENGTH_MAX + 1)).starts_with("spec.podTemplate: has a list of 1001 elements"));

        let annotations = json!({ "a": "x".repeat(POD_TEMPLATE_BYTES_MAX) });
        let refused = refusal(json!({ "podTemplate": { "metadata": { "annotations": annotations } } }));
        assert!(refused.contains("at most 131072 are allowed"), "{refused}");
    }
}
