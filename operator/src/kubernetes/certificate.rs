//! The part of cert-manager's `Certificate` that the operator sets. If the CRD is not installed, there is none.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::CustomResource;
use serde::{Deserialize, Serialize};

use crate::resources::IssuerRef;

/// The usage of the certificate of an `MqttUser`.
pub(crate) const CLIENT_USAGE: &str = "client auth";

/// A certificate that cert-manager makes and renews.
#[derive(CustomResource, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(group = "cert-manager.io", version = "v1", kind = "Certificate", namespaced, schema = "disabled")]
#[kube(status = "CertificateStatus")]
#[serde(rename_all = "camelCase")]
pub(crate) struct CertificateSpec {
    /// The Secret that gets it.
    pub secret_name: String,
    /// The common name of its subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub common_name: Option<String>,
    /// What it may be used for; none stands for a server.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub usages: Vec<String>,
    /// The names that it is valid for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dns_names: Vec<String>,
    /// Who signs it.
    pub issuer_ref: IssuerRef,
    /// Fields that others have set.
    #[serde(flatten)]
    pub further: BTreeMap<String, serde_json::Value>,
}

/// What cert-manager says of a certificate.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct CertificateStatus {
    /// The end of the certificate that is in the Secret; absent while there is none.
    pub(crate) not_after: Option<Time>,
}

impl CertificateSpec {
    /// Whether it is that of an `MqttUser`, not of a listener.
    pub(crate) fn is_for_client(&self) -> bool {
        self.dns_names.is_empty() && self.usages.iter().any(|usage| usage == CLIENT_USAGE)
    }
}
