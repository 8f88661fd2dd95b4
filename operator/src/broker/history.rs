//! What all brokers of a cluster have been ready with, so that a revert finds its way back. It is a part of the cluster's record.
//! Deliberately absent: any decision (see `plan::version` and `plan::unready`).

use serde::{Deserialize, Serialize};

/// Templates that are remembered.
const TEMPLATES_MAX: usize = 8;
/// Images that are remembered, besides that of a resource which names none.
const IMAGES_MAX: usize = 8;

/// The history of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct History {
    /// Restart hashes, the latest first.
    templates: Vec<String>,
    /// The latest first.
    images: Vec<KnownImage>,
    /// The last image while the resource named none.
    pub unnamed_image: Option<String>,
    /// Stands for the URL of the database that they last had.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// The cluster version when the brokers last told it, or the one to which they are raising it; 0 if it is unknown.
    pub cluster_version: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct KnownImage {
    name: String,
    /// The newest cluster version that it supports.
    cluster_version_max: u32,
    /// The resource has named its repository. Otherwise that was the operator's default.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_named: bool,
}

impl History {
    /// Whether all brokers have been ready with this restart hash.
    pub(crate) fn has_worked(&self, restart_hash: &str) -> bool {
        self.templates.iter().any(|hash| hash == restart_hash)
    }

    /// The newest cluster version that an image supports, if the brokers have had it.
    pub(crate) fn cluster_version_max(&self, image: &str) -> Option<u32> {
        self.images.iter().find(|known| known.name == image).map(|known| known.cluster_version_max)
    }

    /// The latest image that supports the cluster version.
    pub(crate) fn latest_image(&self) -> Option<&String> {
        self.images.iter().find(|known| known.cluster_version_max >= self.cluster_version).map(|known| &known.name)
    }

    /// The images from the operator's default repositories, the latest first.
    pub(crate) fn default_images(&self) -> impl Iterator<Item = &String> {
        self.images.iter().filter(|known| !known.is_named).map(|known| &known.name)
    }

    /// Notes that all brokers serve with this restart hash and image, which the resource may have named.
    pub(crate) fn note(&mut self, restart_hash: &str, (image, is_named): (&str, bool), cluster_version_max: u32) {
        self.templates.retain(|hash| hash != restart_hash);
        self.templates.insert(0, restart_hash.to_owned());
        self.templates.truncate(TEMPLATES_MAX);

        self.images.retain(|known| known.name != image);
        self.images.insert(0, KnownImage { name: image.to_owned(), cluster_version_max, is_named });
        let older = self.images.split_off(IMAGES_MAX.min(self.images.len()));
        self.images.extend(older.into_iter().filter(|known| Some(&known.name) == self.unnamed_image.as_ref()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_history_is_cut_but_keeps_the_image_of_a_resource_that_names_none() {
        let mut history = History { unnamed_image: Some("0".to_owned()), ..History::default() };
        for number in 0..20 {
            history.note(&format!("hash {number}"), (&number.to_string(), false), number);
        }
        assert_eq!(["hash 11", "hash 12", "hash 19"].map(|hash| history.has_worked(hash)), [false, true, true]);
        assert_eq!(["0", "11", "12"].map(|image| history.cluster_version_max(image)), [Some(0), None, Some(12)]);
    }
}
