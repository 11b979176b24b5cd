//! `invite`: a line of text with which a friend joins the network, or anybody a public one.

use std::io::{self, IsTerminal};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::input::invitation::{self, Invitation, one_time_key};
use hypernode_cli_support::input::secret;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::Verifier;
use hypernode_node::api_types::{
    EndedInvitations, InvitationChange, InvitationDocument, StatusDocument,
};
use hypernode_node::host::clock::SystemClock;
use hypernode_units::duration::words;
use hypernode_units::number::format_count;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::network::line;

/// Print a line of text for a friend who wants to join the network: `hypernode join` takes it. It
/// works once, for a week. On a public network it prints the join line, which anybody can use.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "invite")]
pub(crate) struct Invite {
    /// where your friend reaches this node, such as anna.example.org:6969 or 203.0.113.1:6969, if
    /// the node does not know it itself
    #[argh(option, from_str_fn(HostPort::typed))]
    pub address: Option<HostPort>,

    /// take back the invitation that follows or is piped in, or else all that this node has made
    /// and that have led to no member
    #[argh(switch)]
    pub revoke: bool,

    /// with --revoke: take back all, and do not read standard input
    #[argh(switch)]
    pub all: bool,

    /// with --revoke: the line that this command has printed
    #[argh(positional)]
    pub invitation: Vec<String>,
}

impl Invite {
    /// Prints an invitation, or revokes some.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        if self.all && !(self.revoke && self.invitation.is_empty()) {
            return Err(CommandError::usage("--all goes with --revoke, and without an invitation"));
        }
        if self.revoke && self.address.is_some() {
            return Err(CommandError::usage("--revoke takes no --address")
                .action("to revoke one invitation, give its line"));
        }
        if self.revoke {
            return self.revoke(global, &api, out);
        }
        if !self.invitation.is_empty() {
            return Err(CommandError::usage(
                "an invitation is made without a name: your friend chooses one",
            ));
        }
        self.create_invitation(global, &api, out)
    }

    fn revoke(&self, global: &GlobalOptions, api: &ApiClient, out: &mut Output) -> CommandResult {
        let mut change = InvitationChange::RevokeAll;
        if let Some(invitation) = self.invitation_to_revoke()? {
            let key = invitation.one_time_key().public();
            let voucher = invitation.voucher;
            let own_key = api.status()?.public_key;
            if !voucher.is_signed(&own_key, &key, &invitation.network_id, &Verifier::default()) {
                return Err(CommandError::new(Exit::Failed, "not_ours", "another node has made this invitation")
                    .action("only that one can revoke it; here, `hypernode members decline NAME` hides the request"));
            }
            change = InvitationChange::Revoke { key, until_hour: voucher.until_hour };
        }

        let text = api.post("/v1/invitations", &change)?;
        if global.json {
            return out.line(text).map(|()| Exit::Done);
        }

        let EndedInvitations { revoked, requests } = api::parse(&text)?;
        out.line(match revoked {
            0 => "This node knows of no open invitation. For one from an older version or database, give its line after --revoke.".to_owned(),
            _ => format!("Revoked: {}. Members that are away learn it when they are back.", format_count(revoked as u64, "invitation")),
        })?;
        for name in &requests {
            out.line(format_args!("The request of {name} is over."))?;
        }
        Ok(Exit::Done)
    }

    /// The invitation in the arguments or in standard input. `None` stands for all.
    fn invitation_to_revoke(&self) -> Result<Option<Invitation>, CommandError> {
        if !self.invitation.is_empty() {
            return invitation::given(&self.invitation).map(Some);
        }
        if self.all || io::stdin().is_terminal() {
            return Ok(None);
        }
        // Under `ssh` standard input is a pipe that stays open, and the command would seem to hang.
        let mut stdin = [PollFd::from_borrowed_fd(rustix::stdio::stdin(), PollFlags::IN)];
        if poll(&mut stdin, Some(&Timespec { tv_sec: 1, tv_nsec: 0 })) == Ok(0) {
            print_stderr("waiting for an invitation on standard input; to revoke all, add --all");
        }
        invitation::piped()
    }

    fn create_invitation(
        &self,
        global: &GlobalOptions,
        api: &ApiClient,
        out: &mut Output,
    ) -> CommandResult {
        // The node gets only a public key. The secret behind it goes into the line that we print.
        let secret = secret::random()?;
        let change = InvitationChange::Make { key: one_time_key(&secret).public() };
        let answer: InvitationDocument = match api.post("/v1/invitations", &change) {
            Err(refusal) if refusal.has_code("cannot_invite") => {
                // A public network has a join line instead.
                let query = self.address.as_ref().map(|address| format!("?address={address}"));
                let path = format!("/v1/join-line{}", query.unwrap_or_default());
                return match api.fetch_json(&path) {
                    Err(failure) if failure.has_code("not_public") => Err(refusal),
                    document => line::print(&document?, global.json, out),
                };
            }
            answer => api::parse(&answer?)?,
        };

        let report =
            answer.complete_with_secret(secret, self.address.clone()).ok_or_else(|| {
                CommandError::new(
                    Exit::Failed,
                    "no_address",
                    "this node does not know where others can reach it",
                )
                .action("say it with --address, such as --address 192.168.1.11:6969")
            })?;

        if global.json {
            out.json("invite", &report)?;
            return Ok(Exit::Done);
        }

        // The line alone goes to standard output, so that it can be piped.
        let now = SystemClock::start().now().wall;
        let left = words(Timestamp::from_secs(report.until).since(now));
        print_stderr(format_args!("send this line to one friend; it can be used for {left}:"));
        out.line(&report.invitation)?;
        out.flush()?;
        print_stderr("your friend types: hypernode join LINE --name NAME");

        let hosts: Vec<String> = report.endpoints.iter().map(HostPort::to_string).collect();
        print_stderr(format_args!("your friend must be able to connect to {}", hosts.join(" or ")));
        let StatusDocument { verdict, .. } = api.fetch_json("/v1/status")?;
        for reason in &verdict.reasons {
            if matches!(&*reason.code, "wrong_name" | "port_closed") {
                print_stderr(&reason.text);
            }
        }
        if report.is_private {
            let port = report.endpoints[0].port();
            print_stderr(format_args!(
                "it works for friends in the same home network or VPN. For others, forward port {port} to this machine in your \
                 router, and name your public address: --address ADDRESS:{port}"
            ));
        }
        Ok(Exit::Done)
    }
}
