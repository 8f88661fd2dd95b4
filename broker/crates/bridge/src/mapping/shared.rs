//! What all elements of one message share. Without it, each would read the payload again.

use std::cell::RefCell;
use std::collections::HashMap;

use super::program::OperandValue;
use super::value::Value;

#[derive(Default)]
pub(super) struct Shared<'a> {
    /// The results of the expressions that need no element, by their source.
    pub results: Cache<Result<Value<'a>, String>>,
    pub operands: Cache<OperandValue>,
}

pub(super) struct Cache<T>(RefCell<HashMap<String, T>>);

impl<T> Default for Cache<T> {
    fn default() -> Cache<T> {
        Cache(RefCell::default())
    }
}

impl<T: Clone> Cache<T> {
    pub(super) fn get_or_insert(&self, name: &str, evaluate: impl FnOnce() -> T) -> T {
        if let Some(known) = self.0.borrow().get(name) {
            return known.clone();
        }
        let value = evaluate();
        self.0.borrow_mut().insert(name.to_owned(), value.clone());
        value
    }
}
