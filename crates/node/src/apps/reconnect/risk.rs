//! Warns while a new internet address would split the network, because after the split it is too
//! late to agree on a mailbox or a DNS name. Also builds the warning about a closed port.

use hypernode_core::report::health::Reason;

use crate::settings::mailbox::MailboxChoice;

/// What matters about this node, or about a member in another home.
pub(super) struct Home {
    pub member: String,
    pub has_name: bool,
    pub has_open_port: Option<bool>,
    /// `None` if its owner has not chosen, or its version has no mailbox.
    pub mailbox: Option<MailboxChoice>,
}

impl Home {
    fn may_have_open_port(&self) -> bool {
        self.has_open_port != Some(false)
    }
}

/// Returns a warning if the homes could not find each other again after their IP addresses change.
pub(super) fn find_warning(own: &Home, others: &[Home]) -> Option<Reason> {
    let all = others.iter().chain([own]);
    // A home with a DNS name can always be found, unless its port is closed.
    if others.is_empty() || all.clone().any(|home| home.has_name && home.may_have_open_port()) {
        return None;
    }

    let mut open = all.filter(|home| home.has_open_port == Some(true));
    let risk = match (open.next(), open.next()) {
        (Some(only), None) => format!("if {}'s home gets a new internet address", only.member),
        // Two open ports rarely move at once, so do not warn an owner who has made a choice.
        (Some(_), Some(_)) if own.mailbox.is_some() => return None,
        _ => "if their internet addresses change".to_owned(),
    };

    let advice = "Turn the mailbox on (in the settings, or with `hypernode reconnect --mailbox on`), \
                  or give a home with an open port a DNS name";
    let (code, advice) = match &own.mailbox {
        None => ("bare_address", advice.to_owned()),
        Some(MailboxChoice::Off) => ("mailbox_off", advice.to_owned()),
        Some(MailboxChoice::Server(ours)) => {
            // Two homes with closed ports could not dial each other anyway.
            let Home { member, mailbox, .. } = others.iter().find(|other| {
                other.mailbox != own.mailbox
                    && (own.may_have_open_port() || other.may_have_open_port())
            })?;
            let advice = match mailbox {
                None => format!("Ask {member} to update the board, and to turn the mailbox on"),
                Some(MailboxChoice::Off) => format!("Ask {member} to turn the mailbox on, too"),
                Some(MailboxChoice::Server(theirs)) => {
                    format!("Your mailbox is at {ours} and {member}'s at {theirs}: agree on one")
                }
            };
            ("bare_address", advice)
        }
    };

    Some(Reason::new(code, format!("the homes lose each other {risk}. {advice}")))
}

/// The warning about members that run and cannot connect. `was_own_open` is the last test's result.
pub(super) fn describe_blocked_port(members: &[String], was_own_open: Option<bool>) -> Reason {
    let router = match was_own_open {
        Some(true) => "your router",
        Some(false) | None => "the router of the home that had the open port",
    };
    let text = format!(
        "this board cannot connect to {}, although power and internet work at both ends. Check the \
         port forwarding in {router}",
        members.join(", ")
    );
    Reason::new("port_blocked", text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn home(is_open: bool, has_name: bool, mailbox: &str) -> Home {
        let (member, mailbox) = ("ben".to_owned(), MailboxChoice::parse(mailbox).ok());
        Home { member, has_name, has_open_port: Some(is_open), mailbox }
    }

    #[test]
    fn only_a_common_mailbox_a_name_at_an_open_port_or_a_second_port_ends_the_warning() {
        let warns = |other| find_warning(&home(true, false, "on"), &[other]).is_some();
        assert!(!warns(home(false, false, "on")) && !warns(home(true, false, "off")));
        assert!(warns(home(false, true, "off")) && warns(home(false, false, "https://a.example")));
        assert!(find_warning(&home(false, false, ""), &[home(true, true, "")]).is_none());
        assert!(find_warning(&home(true, false, ""), &[]).is_none());
    }
}
