//! Refuses a query parameter that an operation does not have. A misspelt filter would otherwise select everything.

use std::sync::LazyLock;

use axum::extract::{Query, Request};
use axum::http::{Method, Uri};
use axum::middleware::Next;
use axum::response::Response;
use serde_json::Value;

use super::audit_notes::Unproven;
use super::authorization::Caller;
use super::bad_request;

/// What the OpenAPI document says of an operation.
struct Operation {
    method: String,
    /// Below `/api/v1`, with `{name}` for any segment.
    path: String,
    parameters: Vec<String>,
}

static OPERATIONS: LazyLock<Vec<Operation>> = LazyLock::new(|| operations(&mqtt_admin_api::openapi::document()));

pub(super) async fn refuse_unknown(request: Request, next: Next) -> Response {
    let Some(what) = describe_unknown(request.method(), request.uri()) else { return next.run(request).await };
    let mut response = bad_request(&what);
    if matches!(request.extensions().get::<Caller>(), Some(Caller::Password { .. } | Caller::Token(_))) {
        response.extensions_mut().insert(Unproven);
    }
    response
}

/// Names the first unknown parameter, and the known ones. A request that is no operation is left to the router.
fn describe_unknown(method: &Method, uri: &Uri) -> Option<String> {
    uri.query()?;
    let method = if *method == Method::HEAD { "GET" } else { method.as_str() };
    let operation = OPERATIONS.iter().find(|one| one.method.eq_ignore_ascii_case(method) && one.is_at(uri.path()))?;
    let Query(given) = Query::<Vec<(String, String)>>::try_from_uri(uri).ok()?;
    let (name, _) = given.iter().find(|(name, _)| !operation.parameters.contains(name))?;
    let known = if operation.parameters.is_empty() { "none".to_owned() } else { operation.parameters.join(", ") };
    Some(format!("the query parameter {name:?} is unknown; this request takes {known}"))
}

fn operations(document: &Value) -> Vec<Operation> {
    let mut all = Vec::new();
    for (path, methods) in document["paths"].as_object().into_iter().flatten() {
        for (method, operation) in methods.as_object().into_iter().flatten() {
            let in_query = operation["parameters"].as_array().into_iter().flatten().filter(|one| one["in"] == "query");
            let parameters = in_query.filter_map(|one| one["name"].as_str()).map(str::to_owned).collect();
            all.push(Operation { method: method.clone(), path: path.clone(), parameters });
        }
    }
    all
}

impl Operation {
    fn is_at(&self, path: &str) -> bool {
        self.path.split('/').count() == path.split('/').count()
            && self.path.split('/').zip(path.split('/')).all(|(own, given)| own.starts_with('{') || own == given)
    }
}
