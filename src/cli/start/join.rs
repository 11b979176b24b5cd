//! `join`: the arguments and output of the ways in which `services::new_node` joins a network.

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::cold_file::ColdKeyFile;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::file;
use hypernode_cli_support::input::host_name::{self, parse_name};
use hypernode_cli_support::input::invitation::Invitation;
use hypernode_cli_support::input::join_target::JoinTarget;
use hypernode_cli_support::text::network_summary::NetworkSummary;
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr};
use hypernode_core::types::cold_key::ColdAnswer;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::name::{Name, title};
use hypernode_core::types::network::{Network, Profile, Source};
use hypernode_core::types::pow::Coin;
use hypernode_node::settings::SettingKey;
use hypernode_node::settings::contact::parse_contact;
use hypernode_node::settings::mailbox::MailboxChoice;
use hypernode_node::settings::value::parse_listen;
use hypernode_services::first_boot::setup_request::WISH_BYTES_MAX;
use hypernode_services::new_node::cold_key::Takeover;
use hypernode_services::new_node::outcome::{JoinStanding, NodeOutcome};
use hypernode_services::new_node::{NewNode, NodeOptions, PagePort, parse_http_option, systemd};
use hypernode_units::duration::words;

use super::{hints, launch, mailbox_question};

/// Join a friend's network by an invitation, or a public network by its join line or its file.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "join")]
pub(crate) struct Join {
    /// how the others call you, such as anna; by default the name of this machine with a part of
    /// the key
    #[argh(option, from_str_fn(parse_name))]
    pub name: Option<Name>,

    /// where you are told when this node fails: a mail address, or a page such as
    /// https://ntfy.sh/a-long-name
    #[argh(option, from_str_fn(parse_contact))]
    pub contact: Option<Contact>,

    /// among friends: on, off, or the URL of an ntfy server, where members find each other after a
    /// new address. At a terminal you are asked
    #[argh(option, from_str_fn(MailboxChoice::parse))]
    pub mailbox: Option<MailboxChoice>,

    /// everything in this one directory; otherwise where an installed node has it
    #[argh(option)]
    pub dir: Option<PathBuf>,

    /// address and port to listen on; [::]:6969 by default, which is all addresses of the machine
    #[argh(option, from_str_fn(parse_listen))]
    pub listen: Option<Endpoint>,

    /// where the page is, such as home:8080, or off; on this machine only by default
    #[argh(option, from_str_fn(parse_http_option))]
    pub http: Option<String>,

    /// instead of an invitation: the file that `hypernode key cold` has made. This board takes the
    /// place of your old one
    #[argh(option)]
    pub cold_key: Option<PathBuf>,

    /// with --cold-key or for a public network: where a member is, such as anna.example.org:6969,
    /// if none is where the file or the line says
    #[argh(option, from_str_fn(HostPort::typed))]
    pub peer: Option<HostPort>,

    /// with --cold-key: take the place also if the old board still runs
    #[argh(switch)]
    pub force: bool,

    /// for the setup page: key or cold-key, which standard input has from a decrypted backup file
    #[argh(option)]
    pub restore: Option<String>,

    /// for a public network: only show which one it is, and whom it trusts
    #[argh(switch)]
    pub check: bool,

    /// only write the files and ask the members
    #[argh(switch)]
    pub no_start: bool,

    /// the invitation, the join line, or the path of a network file; standard input if there is none
    #[argh(positional)]
    pub invitation: Vec<String>,
}

impl Join {
    /// Creates the node and asks to join. If the node exists, only the request is repeated.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        if self.force && self.cold_key.is_none() {
            return Err(CommandError::usage("--force goes with --cold-key"));
        }

        if self.check {
            self.refuse_options_of_node()?;
        }
        if self.restore.is_some() && (self.name.is_some() || self.contact.is_some()) {
            return Err(CommandError::usage(
                "with --restore, name and contact come from the backup",
            ));
        }

        let node = if self.restore.is_some() {
            self.with_backup(global, out)?
        } else if let Some(path) = &self.cold_key {
            if self.check {
                return Err(check_needs_public_network());
            }
            self.with_cold_key(global, path, out)?
        } else {
            match JoinTarget::given(&self.invitation)? {
                JoinTarget::Invited(_) if self.check => return Err(check_needs_public_network()),
                JoinTarget::Invited(invitation) => {
                    self.with_invitation(global, &invitation, out)?
                }
                JoinTarget::Public(network) if self.check => {
                    return print_summary(global, &network, out).map(|()| Exit::Done);
                }
                JoinTarget::Public(network) => self.with_public_network(global, &network, out)?,
            }
        };

        self.warn_of_unchanged_ports(&node);
        self.choose_mailbox(global, &node, out)?;
        if !global.json {
            hints::print_contact_and_page(&node, self.contact.as_ref(), out)?;
        }

        if self.no_start {
            if !global.json {
                out.line(format_args!("Next: {}", systemd::start_command_text(&node.config)))?;
            }
            return Ok(Exit::Done);
        }
        launch::start(&node.config, out)
    }

    /// `--check` makes no node, so it fails if an option for one is given.
    fn refuse_options_of_node(&self) -> Result<(), CommandError> {
        let given = [
            ("--name", self.name.is_some()),
            ("--contact", self.contact.is_some()),
            ("--mailbox", self.mailbox.is_some()),
            ("--dir", self.dir.is_some()),
            ("--listen", self.listen.is_some()),
            ("--http", self.http.is_some()),
            ("--peer", self.peer.is_some()),
        ];
        match given.iter().find(|(_, is_given)| *is_given) {
            Some((option, _)) => Err(CommandError::usage(format!("--check takes no {option}"))),
            None => Ok(()),
        }
    }

    /// Warns if `--listen` or `--http` differs from the setting of a node that exists already. That
    /// is no error, since a board's first boot repeats its command until it has joined.
    fn warn_of_unchanged_ports(&self, node: &NewNode) {
        if !node.config_existed {
            return;
        }
        let Ok(layers) = Layers::read(Some(&node.config)) else { return };

        let listen = self.listen.map(|endpoint| endpoint.to_string());
        for (key, given) in [(SettingKey::Listen, &listen), (SettingKey::Http, &self.http)] {
            if given.is_some() && *given != layers.text_and_source(key).0 {
                let name = key.name();
                let config = escape_path(&node.config);
                print_stderr(format_args!(
                    "--{name} is not used, since this node exists already: set `{name}` in {config}"
                ));
            }
        }
    }

    fn choose_mailbox(
        &self,
        global: &GlobalOptions,
        node: &NewNode,
        out: &mut Output,
    ) -> Result<(), CommandError> {
        if node.config_existed {
            if self.mailbox.is_some() {
                print_stderr(
                    "this node exists already: set its mailbox with `hypernode reconnect`",
                );
            }
            return Ok(());
        }
        let network = Layers::read(Some(&node.config)).and_then(|layers| layers.network());
        let is_among_friends = network.is_ok_and(|network| {
            network.source == Source::Members && network.profile != Some(Profile::Programs)
        });
        let may_ask = is_among_friends && !global.json;
        mailbox_question::save_choice(node, self.mailbox.as_ref(), may_ask, out)
    }

    fn with_invitation(
        &self,
        global: &GlobalOptions,
        invitation: &Invitation,
        out: &mut Output,
    ) -> Result<NewNode, CommandError> {
        if self.peer.is_some() {
            return Err(CommandError::usage(
                "--peer goes with --cold-key, or with a public network",
            ));
        }
        let node = NewNode::prepare_to_join(self.options(), invitation.network_id)?;
        let name = match self.name {
            Some(name) => name,
            None => host_name::hostname_with_key_suffix(&node.public_key, "--name")?,
        };
        let standing = node.join_invited(invitation, name)?;
        print_standing(global, standing, out)?;
        Ok(node)
    }

    fn with_cold_key(
        &self,
        global: &GlobalOptions,
        path: &Path,
        out: &mut Output,
    ) -> Result<NewNode, CommandError> {
        if self.name.is_some() || !self.invitation.is_empty() {
            return Err(CommandError::usage(
                "with --cold-key you keep your name, and need no invitation",
            ));
        }

        let file = ColdKeyFile::read(path)?;
        let network = &file.network;
        let node = NewNode::prepare_to_join(self.options(), network.id())?;
        let takeover = if self.force { Takeover::Forced } else { Takeover::UnlessRunning };
        let (standing, ColdAnswer { cold, is_needed: is_old_board_needed, .. }) =
            node.reclaim(&file, self.peer.clone(), takeover)?;

        if is_old_board_needed && !standing.member {
            print_stderr(
                "warning: the other voters cannot seal without your old board. Unless it runs and is not the only voter, nothing will happen: then restore its key from a backup",
            );
        }

        if global.json || standing.member {
            print_standing(global, standing, out)?;
        } else {
            let who = title(cold.name, &cold.board.to_string());
            let round = words(network.clock.round_ms());
            out.line(format_args!(
                "The nodes of {} vote by themselves to give this board the place of {who}. That takes about three rounds of {round}.",
                network.name
            ))?;
            out.line("If it takes longer, `hypernode members` and `status` on another member's node show why.")?;
            out.line(format_args!("Take {} away from this board again.", escape_path(path)))?;
        }
        Ok(node)
    }

    fn with_public_network(
        &self,
        global: &GlobalOptions,
        network: &Network,
        out: &mut Output,
    ) -> Result<NewNode, CommandError> {
        if self.mailbox.is_some() {
            return Err(CommandError::usage("--mailbox is not for the public network of a coin")
                .action("leave it out"));
        }
        if self.name.is_some() {
            print_stderr("the name is not used: a public network knows its members by address");
        }

        let node = NewNode::prepare_to_join(self.options(), network.id())?;
        if !self.no_start {
            node.check_port(network)?;
        }
        let outcome = node.join_public(network, self.peer.clone())?;

        let updated = matches!(outcome, NodeOutcome::JoinedPublic { updated: true, .. });
        if updated {
            let has_restarted = !self.no_start && systemd::restart_service(&node.config);
            if !has_restarted {
                print_stderr("if the node is running, restart it so that it reads the new file");
            }
        }

        if global.json {
            out.json("join", &outcome)?;
            return Ok(node);
        }

        print_summary(global, network, out)?;
        let address = network.address_of(&node.public_key);
        out.line(format_args!("\nThis node has the address {address}."))?;

        let config = hints::config_option(&node);
        let advice = if node.config_existed && updated {
            "Its network file is updated.".to_owned()
        } else if node.config_existed {
            "It is on this network already, so nothing has changed.".to_owned()
        } else if network.register_command().is_some() || Coin::of(network).is_some() {
            format!(
                "Once it runs, its page and `hypernode status{config}` show how to register it."
            )
        } else {
            format!(
                "Once it runs, register it on its page, or with: hypernode registry \
                 register{config} --owner YOUR-POW-ADDRESS"
            )
        };
        out.line(advice)?;
        Ok(node)
    }

    fn with_backup(
        &self,
        global: &GlobalOptions,
        out: &mut Output,
    ) -> Result<NewNode, CommandError> {
        let is_alone = !self.check && self.cold_key.is_none() && self.invitation.is_empty();
        let restore = match self.restore.as_deref() {
            Some("key") if is_alone => NewNode::restore_key,
            Some("cold-key") if is_alone => NewNode::restore_by_cold_key,
            _ => {
                return Err(CommandError::usage("--restore is for the setup page")
                    .action("run `hypernode setup`, and choose your backup file there"));
            }
        };
        let input = file::read_stdin(WISH_BYTES_MAX)?;
        let (node, outcome) = restore(self.options(), &input, self.peer.clone())?;
        if global.json {
            out.json("join.restore", &outcome)?;
        }
        Ok(node)
    }

    fn options(&self) -> NodeOptions {
        NodeOptions {
            dir: self.dir.clone(),
            listen: self.listen,
            page: PagePort::from_option(self.http.as_deref()),
            contact: self.contact.clone(),
            ..NodeOptions::default()
        }
    }
}

fn check_needs_public_network() -> CommandError {
    CommandError::usage("--check goes with a join line or a network file")
}

fn print_standing(
    global: &GlobalOptions,
    standing: JoinStanding,
    out: &mut Output,
) -> Result<(), CommandError> {
    if global.json {
        return out.json("join", &NodeOutcome::Joined(standing));
    }
    if standing.member {
        return out.line(format_args!("This key is a member of {} already.", standing.network));
    }
    out.line(standing.describe_request("One of them types"))?;
    out.line("`hypernode status` says who has answered, and when you are in.")
}

/// Prints which network this is, and whom its nodes trust.
fn print_summary(
    global: &GlobalOptions,
    network: &Network,
    out: &mut Output,
) -> Result<(), CommandError> {
    let summary = NetworkSummary::new(network);
    if global.json {
        return out.json("join.check", &summary);
    }
    out.line(format_args!("Public network {}, id {}", summary.network, summary.id))?;
    out.line(&summary.needs)?;
    for group in &summary.trust {
        out.line(format_args!("\nIt trusts {}. {}", group.who, group.power))?;
        for key in &group.keys {
            out.line(format_args!("  {key}"))?;
        }
    }
    for warning in &summary.warnings {
        out.line(format_args!("\n{warning}"))?;
    }
    Ok(())
}
