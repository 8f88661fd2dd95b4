//! The events of libyaml, one at a time. `serde_yaml` is built on it, but does not offer them.

use std::ffi::CStr;
use std::marker::PhantomData;
use std::mem::MaybeUninit;
use std::ptr::NonNull;

use unsafe_libyaml as unsafe_yaml;

/// What the scanner has found. `bytes` counts the tag, and the value of a scalar.
pub(super) enum Event {
    Scalar { anchor: Option<String>, bytes: u64 },
    CollectionStart { anchor: Option<String>, bytes: u64 },
    CollectionEnd,
    Alias(String),
    Other,
}

/// The events of a text with their lines, up to its end or its first error.
pub(super) struct Events<'t> {
    /// Not a `Box`, because the parser has a pointer to itself.
    parser: NonNull<unsafe_yaml::yaml_parser_t>,
    text: PhantomData<&'t str>,
}

impl Events<'_> {
    pub(super) fn of(text: &str) -> Events<'_> {
        let parser = NonNull::from(Box::leak(Box::<unsafe_yaml::yaml_parser_t>::new_uninit())).cast();
        // SAFETY: the memory is a parser's, which the first call initializes; that cannot fail, since the library aborts without
        // memory. The text outlives the parser.
        unsafe {
            let _ = unsafe_yaml::yaml_parser_initialize(parser.as_ptr());
            unsafe_yaml::yaml_parser_set_encoding(parser.as_ptr(), unsafe_yaml::YAML_UTF8_ENCODING);
            unsafe_yaml::yaml_parser_set_input_string(parser.as_ptr(), text.as_ptr(), text.len() as u64);
        }
        Events { parser, text: PhantomData }
    }
}

impl Iterator for Events<'_> {
    type Item = (usize, Event);

    fn next(&mut self) -> Option<(usize, Event)> {
        let mut raw = MaybeUninit::<unsafe_yaml::yaml_event_t>::uninit();
        // SAFETY: the parser is initialized, and on success so is the event, which is deleted after it was copied.
        unsafe {
            if unsafe_yaml::yaml_parser_parse(self.parser.as_ptr(), raw.as_mut_ptr()).fail {
                return None;
            }
            let raw = raw.assume_init_mut();
            let found = copy(raw).map(|event| (raw.start_mark.line as usize + 1, event));
            unsafe_yaml::yaml_event_delete(raw);
            found
        }
    }
}

impl Drop for Events<'_> {
    fn drop(&mut self) {
        // SAFETY: the parser is initialized and not used again, and its memory is the box that `of` has leaked.
        unsafe {
            unsafe_yaml::yaml_parser_delete(self.parser.as_ptr());
            drop(Box::from_raw(self.parser.cast::<MaybeUninit<unsafe_yaml::yaml_parser_t>>().as_ptr()));
        }
    }
}

/// `None` after the end of the text.
///
/// # Safety
/// The parser has returned the event, and it was not deleted.
unsafe fn copy(event: &unsafe_yaml::yaml_event_t) -> Option<Event> {
    // SAFETY: the type of an event says which field of its union is set, and its anchor and tag are null or end with 0.
    unsafe {
        let text = |at: *mut u8| (!at.is_null()).then(|| CStr::from_ptr(at.cast()).to_string_lossy().into_owned());
        let length = |at| text(at).map_or(0, |text| text.len() as u64);
        let start = |anchor, tag| Event::CollectionStart { anchor: text(anchor), bytes: length(tag) };
        let data = &event.data;
        Some(match event.type_ {
            unsafe_yaml::YAML_NO_EVENT => return None,
            unsafe_yaml::YAML_SCALAR_EVENT => {
                Event::Scalar { anchor: text(data.scalar.anchor), bytes: length(data.scalar.tag) + data.scalar.length }
            }
            unsafe_yaml::YAML_SEQUENCE_START_EVENT => start(data.sequence_start.anchor, data.sequence_start.tag),
            unsafe_yaml::YAML_MAPPING_START_EVENT => start(data.mapping_start.anchor, data.mapping_start.tag),
            unsafe_yaml::YAML_SEQUENCE_END_EVENT | unsafe_yaml::YAML_MAPPING_END_EVENT => Event::CollectionEnd,
            unsafe_yaml::YAML_ALIAS_EVENT => Event::Alias(text(data.alias.anchor).unwrap_or_default()),
            _ => Event::Other,
        })
    }
}
