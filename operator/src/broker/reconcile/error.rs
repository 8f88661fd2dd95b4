//! Why a reconcile ends before its last step.

use crate::{
    broker::{apply::ApplyError, peer_pki::PkiError, validate::Invalid},
    kubernetes::api_error,
};

/// Why a reconcile has failed and must be repeated.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The current state could not be read.
    #[error("cannot read the current state: {}", api_error::in_words(.0))]
    Observe(#[source] Box<kube::Error>),
    /// An object could not be applied.
    #[error(transparent)]
    Apply(#[from] ApplyError),
    /// Credentials could not be created.
    #[error(transparent)]
    Pki(#[from] PkiError),
    /// Acting on a part of the cluster record could move ports or change the image, and would overwrite the rest.
    #[error(
        "cannot read {} in Secret {secret}, so nothing is changed: run the version of the operator that wrote it, or restore the Secret",
        keys.join(", ")
    )]
    Record { secret: String, keys: Vec<&'static str> },
    /// An object of a restored resource has yet to come.
    #[error("waiting up to a minute for Velero to restore {0}")]
    Restoring(String),
    /// The status could not be written.
    #[error("cannot write the status of {name}: {}", api_error::in_words(source))]
    Status { name: String, source: Box<kube::Error> },
}

impl Error {
    /// A failure to read from the API server.
    pub(super) fn observe(error: kube::Error) -> Self {
        Self::Observe(Box::new(error))
    }

    /// A short reason for metrics and conditions.
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Self::Observe(_) => "ObserveFailed",
            Self::Apply(error) => error.reason(),
            Self::Pki(_) => "CertificateFailed",
            Self::Record { .. } => "RecordUnreadable",
            Self::Restoring(_) => "Restoring",
            Self::Status { .. } => "StatusFailed",
        }
    }

    /// Whether the reconcile was only based on outdated objects.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(self, Self::Apply(error) if error.is_conflict())
    }
}

/// Why a resource that has passed validation is not carried out.
#[derive(Debug, derive_more::From)]
pub(super) enum Abort {
    /// The resource does not fit the cluster that exists. Only a change of the resource helps.
    Invalid(Invalid),
    /// The reconcile is to be repeated.
    Failed(Error),
}
