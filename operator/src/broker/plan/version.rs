//! Decides which image the brokers run.
//!
//! A resource that names none gets what its brokers ran when it last named none: neither an operator with another default nor an edit
//! that was reverted changes it. One that names only a version keeps the repository from which that version has worked.
//! An image that is known to be too old for the cluster version reaches no pod.

use crate::{
    broker::{cluster_record::ClusterRecord, image, observe::Observed},
    resources::MqttBrokerSpec,
};

/// The image of the brokers, and why it is not the one that the resource leads to.
pub(crate) fn decide(
    spec: &MqttBrokerSpec,
    observed: &Observed,
    record: &ClusterRecord,
    default: &str,
) -> (String, Option<String>) {
    let history = &record.history;
    let wanted = match (&spec.image, &spec.version) {
        (Some(image), None) => image.clone(),
        (Some(image), Some(version)) => format!("{image}:{version}"),
        (None, Some(version)) => {
            let before_history = || unnamed(observed, record).filter(|_| history.latest_image().is_none());
            let has_version = |image: &&String| **image == format!("{}:{version}", repository(image));
            let known = history.default_images().chain(before_history()).find(has_version);
            known.cloned().unwrap_or_else(|| format!("{}:{version}", repository(default)))
        }
        (None, None) => unnamed(observed, record).map_or(default, String::as_str).to_owned(),
    };
    let too_old = history.cluster_version_max(&wanted).filter(|max| *max < history.cluster_version);
    let Some((max, kept)) = too_old.zip(history.latest_image()) else { return (wanted, None) };
    let message = format!(
        "the brokers can't go back to {wanted}, which supports cluster versions up to {max}, since the upgrade to cluster version {} \
         is finalized: they keep running {kept}, so name that in image or version",
        history.cluster_version
    );
    (kept.clone(), Some(message))
}

/// Whether the resource says which image it wants.
pub(crate) fn names_image(spec: &MqttBrokerSpec) -> bool {
    spec.image.is_some() || spec.version.is_some()
}

/// The image for a resource that names none, unless it is the operator's default. An earlier operator has kept no history, so its pods
/// tell, and in a stopped cluster its template. That of a cluster which was never founded has never worked.
fn unnamed<'a>(observed: &'a Observed, record: &'a ClusterRecord) -> Option<&'a String> {
    let set = observed.stateful_set.as_deref();
    let own = observed.pods.iter().filter(|(ordinal, _)| !observed.taken.contains(ordinal));
    let of_pods = || image::in_service(own.map(|(_, pod)| &**pod), set, observed.at);
    let of_template = || set.and_then(image::of_stateful_set).or(record.image.as_ref());
    let history = &record.history;
    let remembered = history.unnamed_image.as_ref().or_else(|| history.latest_image());
    remembered.or_else(of_pods).or_else(|| of_template().filter(|_| may_have_data(observed, record)))
}

fn may_have_data(observed: &Observed, record: &ClusterRecord) -> bool {
    record.cluster_id.is_some() || observed.cluster_record.is_none()
}

/// An image without its tag or digest. A colon before the last slash belongs to the port of the registry.
fn repository(image: &str) -> &str {
    let image = image.split('@').next().unwrap_or(image);
    match image.rfind(':') {
        Some(colon) if !image[colon..].contains('/') => &image[..colon],
        _ => image,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{
        broker::names::IMAGE_ANNOTATION,
        fixtures::{Draft, pod, record, valid},
    };

    /// The image for a resource without one, in a cluster whose operator kept no history and whose template has the image `wrong`.
    fn without_history(pods: &[(&str, bool)], is_founded: bool) -> String {
        let mut draft = Draft::of("{image: wrong}");
        let built = draft.build();
        draft.observed.stateful_set = Some(Arc::new(built.stateful_set));
        draft.observed.cluster_record = Some(Arc::new(built.cluster_record));
        for (ordinal, (image, has_started)) in (0..).zip(pods) {
            let mut pod = Arc::unwrap_or_clone(pod(ordinal, false, image));
            pod.metadata.annotations.get_or_insert_default().insert(IMAGE_ANNOTATION.to_owned(), (*image).to_owned());
            pod.status = pod.status.filter(|_| *has_started);
            draft.observed.pods.push((ordinal, Arc::new(pod)));
        }
        let record = ClusterRecord { cluster_id: is_founded.then(|| "c1".to_owned()), ..record() };
        decide(&valid("{}").spec, &draft.observed, &record, "default").0
    }

    #[test]
    fn without_a_history_the_image_is_one_that_has_served() {
        assert_eq!(without_history(&[("wrong", false), ("old", true), ("old", true)], true), "old");
        assert_eq!(without_history(&[("wrong", false); 3], false), "default");
        assert_eq!(without_history(&[], true), "wrong", "a stopped cluster is not upgraded with its operator");
    }
}
