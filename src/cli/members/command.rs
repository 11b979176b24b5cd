//! `members`: who belongs to the network, and this node's votes on members and parameters.

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::Name;

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::api::{self, Api};
use crate::cli::input::host_name::typed;
use crate::cli::text::duration::words;
use crate::cli::text::output::Output;
use crate::cli::text::repeat::repeat;
use crate::cli::text::table::Table;
use crate::shell::host::clock::SystemClock;
use crate::shell::http::document::{
    DecisionDocument, FiguresDocument, MemberDocument, MemberState, MembersDocument,
    RequestDocument, VoteOrder, WantedDecision,
};

mod hosts;
mod work;

/// List the members of the network and what they are deciding; show the last 30 days of one of them; or vote: members admit, drop, rename, parameter, void, unvoid.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "members")]
pub struct Members {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// unix socket of the node, instead
    #[argh(option)]
    pub api: Option<PathBuf>,

    /// list them again each second
    #[argh(switch)]
    pub watch: bool,

    /// print one JSON object (each second with --watch)
    #[argh(switch)]
    pub json: bool,

    /// print their present IP addresses, as lines for /etc/hosts
    #[argh(switch)]
    pub hosts: bool,

    /// name or address of a member, to see its last 30 days
    #[argh(positional)]
    pub member: Option<String>,

    #[argh(subcommand)]
    pub vote: Option<Vote>,
}

/// What to vote for.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub enum Vote {
    Admit(Admit),
    Drop(Drop),
    Rename(Rename),
    Parameter(SetParameter),
    Void(Void),
    Unvoid(Unvoid),
}

/// Vote for new members. Those who have asked to join are admitted by their names: members admit anna ben. With a public key
/// after the name anybody can be admitted, also under the name of a member that has lost its key.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "admit")]
pub struct Admit {
    /// take the vote back
    #[argh(switch)]
    pub no: bool,

    /// how much it counts, 1 to 3; 1 by default
    #[argh(option, default = "1")]
    pub weight: u8,

    /// names, each with or without a public key after it, as `hypernode key show` prints it there
    #[argh(positional, arg_name = "name [public-key]")]
    pub who: Vec<String>,
}

/// Vote for somebody to be no member any more.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "drop")]
pub struct Drop {
    /// take the vote back
    #[argh(switch)]
    pub no: bool,

    /// name or address of the member
    #[argh(positional)]
    pub member: String,
}

/// Vote for another name of a member.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "rename")]
pub struct Rename {
    /// take the vote back
    #[argh(switch)]
    pub no: bool,

    /// name or address of the member
    #[argh(positional)]
    pub member: String,

    /// its new name
    #[argh(positional, from_str_fn(typed))]
    pub name: Name,
}

/// Vote for another value of a parameter, such as messages_max=900. `members --json` shows the present ones.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "parameter")]
pub struct SetParameter {
    /// take the vote back
    #[argh(switch)]
    pub no: bool,

    /// name of the parameter, =, and the value
    #[argh(positional)]
    pub setting: String,
}

/// Where a PoW ledger says who is registered: vote for a masternode not to count as registered any more.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "void")]
pub struct Void {
    /// take the vote back
    #[argh(switch)]
    pub no: bool,

    /// address of the masternode
    #[argh(positional)]
    pub member: String,
}

/// Vote for a voided masternode to count as registered again.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "unvoid")]
pub struct Unvoid {
    /// take the vote back
    #[argh(switch)]
    pub no: bool,

    /// address of the masternode
    #[argh(positional)]
    pub member: String,
}

impl Members {
    /// Prints them, or votes.
    pub fn run(self, out: &mut Output) -> Outcome {
        let api = Api::choose(self.api.as_deref(), self.config.as_deref())?;
        if self.hosts {
            if self.watch || self.json || self.member.is_some() || self.vote.is_some() {
                return Err(Failure::usage(
                    "--hosts stands alone; `members --json` has the same addresses",
                ));
            }
            out.line(hosts::text(&api.value("/v1/members")?))?;
            return Ok(Exit::Done);
        }
        let Some(vote) = self.vote else {
            if let Some(member) = &self.member {
                return work::print(&api, member, self.json, out);
            }
            let config = self.config.as_deref();
            let look = |out: &Output| list(&api, config, self.json, out);
            if self.watch {
                return repeat(out, self.json, look);
            }
            let text = look(out)?;
            out.line(text)?;
            return Ok(Exit::Done);
        };
        if self.watch {
            return Err(Failure::usage("--watch is for the list, not for votes"));
        }
        let orders = orders(vote, &api)?;
        let mut text = String::new();
        for order in &orders {
            text = api.post("/v1/votes", order)?;
        }
        if self.json {
            out.line(text)?;
            return Ok(Exit::Done);
        }
        let is_for = orders.iter().all(|order| order.is_for);
        let answer: MembersDocument = api::parse(&text)?;
        for request in answer.requests.iter().filter(|request| is_about(&orders, request)) {
            let RequestDocument { name, public_key, invited_by, .. } = request;
            out.line(format_args!(
                "{name} was invited by {invited_by}, and has the key {public_key}"
            ))?;
        }
        let mut members = answer.members.iter();
        let has_vote = members.any(|member| member.address == answer.own && member.votes);
        out.line(match is_for {
            _ if !has_vote => {
                "Your node is for it, but has no vote yet: it gets one when four members or more run."
            }
            true => "Your node votes for it. The next seals count the vote, and show those of the others.",
            false => {
                "Your node does not vote for it any more. If a block of this round has the vote already, it still counts at the end of the \
                 round."
            }
        })?;
        if !answer.decisions.is_empty() {
            out.line(format_args!("\n{}", decisions(&answer.decisions)))?;
        }
        Ok(Exit::Done)
    }
}

/// Whether one of the votes is about this request to join.
fn is_about(orders: &[VoteOrder], request: &RequestDocument) -> bool {
    orders.iter().any(|order| match &order.decision {
        WantedDecision::Admit { public_key, .. } => *public_key == request.public_key,
        WantedDecision::Drop { .. }
        | WantedDecision::Rename { .. }
        | WantedDecision::Parameter { .. }
        | WantedDecision::Void { .. }
        | WantedDecision::Unvoid { .. } => false,
    })
}

/// What to vote for, in the order in which it was given.
fn orders(vote: Vote, api: &Api) -> Result<Vec<VoteOrder>, Failure> {
    Ok(match vote {
        Vote::Admit(Admit { no, weight, who }) => {
            if !(1..=3).contains(&weight) {
                return Err(Failure::usage("--weight: expected 1, 2 or 3"));
            }
            let order = |(name, public_key)| VoteOrder {
                decision: WantedDecision::Admit { name, public_key, weight },
                is_for: !no,
            };
            applicants(&who, &api.value("/v1/members")?)?.into_iter().map(order).collect()
        }
        Vote::Drop(Drop { no, member }) => {
            vec![VoteOrder { decision: WantedDecision::Drop { member }, is_for: !no }]
        }
        Vote::Rename(Rename { no, member, name }) => {
            vec![VoteOrder { decision: WantedDecision::Rename { member, name }, is_for: !no }]
        }
        Vote::Parameter(SetParameter { no, setting }) => {
            let parts = setting.split_once('=');
            let parts = parts.and_then(|(name, value)| Some((name, value.parse().ok()?)));
            let Some((name, value)) = parts else {
                return Err(Failure::usage(
                    "expected a name and a number, such as messages_max=900",
                ));
            };
            let name = name.to_owned();
            vec![VoteOrder { decision: WantedDecision::Parameter { name, value }, is_for: !no }]
        }
        Vote::Void(Void { no, member }) => {
            vec![VoteOrder { decision: WantedDecision::Void { member }, is_for: !no }]
        }
        Vote::Unvoid(Unvoid { no, member }) => {
            vec![VoteOrder { decision: WantedDecision::Unvoid { member }, is_for: !no }]
        }
    })
}

/// Names with their keys: those that were given, or those of the requests to join.
fn applicants(
    words: &[String],
    known: &MembersDocument,
) -> Result<Vec<(Name, PublicKey)>, Failure> {
    let (mut found, mut words) = (Vec::new(), words.iter().peekable());
    while let Some(word) = words.next() {
        let name = typed(word).map_err(|error| Failure::usage(format!("{word:?}: {error}")))?;
        let key = match words.next_if(|next| is_like_key(next)) {
            Some(key) => key.parse().map_err(|error| {
                Failure::usage(format!("{key} is no public key: {error}"))
                    .action("copy all 64 characters of what `hypernode key show` prints there")
            })?,
            None => key_of(name, known)?,
        };
        found.push((name, key));
    }
    if found.is_empty() {
        return Err(Failure::usage("whom? `hypernode members` lists who wants to join"));
    }
    Ok(found)
}

/// Whether somebody means this as a public key, perhaps only a part of one.
fn is_like_key(word: &str) -> bool {
    word.len() >= 16 && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The key of the one who wants to join under this name.
fn key_of(name: Name, known: &MembersDocument) -> Result<PublicKey, Failure> {
    let wanted: Vec<&RequestDocument> =
        known.requests.iter().filter(|request| request.name == name).collect();
    let failure = |code, message: String| {
        Err(Failure::new(Exit::Failed, code, message).action(format!(
            "ask for the public key (`hypernode key show`), and give it: hypernode members admit {name} KEY"
        )))
    };
    let is_member = known.members.iter().any(|member| member.name == Some(name));
    match wanted[..] {
        [] => failure("no_request", format!("nobody called {name} has asked to join")),
        // It could be somebody else who wants to take the place of the member.
        [request] if is_member => {
            let (key, message) = (request.public_key, format!("{name} is a member already"));
            Err(Failure::new(Exit::Failed, "name_taken", message).action(format!(
                "if this is somebody else, admit him under another name: hypernode members admit OTHER-NAME {key}; if {name} has \
                 lost the key, and has told you the new one himself, give it after the name: it takes the place of the old one"
            )))
        }
        [request] => Ok(request.public_key),
        _ => failure("ambiguous", format!("{} want to join as {name}", wanted.len())),
    }
}

/// The members and what they are deciding.
fn list(api: &Api, config: Option<&Path>, json: bool, out: &Output) -> Result<String, Failure> {
    let text = api.text("/v1/members")?;
    if json {
        return Ok(text);
    }
    let mut answer: MembersDocument = api::parse(&text)?;
    answer.members.sort_by_key(|member| member.name);
    let mut text = members(&answer.members, work::of_month(api).as_ref(), out);
    if !answer.requests.is_empty() {
        text += &format!("\n\n{}", requests(&answer.requests));
        text += &ways_to_admit(&answer, config);
    }
    if !answer.decisions.is_empty() {
        text += &format!("\n\n{}", decisions(&answer.decisions));
    }
    Ok(text)
}

/// A command for each request that this node has not voted for.
fn ways_to_admit(answer: &MembersDocument, config: Option<&Path>) -> String {
    let config = config.map(|path| format!(" --config {}", path.display())).unwrap_or_default();
    let way = |RequestDocument { name, public_key, .. }: &RequestDocument| {
        let admit = format!("hypernode members{config} admit {name}");
        let is_taken = answer.members.iter().any(|member| member.name == Some(*name));
        let alike = answer.requests.iter().filter(|other| other.name == *name).count();
        match (is_taken, alike) {
            (true, _) => format!(
                "\nIf the member {name} has lost the key, and has told you this one himself: {admit} {public_key}"
            ),
            (false, 1) => format!("\nTo admit {name}: {admit}"),
            (false, _) => format!("\nTo admit this {name}: {admit} {public_key}"),
        }
    };
    answer.requests.iter().filter(|request| !request.voted).map(way).collect()
}

fn members(list: &[MemberDocument], work: Option<&FiguresDocument>, out: &Output) -> String {
    let heads = [
        "name", "address", ">weight", "votes", ">present", ">blocks", ">tests", ">ping", "state",
        "version",
    ];
    let mut table = Table::new(&heads);
    for MemberDocument { name, address, weight, votes, state, since, version, .. } in list {
        let [present, blocks, tests, ping] = work::columns(work, address);
        table.row(vec![
            name.map_or_else(|| "-".to_owned(), |name| name.to_string()),
            out.address(address),
            weight.to_string(),
            if *votes { "yes" } else { "no" }.to_owned(),
            present,
            blocks,
            tests,
            ping,
            match (state, since) {
                (MemberState::New, _) => "new".to_owned(),
                (MemberState::Up, _) => "up".to_owned(),
                (MemberState::Away, None) => "away".to_owned(),
                (MemberState::Away, Some(since)) => format!("away for {}", time_since(*since)),
                (MemberState::Void, _) => "void".to_owned(),
            },
            version.clone().unwrap_or_else(|| "-".to_owned()),
        ]);
    }
    table.text()
}

/// Who wants to join.
fn requests(list: &[RequestDocument]) -> String {
    let mut table = Table::new(&["wants to join", "invited by", "public key"]);
    for RequestDocument { name, public_key, invited_by, .. } in list {
        table.row(vec![name.to_string(), invited_by.clone(), public_key.to_string()]);
    }
    table.text()
}

/// How much time has passed since a moment in Unix seconds.
fn time_since(seconds: u64) -> String {
    let now = SystemClock::start().now().wall;
    words(now.since(Timestamp::from_secs(seconds)))
}

/// What is open, and who is for it.
fn decisions(list: &[DecisionDocument]) -> String {
    let mut table = Table::new(&[
        "decision", "about", "name", ">weight", ">value", "replaces", ">percent", ">needed",
        "for it",
    ]);
    for decision in list {
        table.row(vec![
            decision.kind.clone(),
            decision.subject.clone(),
            decision.name.map_or_else(String::new, |name| name.to_string()),
            decision.weight.map_or_else(String::new, |weight| weight.to_string()),
            decision.value.map_or_else(String::new, |value| value.to_string()),
            decision.replaces.clone().unwrap_or_default(),
            decision.percent.to_string(),
            decision.needed.to_string(),
            decision.yes.join(", "),
        ]);
    }
    table.text()
}
