//! What keeps this machine from sending a whole kind of message.

use hypernode_core::types::contact::Contact;

/// Why this machine cannot send mail, and why it cannot call web addresses.
#[derive(Debug, Clone, Default)]
pub(super) struct UnavailableChannels {
    pub mail: Option<String>,
    pub pages: Option<String>,
}

impl UnavailableChannels {
    pub(super) fn for_contact(&self, contact: &Contact) -> Option<&str> {
        let why = if contact.web_host().is_some() { &self.pages } else { &self.mail };
        why.as_deref()
    }
}
