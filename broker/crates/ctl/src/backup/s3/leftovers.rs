//! The uploads of an object that are neither complete nor aborted. They take space, and no listing of objects shows them.

use std::time::Duration;

use hyper::Method;
use object_store::multipart::MultipartStore as _;
use object_store::path::Path;
use object_store::signer::{SignedUrlOptions, Signer as _};
use object_store::{Error, MultipartId};

use super::{Object, element};

/// It allows for a clock that is wrong.
const SIGNATURE_LIFETIME: Duration = Duration::from_secs(900);

impl Object {
    /// The first page of them. None are found without the right to list uploads, which no backup needs.
    pub(in crate::backup) fn open_uploads(&self) -> Vec<MultipartId> {
        let transport = self.bucket.transport.clone();
        // The library lacks this request, but signs any.
        let listing = self.start(|store, key| async move {
            let options = SignedUrlOptions::new().with_query([("prefix", key.to_string()), ("uploads", String::new())]);
            let url = store.signed_url_opts(Method::GET, &Path::default(), SIGNATURE_LIFETIME, &options).await?;
            Ok(transport.try_get(url.as_str()).await)
        });
        let listing = self.wait(listing).ok().flatten().unwrap_or_default();
        uploads_of(self.key.as_ref(), &String::from_utf8_lossy(&listing))
    }

    pub(in crate::backup) fn abort(&self, id: &str) {
        let id = id.to_owned();
        let aborted = self.start(|store, key| async move {
            match store.abort_multipart(&key, &id).await {
                Err(Error::NotFound { .. }) => Ok(()),
                aborted => aborted,
            }
        });
        if let Err(error) = self.wait(aborted) {
            tracing::warn!("the parts of {self} may take space until a lifecycle rule removes them: {error:#}");
        }
    }
}

fn uploads_of(key: &str, listing: &str) -> Vec<MultipartId> {
    let text = |upload: &str, name: &str| element(upload, name).map(unescaped);
    let uploads = listing.split("<Upload>").skip(1).filter(|upload| text(upload, "Key").as_deref() == Some(key));
    // Some servers take an abort without an id for the deletion of the object.
    uploads.filter_map(|upload| text(upload, "UploadId")).filter(|id| !id.is_empty()).collect()
}

fn unescaped(text: &str) -> String {
    let entities = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&#34;", "\""), ("&apos;", "'"), ("&#39;", "'")];
    entities.into_iter().fold(text.to_owned(), |text, (entity, sign)| text.replace(entity, sign)).replace("&amp;", "&")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_uploads_of_exactly_this_key_are_found() {
        let upload = |(key, id)| format!("<Upload><Key>{key}</Key><UploadId>{id}</UploadId></Upload>");
        let listing = [("a&amp;b", "1"), ("a&amp;b2", "2"), ("a&amp;b", ""), ("a&amp;b", "3")].map(upload).concat();
        assert_eq!(uploads_of("a&b", &listing), ["1", "3"]);
    }
}
