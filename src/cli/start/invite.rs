//! `invite`: a line of text with which a friend joins the network.

use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::host_port::HostPort;
use serde::Serialize;

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::api::Api;
use crate::cli::input::invitation::{ENDPOINTS_MAX, Invitation, one_time_key};
use crate::cli::input::secret;
use crate::cli::text::duration::words;
use crate::cli::text::output::{Output, note};
use crate::shell::host::clock::SystemClock;
use crate::shell::http::document::{InvitationDocument, StatusDocument};

/// Print a line of text for a friend who wants to join the network: `hypernode join` takes it. It works once, for a week.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "invite")]
pub struct Invite {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// unix socket of the node, instead
    #[argh(option)]
    pub api: Option<PathBuf>,

    /// where your friend reaches this node, such as anna.example.org:6969 or 203.0.113.1:6969, if the node does not know it itself
    #[argh(option)]
    pub address: Option<HostPort>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

#[derive(Serialize)]
struct Report {
    invitation: String,
    /// Until when it can be used, in Unix seconds.
    until: u64,
    /// Where the friend looks for members.
    endpoints: Vec<HostPort>,
}

impl Invite {
    /// Prints it.
    pub fn run(self, out: &mut Output) -> Outcome {
        let api = Api::choose(self.api.as_deref(), self.config.as_deref())?;
        let secret = secret::random()?;
        let path = format!("/v1/invitations/{}", one_time_key(&secret).public());
        let answer: InvitationDocument = api.value(&path)?;
        let voucher = answer.voucher().ok_or_else(|| {
            Failure::new(Exit::Unreachable, "malformed", "the node's answer is not understood")
                .action("use the same version for commands and node")
        })?;
        let mut endpoints = self.address.clone().map_or(answer.own, |given| vec![given]);
        // One place is for another member, in case our port is closed.
        endpoints.truncate(ENDPOINTS_MAX - 1);
        for other in answer.others {
            if !endpoints.contains(&other) {
                endpoints.push(other);
            }
        }
        endpoints.truncate(ENDPOINTS_MAX);
        if endpoints.is_empty() {
            return Err(Failure::new(
                Exit::Failed,
                "no_address",
                "this node does not know where others can reach it",
            )
            .action("say it with --address, such as --address 192.168.1.11:6969"));
        }
        let (network_id, seal) = (answer.network_id, answer.seal);
        let is_private = endpoints.iter().all(HostPort::is_private);
        let report = Report {
            until: answer.until,
            endpoints: endpoints.clone(),
            invitation: Invitation { network_id, seal, secret, voucher, endpoints }.to_text(),
        };
        if self.json {
            out.json("invite", &report)?;
            return Ok(Exit::Done);
        }
        // The line alone goes to standard output, so that it can be piped.
        let now = SystemClock::start().now().wall;
        let left = words(Timestamp::from_secs(report.until).since(now));
        note(format_args!("send this line to one friend; it can be used for {left}:"));
        out.line(&report.invitation)?;
        out.flush()?;
        note("your friend types: hypernode join LINE --name NAME");
        let hosts: Vec<String> = report.endpoints.iter().map(HostPort::to_string).collect();
        note(format_args!("your friend must be able to connect to {}", hosts.join(" or ")));
        let StatusDocument { verdict, .. } = api.value("/v1/status")?;
        for reason in
            verdict.reasons.iter().filter(|it| ["wrong_name", "port_closed"].contains(&&*it.code))
        {
            note(&reason.text);
        }
        if is_private {
            let port = report.endpoints[0].port();
            note(format_args!(
                "it works for friends in the same home network. For others, forward port {port} to this machine in your \
                 router, and name your public address: --address ADDRESS:{port}"
            ));
        }
        Ok(Exit::Done)
    }
}
