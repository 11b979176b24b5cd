//! The tables of `members`: who belongs to the network, who wants to, and what is being decided.

use std::collections::BTreeSet;
use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::text::output::{Output, shell_quote};
use hypernode_cli_support::text::rules;
use hypernode_cli_support::text::table::Table;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::name::{Name, title};
use hypernode_node::api_types::{
    DecisionDocument, MemberDocument, MemberState, MembersDocument, RequestDocument,
};
use hypernode_node::host::clock::SystemClock;
use hypernode_units::duration::words;

use super::work;

/// Members choose their names and addresses. Without this ending, one called `localhost` or
/// `printer` could redirect the owner's programs. `.internal` is reserved for private use.
const HOST_NAME_SUFFIX: &str = "hypernode.internal";

/// The name of a member, also one that it had as a founder.
fn find_name(member: &MemberDocument, out: &Output) -> Option<Name> {
    if let Some(name) = out.names().name(member.name, &member.address) {
        return Some(name);
    }
    if member.address.starts_with(&member.shown_as) {
        return None;
    }
    Name::parse(&member.shown_as).ok()
}

/// Renders the members and what they are deciding, from the node's answer. The members are listed
/// by name, unless the node has sorted them (`is_sorted`).
pub(crate) fn render_member_list(
    api: &ApiClient,
    json: &str,
    is_sorted: bool,
    config: Option<&Path>,
    out: &Output,
) -> Result<String, CommandError> {
    let mut answer: MembersDocument = api::parse(json)?;
    let cold_keys = describe_cold_keys(answer.members.iter().collect(), out);
    if !is_sorted {
        answer.members.sort_by_key(|member| {
            let name = find_name(member, out);
            (name.is_none(), name)
        });
    }

    let month = work::MonthlyMemberStats::read(api);
    let mut text = members_table(&answer, &month, out);
    if answer.matching == 0 && answer.total > 0 {
        text = format!("None of the {} members matches.", answer.total);
    } else if answer.members.len() < answer.total {
        text += &format!("\n\n{} of {} members.", answer.members.len(), answer.total);
    } else if answer.public {
        let silent: BTreeSet<&String> = answer.reach.silent.iter().collect();
        let up = answer.members.iter().filter(|member| member.state == MemberState::Up);
        let up = up.filter(|member| !silent.contains(&title(member.name, &member.address))).count();
        text += &format!(
            "\n\nUp: {up} of {}. --search, --followed and --limit list fewer.",
            answer.total
        );
    }

    // A `switch_height` of 0 means that the network has had the newest rules from its start.
    let has_upgrades = answer.later_parameters.get("switch_height") != Some(&0);
    if has_upgrades && let Some(rules) = &answer.rules {
        text += &format!("\n\nRules {}.", rules::describe(rules, None));
    }

    text += &cold_keys;
    for MemberDocument { name, address, .. } in &answer.leaving {
        let who = title(*name, address);
        text += &format!(
            "\n\n{who} is no member any more, but its vote is still needed for seals: its node must keep running."
        );
    }

    if !answer.requests.is_empty() {
        text += &format!("\n\n{}", join_requests_table(&answer.requests, out));
        text += &admit_commands(&answer, config);
    }
    if !answer.decisions.is_empty() {
        text += &format!("\n\n{}", decisions_table(&answer.decisions, out));
    }
    Ok(text)
}

/// Lists the members' cold keys, so that an owner notices a cold key that they have not set.
fn describe_cold_keys(mut list: Vec<&MemberDocument>, out: &Output) -> String {
    if list.iter().all(|member| member.cold_key.is_none()) {
        return String::new();
    }

    list.sort_by_key(|member| member.name);
    let mut table = Table::new(&["cold key of", "public key"]);
    let mut new_board_notes = String::new();
    for MemberDocument { name, address, cold_key, .. } in &list {
        let Some(cold) = cold_key else { continue };
        let who = title(*name, address);
        if let Some(key) = cold.wanted {
            new_board_notes +=
                &format!("\nThe cold key of {who} has named a new board, with the key {key}.");
        }
        table.add_row(vec![who, cold.public_key.to_string()]);
    }
    format!("\n\n{}{new_board_notes}", table.render_to_width(out.columns()))
}

/// A command for each request that this node has not voted for.
fn admit_commands(answer: &MembersDocument, config: Option<&Path>) -> String {
    let config = config.map(|path| format!(" --config {}", shell_quote(path))).unwrap_or_default();
    let mut text = String::new();
    for request in answer.requests.iter().filter(|request| !request.voted) {
        let RequestDocument { name, public_key, .. } = request;
        let admit = format!("hypernode members{config} admit {name}");
        let is_taken = answer.members.iter().any(|member| member.name == Some(*name));
        let namesakes = answer.requests.iter().filter(|other| other.name == *name).count();
        let line = if is_taken {
            format!(
                "\nIf the member {name} has lost the key, and has told you this one himself: {admit} {public_key}"
            )
        } else if namesakes == 1 {
            format!("\nTo admit {name}: {admit}")
        } else {
            format!("\nTo admit this {name}: {admit} {public_key}")
        };
        text += &line;
    }
    text
}

fn members_table(
    answer: &MembersDocument,
    month: &work::MonthlyMemberStats,
    out: &Output,
) -> String {
    let heads = [
        "name", "address", ">weight", "votes", ">present", ">blocks", ">tests", ">ping", "state",
        "version",
    ];
    let silent: BTreeSet<&String> = answer.reach.silent.iter().collect();
    let unknown: BTreeSet<&String> = answer.reach.unknown.iter().collect();

    let mut table = Table::new(&heads);
    for member in &answer.members {
        let MemberDocument { name, address, weight, votes, state, since, version, .. } = member;

        // A member that has no name in the registry is marked if it is ours, or if we follow it.
        let mark = if answer.public && *address == answer.own {
            Some("(you)")
        } else if answer.public && member.followed {
            Some("(followed)")
        } else {
            None
        };
        let name_cell = match (find_name(member, out), mark) {
            (Some(shown), Some(mark)) if name.is_none() => format!("{shown} {mark}"),
            (Some(shown), _) => shown.to_string(),
            (None, mark) => mark.unwrap_or("-").to_owned(),
        };

        let [present, blocks, tests, ping] = month.table_cells(address, member.present);
        let who = title(*name, address);
        let is_silent = *state == MemberState::Up && silent.contains(&who);

        table.add_row(vec![
            name_cell,
            // Whoever has searched for a stranger needs its whole address to follow it.
            if answer.public && answer.matching < answer.total {
                address.clone()
            } else {
                out.address(address)
            },
            weight.to_string(),
            if *votes { "yes" } else { "no" }.to_owned(),
            present,
            blocks,
            tests,
            if is_silent { "-".to_owned() } else { ping },
            match (state, since) {
                (MemberState::New, _) => "new".to_owned(),
                (MemberState::Up, _) if is_silent => "not answering".to_owned(),
                (MemberState::Up, _) => "up".to_owned(),
                (MemberState::Away, Some(since)) if unknown.contains(&who) => {
                    format!("unknown for {}", time_since(*since))
                }
                (MemberState::Away, None) => "away".to_owned(),
                (MemberState::Away, Some(since)) => format!("away for {}", time_since(*since)),
                (MemberState::Void, _) => "void".to_owned(),
            },
            version.clone().unwrap_or_else(|| "-".to_owned()),
        ]);
    }

    // A narrow terminal can do without these columns, since `members NAME` has the details.
    table.drop_columns_to_fit(&["ping", "tests", "version", "blocks", "votes"], out.columns());
    table.render_to_width(out.columns())
}

/// A table of the requests to join.
fn join_requests_table(list: &[RequestDocument], out: &Output) -> String {
    let mut table = Table::new(&["wants to join", "invited by", "public key"]);
    for RequestDocument { name, public_key, invited_by, .. } in list {
        table.add_row(vec![name.to_string(), invited_by.clone(), public_key.to_string()]);
    }
    table.render_to_width(out.columns())
}

/// How much time has passed since a moment in Unix seconds.
fn time_since(seconds: u64) -> String {
    let now = SystemClock::start().now().wall;
    words(now.since(Timestamp::from_secs(seconds)))
}

/// A table of the open decisions and who has voted for each.
pub(crate) fn decisions_table(list: &[DecisionDocument], out: &Output) -> String {
    let mut table = Table::new(&[
        "decision", "about", "name", ">weight", ">value", "replaces", ">percent", ">needed",
        "for it",
    ]);
    for decision in list {
        table.add_row(vec![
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
    let mut notes = String::new();
    for decision in list.iter().filter(|decision| decision.is_leave()) {
        notes += &format!("\n{} would like to leave.", decision.subject);
    }
    for warning in list.iter().filter_map(|decision| decision.warning.as_ref()) {
        notes += &format!("\nWarning: {warning}.");
    }
    table.render_to_width(out.columns()) + &notes
}

/// Lines for `/etc/hosts`: one for each known IP, and a comment for each member without one.
pub(crate) fn hosts_file(document: &MembersDocument) -> String {
    document.members.iter().flat_map(host_lines).collect::<Vec<_>>().join("\n")
}

fn host_lines(member: &MemberDocument) -> Vec<String> {
    let name = member.name.map_or_else(|| member.address.clone(), |name| name.to_string());
    if member.ips.is_empty() {
        return vec![format!("# no address of {name} is known")];
    }
    member.ips.iter().map(|ip| format!("{ip:<15} {name}.{HOST_NAME_SUFFIX}")).collect()
}
