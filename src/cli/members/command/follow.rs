//! `members follow`: chooses the members of a public network about which the owner gets alerts.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::types::name::{Name, is_called};
use hypernode_node::api_types::MembersDocument;
use hypernode_node::settings::followed::parse_followed;
use hypernode_units::short_form::{Purpose, expand_address};
use serde::{Deserialize, Serialize};

/// Get alerts when these members of a public network are away or back. Without a member, it lists
/// those that you follow.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "follow")]
pub(crate) struct Follow {
    /// stop following them
    #[argh(switch)]
    no: bool,

    /// names or addresses of the members
    #[argh(positional, arg_name = "member")]
    members: Vec<String>,
}

/// Our part of the node's settings.
#[derive(Serialize, Deserialize)]
struct FollowSetting {
    follow: Vec<String>,
}

impl Follow {
    pub(super) fn run(self, api: &ApiClient, json: bool, out: &mut Output) -> CommandResult {
        let all: MembersDocument = api.fetch_json("/v1/members?figures=0")?;
        let mut setting: FollowSetting = api.fetch_json("/v1/settings")?;

        // A shortened address may also be that of somebody who is followed, and is no member any
        // more.
        let members = all.members.iter().map(|member| (member.name, member.address.clone()));
        let followed = setting.follow.iter().filter(|who| Name::parse(who).is_err());
        let known = members.chain(followed.map(|address| (None, address.clone())));
        let mut words = Vec::new();
        for who in self.members.iter().flat_map(|argument| argument.split([',', ';', ' '])) {
            words.push(expand_address(who, &mut known.clone(), Purpose::Show)?);
        }
        let named = parse_followed(&words.join(",")).map_err(|why| {
            CommandError::usage(why).action("`hypernode members --search TEXT` finds its address")
        })?;
        if self.no && named.is_empty() {
            return Err(CommandError::usage("name the members that you no longer want to follow"));
        }

        for who in &named {
            // A founder loses its name when it registers, so the address is stored.
            let address = find_address(&all, who).unwrap_or(who);
            // The list may have this member already, by its address or by its name.
            setting
                .follow
                .retain(|other| other != address && find_address(&all, other) != Some(address));
            if !self.no {
                setting.follow.push(address.to_owned());
            }
        }
        if !named.is_empty() {
            setting = api::parse(&api.post("/v1/settings", &setting)?)?;
        }

        for who in setting.follow.iter().filter(|who| find_address(&all, who).is_none()) {
            print_stderr(format_args!("warning: {who} is no member at present"));
        }

        if json {
            out.json("follow", &setting)?;
        } else if !all.public {
            out.line("Among friends, alerts are about every member.")?;
        } else if setting.follow.is_empty() {
            out.line("Alerts are about this node, and about no other member.")?;
        } else {
            let followed = setting.follow.join("\n");
            out.line(format_args!("Alerts are about this node, and about:\n{followed}"))?;
        }

        let alerts = api.status().ok().and_then(|status| status.alerts);
        if alerts.is_some_and(|alerts| alerts.contact.is_none()) {
            print_stderr("no alert reaches you until you run: hypernode watch --contact -");
        }
        Ok(Exit::Done)
    }
}

/// The address of the member with this name or address.
fn find_address<'a>(all: &'a MembersDocument, who: &str) -> Option<&'a str> {
    let member = all.members.iter().find(|member| is_called(member.name, &member.address, who))?;
    Some(&member.address)
}
