//! Reads the few values that we need from a router's XML. It builds no tree and expands no entity
//! that a document declares.

use xmlparser::{ElementEnd, Token, Tokenizer};

/// The end of each element, up to the first error: its name without a prefix, and the text just
/// before it.
pub(crate) fn elements(document: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut opened = "";
    let mut text = "";
    // Routers put spaces before the declaration, and zeros after the end.
    let tokens = Tokenizer::from(document.trim_start()).map_while(Result::ok);
    tokens.filter_map(move |token| {
        match token {
            Token::ElementStart { local, .. } => {
                opened = local.as_str();
                text = "";
            }
            Token::Text { text: found } | Token::Cdata { text: found, .. } => {
                let found = found.as_str().trim();
                if !found.is_empty() {
                    text = found;
                }
            }
            Token::ElementEnd { end: ElementEnd::Empty, .. } => return Some((opened, "")),
            Token::ElementEnd { end: ElementEnd::Close(_, local), .. } => {
                return Some((local.as_str(), std::mem::take(&mut text)));
            }
            _ => {}
        }
        None
    })
}

/// The text of the first element with this name.
pub(crate) fn element_text<'a>(document: &'a str, name: &str) -> Option<&'a str> {
    let (_, text) = elements(document).find(|(found, _)| *found == name)?;
    Some(text)
}
