//! Casts the votes of this node, and says what will come of them.
//!
//! A newcomer waits for up to three rounds. Only the seal at the end of a round changes the
//! members, and it carries out one such decision, since two together could drop the last voters.
//! The new list applies from the round after a block has named that seal, so that all nodes agree
//! on who may write and forge. The voters change only when a further seal shows that enough of them
//! run.
//!
//! A new network admits nobody in its first round. A newcomer would not know that the network is
//! meant to be private, so that is decided first.

use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::input::host_name::parse_name;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::friends::admission::AdmissionProgress;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::join::JoinStage;
use hypernode_core::types::name::{Name, is_called, title};
use hypernode_node::api_types::{
    BallotRequest, EndedInvitations, InvitationChange, MembersDocument, RequestDocument,
    WantedDecision,
};
use hypernode_node::host::clock::SystemClock;
use hypernode_units::short_form::{Purpose, expand_address};

use super::list;

/// The node that votes, and how its answer is printed.
pub(crate) struct VoteClient<'a> {
    pub api: &'a ApiClient,
    pub json: bool,
}

impl VoteClient<'_> {
    pub(crate) fn admit(
        &self,
        who: &[String],
        weight: u8,
        is_for: bool,
        out: &mut Output,
    ) -> CommandResult {
        if !(1..=3).contains(&weight) {
            return Err(CommandError::usage("--weight: expected 1, 2 or 3"));
        }
        let decisions = resolve_applicants(who, &self.members()?)?
            .into_iter()
            .map(|(name, public_key)| WantedDecision::Admit { name, public_key, weight })
            .collect();
        self.cast(decisions, is_for, out)
    }

    /// Votes for dropping this node.
    pub(crate) fn leave(&self, is_for: bool, out: &mut Output) -> CommandResult {
        let status = self.api.status()?;
        if status.ledger.is_some() {
            return Err(CommandError::new(
                Exit::Failed,
                "ballot",
                "on this network the PoW ledger says who is registered",
            )
            .action("unregister there: see \"Register on a PoW ledger\" in the manual"));
        }
        let own = title(status.name, &status.address);
        self.cast(vec![WantedDecision::Drop { member: status.address }], is_for, out)?;
        if is_for && !self.json {
            out.line(format_args!("\nAsk the others to run: hypernode members drop {own}"))?;
            out.line(
                "Keep this node running until `hypernode status` says that it may be switched off.",
            )?;
        }
        Ok(Exit::Done)
    }

    pub(crate) fn upgrade(&self, force: bool, is_for: bool, out: &mut Output) -> CommandResult {
        if self.api.status()?.kept.is_none() {
            return Err(CommandError::new(
                Exit::Failed,
                "update_needed",
                "the running node is of a version without rules 2",
            )
            .action("restart it with this program"));
        }
        if !self.json && self.members()?.later_parameters.get("switch_height") == Some(&0) {
            out.line(
                "This network has had the newest rules from its start. There is nothing to do.",
            )?;
            return Ok(Exit::Done);
        }
        self.cast(vec![WantedDecision::Upgrade { force }], is_for, out)
    }

    /// Ends a request to join, as far as this node can.
    pub(crate) fn decline(&self, who: &str, out: &mut Output) -> CommandResult {
        let mut requests = self.members()?.requests;
        let mut known =
            requests.iter().map(|request| (Some(request.name), request.public_key.to_string()));
        let who = &expand_address(who, &mut known, Purpose::Vote)?;
        requests.retain(|request| {
            is_called(
                Some(request.name),
                &request.public_key.to_string(),
                &who.to_ascii_lowercase(),
            )
        });

        let [RequestDocument { name, public_key, invited_by, .. }] = &requests[..] else {
            let (code, message) = match requests.len() {
                0 => ("no_request", format!("nobody called {who} has asked to join")),
                count => ("ambiguous", format!("{count} want to join as {who}")),
            };
            return Err(CommandError::new(Exit::Failed, code, message)
                .action("give a name or a public key that `hypernode members` shows"));
        };

        let text = self
            .api
            .post("/v1/invitations", &InvitationChange::Decline { public_key: *public_key })?;
        let EndedInvitations { revoked, .. } = api::parse(&text)?;
        out.line(match (self.json, revoked) {
            (true, _) => text,
            (false, 0) => format!("This node no longer shows the request of {name}, who is told of your no if you have a vote. The others still see it, unless {invited_by} declines it, too."),
            (false, _) => format!("The request of {name} is over for all members, and its invitation is revoked."),
        })?;
        Ok(Exit::Done)
    }

    /// Votes for decisions, or takes the votes back.
    pub(crate) fn cast(
        &self,
        decisions: Vec<WantedDecision>,
        is_for: bool,
        out: &mut Output,
    ) -> CommandResult {
        let before = self.members()?;
        // The node answers each vote with the whole list of members, so the last answer is enough.
        let mut last_answer = String::new();
        let mut newcomers = Vec::new();
        for mut decision in decisions {
            if let Some(who) = decision.member_mut() {
                let mut known =
                    before.members.iter().map(|member| (member.name, member.address.clone()));
                let whole = expand_address(who, &mut known, Purpose::Vote)?;
                if whole != *who {
                    print_stderr(format_args!("{} is {whole}", who.trim()));
                }
                *who = whole;
            }

            if is_for
                && !self.json
                && let Some(warning) = quorum_risk_warning(&decision, &before)
            {
                print_stderr(format_args!(
                    "warning: {warning}; the same command with --no takes the vote back"
                ));
            }

            if let WantedDecision::Admit { public_key, .. } = decision {
                newcomers.push(public_key);
            }
            last_answer = self.api.post("/v1/votes", &BallotRequest { decision, is_for })?;
        }

        if self.json {
            out.line(last_answer)?;
            return Ok(Exit::Done);
        }

        let answer: MembersDocument = api::parse(&last_answer)?;
        for request in
            answer.requests.iter().filter(|request| newcomers.contains(&request.public_key))
        {
            let RequestDocument { name, public_key, invited_by, .. } = request;
            out.line(format_args!(
                "{name} was invited by {invited_by}, and has the key {public_key}"
            ))?;
        }

        out.line(self.describe_outcome(&answer, is_for))?;
        let mut admissions = answer.admissions;
        admissions.retain(|admission| newcomers.contains(&admission.public_key));
        admissions.sort_by_key(|admission| admission.expected_at);
        let now = SystemClock::start().now().wall;
        for line in admissions.iter().filter_map(|admission| describe_admission(admission, now)) {
            out.line(line)?;
        }

        if !answer.decisions.is_empty() {
            out.line(format_args!("\n{}", list::decisions_table(&answer.decisions, out)))?;
        }
        Ok(Exit::Done)
    }

    fn describe_outcome(&self, answer: &MembersDocument, is_for: bool) -> String {
        let has_vote =
            answer.members.iter().any(|member| member.address == answer.own && member.votes);
        match (is_for, has_vote, self.api.why_no_seal()) {
            (false, _, _) => "Your node does not vote for it. If a block of this round has the vote already, it still counts at the end of \
                              the round."
                .to_owned(),
            (true, _, Some(why)) => format!("Your node is for it. But only a seal decides, and none can come at present: {why}."),
            (true, false, None) => "Your node is for it, but has no vote yet: it gets one when enough members run, which takes at least four.".to_owned(),
            (true, true, None) => "Your node votes for it. The next seals count the vote, and show those of the others.".to_owned(),
        }
    }

    fn members(&self) -> Result<MembersDocument, CommandError> {
        self.api.fetch_json("/v1/members")
    }
}

/// Describes the progress of an admission, in the words that the newcomer sees too.
fn describe_admission(admission: &AdmissionProgress, now: Timestamp) -> Option<String> {
    let name = admission.name?;
    match admission.stage {
        JoinStage::Accepted => {
            Some(format!("{name} is in {}.", admission.expected_time_in_words(now)?))
        }
        JoinStage::Waiting | JoinStage::Declined => {
            Some(format!("{name} is not in yet: {}.", admission.votes_in_words()))
        }
        _ => None,
    }
}

/// Warns if dropping, voiding or replacing a member would endanger sealing.
fn quorum_risk_warning(decision: &WantedDecision, known: &MembersDocument) -> Option<String> {
    let (who, is_dropped) = match decision {
        WantedDecision::Drop { member } => (member.as_str(), true),
        WantedDecision::Void { member } => (member.as_str(), false),
        WantedDecision::Admit { name, public_key, .. } => {
            let is_same = known
                .members
                .iter()
                .any(|member| member.name == Some(*name) && member.public_key == Some(*public_key));
            if is_same {
                return None;
            }
            (name.as_str(), true)
        }
        WantedDecision::Rename { .. }
        | WantedDecision::Parameter { .. }
        | WantedDecision::Upgrade { .. }
        | WantedDecision::Unvoid { .. } => return None,
    };
    let member =
        known.members.iter().find(|member| is_called(member.name, &member.address, who))?;
    known.removal_warning(&member.address, is_dropped)
}

/// Names with their keys: those that were given, or those of the requests to join.
fn resolve_applicants(
    words: &[String],
    known: &MembersDocument,
) -> Result<Vec<(Name, PublicKey)>, CommandError> {
    let mut found = Vec::new();
    let mut words = words.iter().peekable();
    while let Some(word) = words.next() {
        let name =
            parse_name(word).map_err(|error| CommandError::usage(format!("{word:?}: {error}")))?;
        let key = match words.next_if(|next| is_like_key(next)) {
            Some(key) => key.parse().map_err(|error| {
                CommandError::usage(format!("{key} is no public key: {error}"))
                    .action("copy all 64 characters of what `hypernode key show` prints there")
            })?,
            None => applicant_key(name, known)?,
        };
        found.push((name, key));
    }

    if found.is_empty() {
        return Err(CommandError::usage("whom? `hypernode members` lists who wants to join"));
    }
    Ok(found)
}

/// Whether a word looks like a public key, or like a part of one.
fn is_like_key(word: &str) -> bool {
    word.len() >= 16 && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The public key of the applicant who has asked to join under this name.
fn applicant_key(name: Name, known: &MembersDocument) -> Result<PublicKey, CommandError> {
    let requests: Vec<&RequestDocument> =
        known.requests.iter().filter(|request| request.name == name).collect();
    let is_member = known.members.iter().any(|member| member.name == Some(name));
    match requests[..] {
        [] if !known.requests.is_empty() => {
            let names: Vec<String> =
                known.requests.iter().map(|request| request.name.to_string()).collect();
            let waiting = names.join(", ");
            let message = format!("nobody called {name} has asked to join (waiting: {waiting})");
            let action =
                "check the spelling; for somebody else, give the public key after the name";
            Err(CommandError::new(Exit::Failed, "no_request", message).action(action))
        }
        [] => {
            Err(key_needed(name, "no_request", format!("nobody called {name} has asked to join")))
        }
        // It could be somebody else who wants to take the place of the member.
        [request] if is_member => {
            let key = request.public_key;
            let message = format!("{name} is a member already");
            Err(CommandError::new(Exit::Failed, "name_taken", message).action(format!(
                "if this is somebody else, admit him under another name: hypernode members admit OTHER-NAME {key}; if {name} has \
                 lost the key, and has told you the new one himself, give it after the name: it takes the place of the old one"
            )))
        }
        [request] => Ok(request.public_key),
        _ => {
            Err(key_needed(name, "ambiguous", format!("{} want to join as {name}", requests.len())))
        }
    }
}

/// The failure for a name that does not say whose key is meant.
fn key_needed(name: Name, code: &'static str, message: String) -> CommandError {
    CommandError::new(Exit::Failed, code, message).action(format!(
        "ask for the public key (`hypernode key show`), and give it: hypernode members admit {name} KEY"
    ))
}
