//! `members`: who belongs to the network, and this node's votes on members and parameters.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::input::host_name::parse_name;
use hypernode_cli_support::text::output::Output;
use hypernode_cli_support::text::repeat::print_every_second;
use hypernode_core::types::name::Name;
use hypernode_node::api_types::{MemberOrder, WantedDecision};

use vote::VoteClient;

mod follow;
mod gone;
mod list;
mod vote;
mod work;

const LIST_PATH: &str = "/v1/members";

/// List the members of the network and what they are deciding; show the last 30 days of one of
/// them; or vote.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "members")]
pub(crate) struct Members {
    /// list them again each second
    #[argh(switch)]
    pub watch: bool,

    /// print their present IP addresses, as lines for /etc/hosts
    #[argh(switch)]
    pub hosts: bool,

    /// list only those with this text in their name, address, IP, owner or reward address
    #[argh(option)]
    pub search: Option<String>,

    /// sort by name (the default), weight, state, since, present or blocks
    #[argh(option, from_str_fn(parse_order))]
    pub sort: Option<String>,

    /// list only the first so many
    #[argh(option)]
    pub limit: Option<u32>,

    /// list only this node and the members that you follow
    #[argh(switch)]
    pub followed: bool,

    /// name or address of a member, to see its last 30 days
    #[argh(positional)]
    pub member: Option<String>,

    #[argh(subcommand)]
    pub vote: Option<Vote>,
}

/// What to vote for.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub(crate) enum Vote {
    Admit(Admit),
    Decline(Decline),
    Drop(Drop),
    Leave(Leave),
    Follow(follow::Follow),
    Gone(gone::Gone),
    Rename(Rename),
    Parameter(SetParameter),
    Void(Void),
    Unvoid(Unvoid),
    Upgrade(Upgrade),
}

/// Vote for new members. Those who have asked to join are admitted by their names: members admit
/// anna ben. With a public key after the name anybody can be admitted, also under the name of a
/// member that has lost its key.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "admit")]
pub(crate) struct Admit {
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

/// Stop showing a request to join. If this node has made its invitation, the request ends for all
/// members.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "decline")]
pub(crate) struct Decline {
    /// name or public key of who has asked
    #[argh(positional)]
    pub name: String,
}

/// Ask the members to drop this node. Keep it running until `status` says that it is no member.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "leave")]
pub(crate) struct Leave {
    /// stay after all
    #[argh(switch)]
    pub no: bool,
}

/// Vote for somebody to be no member any more.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "drop")]
pub(crate) struct Drop {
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
pub(crate) struct Rename {
    /// take the vote back
    #[argh(switch)]
    pub no: bool,

    /// name or address of the member
    #[argh(positional)]
    pub member: String,

    /// its new name
    #[argh(positional, from_str_fn(parse_name))]
    pub name: Name,
}

/// Vote for another value of a parameter, such as messages_max=900. `members --json` shows the
/// present ones.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "parameter")]
pub(crate) struct SetParameter {
    /// take the vote back
    #[argh(switch)]
    pub no: bool,

    /// name of the parameter, =, and the value
    #[argh(positional)]
    pub setting: String,
}

/// Where a PoW ledger says who is registered: vote for a member not to count as registered any
/// more.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "void")]
pub(crate) struct Void {
    /// take the vote back
    #[argh(switch)]
    pub no: bool,

    /// address of the member
    #[argh(positional)]
    pub member: String,
}

/// Vote for a voided member to count as registered again.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "unvoid")]
pub(crate) struct Unvoid {
    /// take the vote back
    #[argh(switch)]
    pub no: bool,

    /// address of the member
    #[argh(positional)]
    pub member: String,
}

/// Vote for the network's next set of rules. With rules 2, seals resume sooner after an outage, a
/// record may have 60 KiB, and the key-value store and other programs work. A network without a PoW
/// ledger also makes writes final in about a second, forges only every half hour when it is idle,
/// and lets only members read. If the network has rules 2 already, this votes for the rules of
/// version 0.3, which nodes otherwise do by themselves a day after all are updated. There is no way
/// back once more than two thirds have voted.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "upgrade")]
pub(crate) struct Upgrade {
    /// take the vote back
    #[argh(switch)]
    pub no: bool,
    /// vote although a member is not updated: its node stops until it is
    #[argh(switch)]
    pub force: bool,
}

impl Members {
    fn refuse_unused_options(&self, path: &str) -> Result<(), CommandError> {
        // The path has a query only if one of these four options is given.
        if path != LIST_PATH && (self.member.is_some() || self.vote.is_some()) {
            return Err(CommandError::usage(
                "--search, --sort, --limit and --followed are for the list",
            ));
        }

        if let Some(member) = &self.member {
            if self.vote.is_some() {
                return Err(CommandError::usage(format!("{member:?} stands before the command"))
                    .action("name the member after it, as in `hypernode members drop NAME`"));
            }
            if self.watch {
                return Err(CommandError::usage("--watch is for the list, not for one member"));
            }
        }
        Ok(())
    }

    /// Lists the members, or casts a vote.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;

        let path = self.list_path();
        self.refuse_unused_options(&path)?;

        if self.hosts {
            if self.watch || global.json || self.member.is_some() || self.vote.is_some() {
                return Err(CommandError::usage(
                    "--hosts stands alone; `members --json` has the same addresses",
                ));
            }
            out.verbatim(list::hosts_file(&api.fetch_json(&path)?))?;
            return Ok(Exit::Done);
        }

        let Some(vote) = self.vote else {
            if let Some(member) = &self.member {
                return work::print(&api, member, global.json, out);
            }

            let is_sorted = self.sort.is_some();
            if self.watch {
                return print_every_second(out, global.json, |out| {
                    render_list(&api, &path, is_sorted, global, out)
                });
            }
            let text = render_list(&api, &path, is_sorted, global, out)?;
            out.line(text)?;
            return Ok(Exit::Done);
        };

        if self.watch {
            return Err(CommandError::usage("--watch is for the list, not for votes"));
        }

        let ballot = VoteClient { api: &api, json: global.json };
        let (decision, no) = match vote {
            Vote::Admit(Admit { no, weight, who }) => return ballot.admit(&who, weight, !no, out),
            Vote::Decline(Decline { name }) => return ballot.decline(&name, out),
            Vote::Follow(follow) => return follow.run(&api, global.json, out),
            Vote::Leave(Leave { no }) => return ballot.leave(!no, out),
            Vote::Gone(_) if global.api.is_some() => {
                return Err(CommandError::usage(
                    "this changes the node's network file: name the node with --config, not --api",
                ));
            }
            Vote::Gone(gone) => return gone.run(&api, global.config(), global.json, out),
            Vote::Drop(Drop { no, member }) => (WantedDecision::Drop { member }, no),
            Vote::Rename(Rename { no, member, name }) => {
                (WantedDecision::Rename { member, name }, no)
            }
            Vote::Parameter(SetParameter { no, setting }) => {
                (parse_parameter_setting(&setting)?, no)
            }
            Vote::Void(Void { no, member }) => (WantedDecision::Void { member }, no),
            Vote::Unvoid(Unvoid { no, member }) => (WantedDecision::Unvoid { member }, no),
            Vote::Upgrade(Upgrade { no: true, force: true }) => {
                return Err(CommandError::usage("--no and --force exclude each other"));
            }
            Vote::Upgrade(Upgrade { no, force }) => return ballot.upgrade(force, !no, out),
        };

        ballot.cast(vec![decision], !no, out)
    }

    /// The API's path for the list.
    fn list_path(&self) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        if let Some(text) = &self.search {
            query.append_pair("search", text);
        }
        if let Some(order) = &self.sort {
            query.append_pair("sort", order);
        } else if self.limit.is_some() {
            query.append_pair("sort", "name");
        }
        if let Some(count) = self.limit {
            query.append_pair("limit", &count.to_string());
        }
        if self.followed {
            query.append_pair("followed", "1");
        }
        format!("{LIST_PATH}?{}", query.finish()).trim_end_matches('?').to_owned()
    }
}

/// Fetches the list of members at `path`, and returns it as JSON or as tables.
fn render_list(
    api: &ApiClient,
    path: &str,
    is_sorted: bool,
    global: &GlobalOptions,
    out: &Output,
) -> Result<String, CommandError> {
    let json = api.fetch_text(path)?;
    if global.json {
        return Ok(json);
    }
    list::render_member_list(api, &json, is_sorted, global.config(), out)
}

fn parse_order(text: &str) -> Result<String, String> {
    text.parse::<MemberOrder>().map(|_| text.to_owned()).map_err(str::to_owned)
}

fn parse_parameter_setting(setting: &str) -> Result<WantedDecision, CommandError> {
    if let Some((name, value)) = setting.split_once('=')
        && let Ok(value) = value.trim().parse()
    {
        return Ok(WantedDecision::Parameter { name: name.trim().to_owned(), value });
    }
    Err(CommandError::usage("expected a name and a number, such as messages_max=900"))
}
