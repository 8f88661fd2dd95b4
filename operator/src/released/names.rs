//! The methods of [`Names`] that take a released listener.

use super::resources::{Listener, Released};
use crate::broker::names::Names;

impl Names {
    /// The Service through which clients reach a listener.
    pub fn service_of(&self, listener: &Listener) -> String {
        self.listener_service(&listener.to_working())
    }

    /// The Certificate of a listener whose issuer makes one.
    pub fn certificate(&self, listener: &Listener) -> String {
        self.listener_certificate(&listener.to_working())
    }
}
