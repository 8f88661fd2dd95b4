//! Decides which volume claim to resize, and the size of new ones. Deliberately absent: shrinking, which the schema refuses.

use k8s_openapi::api::{apps::v1::StatefulSet, core::v1::PersistentVolumeClaim};
use kube::ResourceExt;

use crate::{broker::names::CLAIM_SIZE_ANNOTATION, kubernetes::quantity};

/// The size for the claim template. Another one than the present replaces the StatefulSet, so it waits until `may_replace`.
pub(crate) fn for_new_claims(present: Option<&StatefulSet>, wanted: &str, may_replace: bool) -> String {
    let stays = |size: &&str| !may_replace || quantity::milli(size) == quantity::milli(wanted);
    present.and_then(template_size).filter(stays).unwrap_or(wanted).to_owned()
}

/// The size that a StatefulSet's claim template was made for; none if it has no such template.
pub(crate) fn template_size(set: &StatefulSet) -> Option<&str> {
    let template = set.spec.as_ref()?.volume_claim_templates.as_ref()?.first()?;
    set.annotations().get(CLAIM_SIZE_ANNOTATION).map(String::as_str).or_else(|| asked(template))
}

/// The first claim, by ordinal, that is smaller than wanted.
pub(crate) fn to_grow<'a>(
    claims: impl IntoIterator<Item = &'a PersistentVolumeClaim>,
    wanted: &str,
) -> Option<&'a PersistentVolumeClaim> {
    let wanted = quantity::milli(wanted)?;
    claims.into_iter().find(|claim| {
        let asked = asked(claim).and_then(quantity::milli);
        claim.metadata.deletion_timestamp.is_none() && asked.is_some_and(|asked| asked < wanted)
    })
}

/// The most that any claim asks for, as it is written there.
pub(crate) fn largest<'a>(claims: impl IntoIterator<Item = &'a PersistentVolumeClaim>) -> Option<String> {
    claims.into_iter().filter_map(asked).max_by_key(|size| quantity::milli(size)).map(str::to_owned)
}

/// The size that a claim asks for.
pub(crate) fn asked(claim: &PersistentVolumeClaim) -> Option<&str> {
    let requests = claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?;
    requests.get("storage").map(|size| size.0.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_smaller_grows() {
        let claims: Vec<PersistentVolumeClaim> = ["2Gi", "1024Mi", "512Mi"]
            .iter()
            .map(|size| {
                serde_yaml::from_str(&format!(
                    "{{metadata: {{name: c{size}}}, spec: {{resources: {{requests: {{storage: {size}}}}}}}}}"
                ))
                .unwrap()
            })
            .collect();
        let name = |wanted| to_grow(&claims, wanted).and_then(|claim| claim.metadata.name.clone());
        assert_eq!(name("512Mi"), None);
        assert_eq!(name("1Gi").as_deref(), Some("c512Mi"));
        assert_eq!(name("2Gi").as_deref(), Some("c1024Mi"));
        assert_eq!(name("4Gi").as_deref(), Some("c2Gi"));
        assert_eq!(largest(&claims).as_deref(), Some("2Gi"));
    }
}
