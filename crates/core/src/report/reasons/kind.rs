//! What is known about a health reason from its code alone: how bad it is, whether the owner gets
//! an alert, and how to explain it. `reasons.rs` lists the files with the rows.

use serde::Serialize;

use crate::contract::status::PortStatus;
use crate::report::facts::Facts;
use crate::report::health::{Health, Reason};

/// One row of the table of health reasons.
#[derive(Debug, Clone, Copy)]
pub struct ReasonKind {
    pub code: &'static str,
    /// The health that usually follows. `meaning` names the exceptions.
    pub health: Health,
    /// When the node gives this reason, in Markdown for the manual.
    pub meaning: &'static str,
    pub alert: AlertKind,
    /// Whether the alert is sent at once. Otherwise the reason must last for a while.
    pub is_urgent: bool,
    /// Whether the reason reports something that has happened. Each new text is then a new alert,
    /// and there is no all-clear.
    pub is_one_off: bool,
    /// Whether the reason often comes and goes by itself.
    pub(super) is_unsteady: bool,
    /// On a coin's network, the alert waits until the reason has lasted for this many rounds.
    pub(super) patience_rounds: u64,
    /// Whether a coin's holders get no alert, since only its maintainers can act on it.
    pub(super) is_for_maintainers: bool,
    /// Whether a dead internet connection cannot be the cause.
    pub is_local: bool,
    /// Whether the reason is about the whole network, so that every node gives it.
    pub is_about_network: bool,
    /// Whether the reason keeps seals from coming, or from reaching this node.
    pub(super) stops_seals: bool,
    /// Whether a restore causes the reason. It is left out then, since its advice would mislead.
    pub(crate) follows_from_restore: bool,
    /// Returns the reason's text if a node with these facts has the reason.
    check: fn(&Facts) -> Option<String>,
    /// Like `check`, for a reason that each port can have.
    port_check: fn(&PortStatus) -> Option<String>,
    hint_alerts: HintAlerts,
    words: Explanation,
    /// The title and advice among strangers, if those for friends do not fit.
    public_words: Option<(&'static str, &'static str)>,
    /// The advice while the reason is a normal part of starting.
    starting_advice: Option<&'static str>,
    /// The title while the reason is a hint of the calendar.
    waiting_title: Option<&'static str>,
}

/// A reason in words for an owner who has no terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Explanation {
    pub title: &'static str,
    /// What to do. `None` if the reason's own text says it better, since that has the figures.
    pub advice: Option<&'static str>,
    /// The label and the target of a link to the part of the page that helps.
    pub link: Option<(&'static str, &'static str)>,
    kind: Attention,
}

/// The event under which `hypernode watch` reports a reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlertKind {
    Trouble,
    SealLate,
    Disk,
    Clock,
    Update,
    DecisionOpen,
}

/// How the page shows a reason, beyond what its health says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Attention {
    /// The reason replaces "All is well", and is listed among the owner's tasks.
    Warning,
    Task,
    Tip,
    /// The reason ends by itself.
    Progress,
    /// The reason explains other ones, and is shown with them.
    Cause,
    /// The reason is a stage of joining, and replaces the troubles that every newcomer has.
    Joining,
    /// The reason ends an attempt to join, and replaces the troubles that follow from that.
    Rejected,
    /// The page has a better way to show the same.
    Silent,
}

/// Where a reason raises an alert although it leaves the node healthy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HintAlerts {
    Nowhere,
    AmongFriends,
    Everywhere,
}

impl Reason {
    /// A reason with the health that the table gives to its code.
    pub fn new(code: &str, text: impl Into<String>) -> Reason {
        let kind = ReasonKind::of(code);
        debug_assert_eq!(kind.code, code, "each reason has a row in the table of reasons.rs");
        Reason { code: code.to_owned(), health: kind.health, text: text.into() }
    }

    /// The row of this reason in the table.
    pub fn kind(&self) -> &'static ReasonKind {
        ReasonKind::of(&self.code)
    }

    /// The words for the owner. `is_public` says that the members are strangers to each other.
    pub fn explain(&self, is_public: bool) -> Explanation {
        let kind = self.kind();
        if is_wait(self)
            && let Some(title) = kind.waiting_title
        {
            // The reason's own text names the time.
            return Explanation { title, advice: None, link: None, kind: Attention::Progress };
        }

        let (title, advice) = if self.health == Health::Starting
            && let Some(advice) = kind.starting_advice
        {
            ("This board is starting", advice)
        } else if is_public && let Some(public_words) = kind.public_words {
            public_words
        } else {
            return kind.words;
        };
        Explanation { title, advice: Some(advice), link: None, ..kind.words }
    }

    /// Whether the owner gets an alert for this reason.
    pub fn raises_alert(&self, is_public: bool) -> bool {
        self.health >= Health::Degraded || self.kind().alerts_as_hint(is_public)
    }
}

/// Whether a reason only says what the node waits for, and until when.
pub fn is_wait(reason: &Reason) -> bool {
    reason.health == Health::Healthy && reason.kind().waiting_title.is_some()
}

impl ReasonKind {
    /// The reason's title on a coin's network. `None` for a code that is not in the table.
    pub fn public_title(&self) -> Option<&'static str> {
        if self.code.is_empty() {
            return None;
        }
        Some(self.public_words.map_or(self.words.title, |(title, _)| title))
    }

    /// Runs the checks of this row, and returns the reasons that they find.
    pub(crate) fn find(&self, facts: &Facts) -> impl Iterator<Item = Reason> {
        let of_ports = facts.status.ports.iter().filter_map(self.port_check);
        (self.check)(facts).into_iter().chain(of_ports).map(|text| Reason::new(self.code, text))
    }

    fn alerts_as_hint(&self, is_public: bool) -> bool {
        match self.hint_alerts {
            HintAlerts::Nowhere => false,
            HintAlerts::AmongFriends => !is_public,
            HintAlerts::Everywhere => true,
        }
    }
}

/// The builder methods with which the rows of the table are written.
impl ReasonKind {
    pub(super) const fn when(mut self, meaning: &'static str) -> ReasonKind {
        self.meaning = meaning;
        self
    }

    pub(super) const fn check(mut self, check: fn(&Facts) -> Option<String>) -> ReasonKind {
        self.check = check;
        self
    }

    pub(super) const fn port_check(mut self, check: fn(&PortStatus) -> Option<String>) -> Self {
        self.port_check = check;
        self
    }

    pub(super) const fn advice(mut self, advice: &'static str) -> ReasonKind {
        self.words.advice = Some(advice);
        self
    }

    pub(super) const fn link(mut self, label: &'static str, target: &'static str) -> ReasonKind {
        self.words.link = Some((label, target));
        self
    }

    pub(super) const fn shown_as(mut self, attention: Attention) -> ReasonKind {
        self.words.kind = attention;
        self
    }

    /// Replaces the words on a public network, and takes the link away there.
    pub(super) const fn among_strangers(
        mut self,
        title: &'static str,
        advice: &'static str,
    ) -> ReasonKind {
        self.public_words = Some((title, advice));
        self
    }

    pub(super) const fn while_starting(mut self, advice: &'static str) -> ReasonKind {
        self.starting_advice = Some(advice);
        self
    }

    pub(super) const fn while_waiting(mut self, title: &'static str) -> ReasonKind {
        self.waiting_title = Some(title);
        self
    }

    pub(super) const fn event(mut self, alert: AlertKind) -> ReasonKind {
        self.alert = alert;
        self
    }

    /// Raises an alert even while the node is healthy.
    pub(super) const fn alerts(mut self) -> ReasonKind {
        self.hint_alerts = HintAlerts::Everywhere;
        self
    }

    /// Raises an alert while the node is healthy, but not on a public network.
    pub(super) const fn alerts_friends(mut self) -> ReasonKind {
        self.hint_alerts = HintAlerts::AmongFriends;
        self
    }

    /// On a coin's network, delays the alert until the reason has lasted this many rounds. That
    /// suits what a neighbour's power cut can cause: shares are counted by rounds, so a shorter
    /// trouble costs nothing.
    pub(super) const fn after_rounds(mut self, rounds: u64) -> ReasonKind {
        self.patience_rounds = rounds;
        self
    }

    pub(super) const fn for_maintainers(mut self) -> ReasonKind {
        self.is_for_maintainers = true;
        self
    }

    pub(super) const fn one_off(mut self) -> ReasonKind {
        self.is_one_off = true;
        self
    }

    pub(super) const fn unsteady(mut self) -> ReasonKind {
        self.is_unsteady = true;
        self
    }

    pub(super) const fn local(mut self) -> ReasonKind {
        self.is_local = true;
        self
    }

    pub(super) const fn about_network(mut self) -> ReasonKind {
        self.is_about_network = true;
        self
    }

    pub(super) const fn stops_seals(mut self) -> ReasonKind {
        self.stops_seals = true;
        self
    }

    pub(super) const fn follows_from_restore(mut self) -> ReasonKind {
        self.follows_from_restore = true;
        self
    }

    /// Sends the alert without delay, for a reason that never ends by itself.
    pub(super) const fn alerts_at_once(mut self) -> ReasonKind {
        self.is_urgent = true;
        self.local().alerts()
    }

    /// Raises no alert when the reason is only a hint.
    pub(super) const fn unless_hint(mut self) -> ReasonKind {
        self.hint_alerts = HintAlerts::Nowhere;
        self
    }
}

pub(super) const fn row(health: Health, code: &'static str, title: &'static str) -> ReasonKind {
    ReasonKind {
        code,
        health,
        meaning: "",
        alert: AlertKind::Trouble,
        is_urgent: false,
        is_one_off: false,
        is_unsteady: false,
        patience_rounds: 0,
        is_for_maintainers: false,
        is_local: false,
        is_about_network: false,
        stops_seals: false,
        follows_from_restore: false,
        check: |_| None,
        port_check: |_| None,
        hint_alerts: HintAlerts::Nowhere,
        words: Explanation { title, advice: None, link: None, kind: Attention::Task },
        public_words: None,
        starting_advice: None,
        waiting_title: None,
    }
}

pub(super) const fn degraded(code: &'static str, title: &'static str) -> ReasonKind {
    row(Health::Degraded, code, title).shown_as(Attention::Warning)
}

pub(super) const fn starting(code: &'static str, title: &'static str) -> ReasonKind {
    row(Health::Starting, code, title)
}

/// A hint that replaces "All is well" on the page.
pub(super) const fn warning(code: &'static str, title: &'static str) -> ReasonKind {
    task(code, title).shown_as(Attention::Warning)
}

/// A hint that the page lists among the owner's tasks.
pub(super) const fn task(code: &'static str, title: &'static str) -> ReasonKind {
    row(Health::Healthy, code, title)
}

/// A hint that the owner may ignore.
pub(super) const fn suggestion(code: &'static str, title: &'static str) -> ReasonKind {
    task(code, title).shown_as(Attention::Tip)
}
