//! What the API server answered, for people: `kube` adds its answer's debug text to the message, which belongs in no condition.

/// The error as one sentence.
pub(crate) fn in_words(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) if !status.message.is_empty() => status.message.clone(),
        kube::Error::Api(status) => format!("the API server answered {} {}", status.code, status.reason),
        error => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    #[test]
    fn an_answer_is_told_without_its_debug_text() {
        let error = |message: &str| kube::Error::Api(Status::failure(message, "Forbidden").with_code(403).boxed());
        assert_eq!(in_words(&error("exceeded quota: pods")), "exceeded quota: pods");
        assert_eq!(in_words(&error("")), "the API server answered 403 Forbidden");
    }
}
