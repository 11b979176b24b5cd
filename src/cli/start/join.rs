//! `join`: makes a node for the network of a friend, and asks its members to admit it. `public`
//! makes one for a public network.
//!
//! What comes from outside is believed only as far as the invitation proves it. The definition of
//! the network must have the id that the invitation names. The seal that it names is listed as a
//! checkpoint in our network file, so the node refuses every chain that does not contain it.

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::cold_key::{ColdAnswer, ColdMessage, ColdOrder, ColdRefusal, Role};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::host_port::{HostPort, PEERS_MAX};
use hypernode_core::types::invitation::{JoinRequest, JoinVerdict};
use hypernode_core::types::key::{PublicKey, SecretKey, Verifier};
use hypernode_core::types::message::Message;
use hypernode_core::types::name::{Name, title};
use hypernode_core::types::network::{Listed, Network, Profile, Source};
use serde::Serialize;

use super::launch;
use super::new_node::{NewNode, PagePort, parse_http_option, wildcard_endpoint};
use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::config::{Layers, PORT};
use crate::base::input::host_name::{self, parse_name};
use crate::base::input::invitation::Invitation;
use crate::base::input::join_target::JoinTarget;
use crate::base::input::secret;
use crate::base::text::output::{Output, escape_path, print_stderr};
use crate::cli::global_options::GlobalOptions;
use crate::cli::input::cold_file::{ColdKeyFile, cold_order_limit_failure};
use crate::cli::input::peer_client::{NO_ROUTE_ADVICE, PeerClient, with_peer};
use crate::cli::start::mailbox_question;
use crate::settings::SettingKey;
use crate::settings::contact::parse_contact;
use crate::settings::mailbox::MailboxChoice;
use crate::settings::value::parse_listen;
use crate::units::duration::words;

mod public;
mod restore;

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

#[derive(Serialize)]
struct Report<'a> {
    network: &'a str,
    id: String,
    config: PathBuf,
    public_key: PublicKey,
    name: Option<Name>,
    /// Whether this key was a member already, so that nobody has to admit it.
    member: bool,
    /// Whether a member has this name already, whose place this key would take.
    name_is_taken: bool,
}

/// A member's verified answer to our request to join.
struct JoinAnswer {
    /// The name under which the members see our request, and whether a member has it already.
    /// `None` if we are a member.
    name_and_is_taken: Option<(Name, bool)>,
    /// The network, with the invitation's seal listed as a checkpoint.
    network: Network,
}

impl Join {
    /// Creates the node and asks to join. If the node exists, only the request is repeated.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        if self.force && self.cold_key.is_none() {
            return Err(Failure::usage("--force goes with --cold-key"));
        }
        let not_public = || Failure::usage("--check goes with a join line or a network file");
        let node = match &self.cold_key {
            _ if self.restore.is_some() => self.with_backup(global, out)?,
            Some(_) if self.check => return Err(not_public()),
            Some(path) => self.with_cold_key(global, path, out)?,
            None => match JoinTarget::given(&self.invitation)? {
                JoinTarget::Invited(_) if self.check => return Err(not_public()),
                JoinTarget::Invited(invitation) => {
                    self.with_invitation(global, &invitation, out)?
                }
                JoinTarget::Public(network) if self.check => {
                    return self.print_summary(global, &network, out).map(|()| Exit::Done);
                }
                JoinTarget::Public(network) => self.with_public_network(global, &network, out)?,
            },
        };
        self.choose_mailbox(global, &node, out)?;
        if !global.json {
            node.warn_about_contact(self.contact.as_ref(), out)?;
            node.point_to_page(out)?;
        }
        if self.no_start {
            if !global.json {
                out.line(format_args!("Next: {}", launch::start_command_text(&node.config)))?;
            }
            return Ok(Exit::Done);
        }
        launch::start(&node.config, out)
    }

    fn choose_mailbox(
        &self,
        global: &GlobalOptions,
        node: &NewNode,
        out: &mut Output,
    ) -> Result<(), Failure> {
        if node.config_existed {
            if self.mailbox.is_some() {
                print_stderr(
                    "this node exists already: set its mailbox with `hypernode reconnect`",
                );
            }
            return Ok(());
        }
        let network = Layers::read(Some(&node.config)).and_then(|it| it.network());
        let is_among_friends = network
            .is_ok_and(|it| it.source == Source::Members && it.profile != Some(Profile::Programs));
        let may_ask = is_among_friends && !global.json;
        mailbox_question::save_choice(self.dir.as_deref(), self.mailbox.as_ref(), may_ask, out)
    }

    fn with_invitation(
        &self,
        global: &GlobalOptions,
        invitation: &Invitation,
        out: &mut Output,
    ) -> Result<NewNode, Failure> {
        if self.peer.is_some() {
            return Err(Failure::usage("--peer goes with --cold-key, or with a public network"));
        }
        let node = self.prepare(invitation.network_id)?;
        let given = self
            .name
            .map_or_else(|| host_name::hostname_with_key_suffix(&node.public_key, "--name"), Ok);
        let name = given?;
        let JoinAnswer { name_and_is_taken: standing, network } =
            ask_members(invitation, node.public_key, name)?;
        self.write_node_files(&node, &network, &invitation.endpoints, standing.is_none())?;
        if global.json {
            let (name, name_is_taken) = standing.unwrap_or((name, false));
            let report = Report::new(&network, &node, Some(name), standing.is_none());
            out.json("join", &Report { name_is_taken, ..report })?;
        } else {
            print(standing, &network, &node, out)?;
        }
        Ok(node)
    }

    fn with_cold_key(
        &self,
        global: &GlobalOptions,
        path: &Path,
        out: &mut Output,
    ) -> Result<NewNode, Failure> {
        if self.name.is_some() || !self.invitation.is_empty() {
            return Err(Failure::usage(
                "with --cold-key you keep your name, and need no invitation",
            ));
        }
        let file = ColdKeyFile::read(path)?;
        let (node, ColdAnswer { cold, is_needed, .. }) = self.reclaim(&file)?;
        let (network, is_member) = (&file.network, cold.board == node.public_key);
        if is_needed && !is_member {
            print_stderr(
                "warning: the other voters cannot seal without your old board. Unless it runs and is not the only voter, nothing will happen: then restore its key from a backup",
            );
        }
        if global.json {
            out.json("join", &Report::new(network, &node, cold.name, is_member))?;
        } else if is_member {
            print(None, network, &node, out)?;
        } else {
            let (who, round) =
                (title(cold.name, &cold.board.to_string()), words(network.clock.round_ms()));
            out.line(format_args!(
                "The nodes of {} vote by themselves to give this board the place of {who}. That takes about three rounds of {round}.",
                network.name
            ))?;
            out.line("If it takes longer, `hypernode members` and `status` on another member's node show why.")?;
            out.line(format_args!("Take {} away from this board again.", escape_path(path)))?;
        }
        Ok(node)
    }

    /// Makes a node, and has the members vote it into the place of the cold key's owner.
    fn reclaim(&self, file: &ColdKeyFile) -> Result<(NewNode, ColdAnswer), Failure> {
        let (network, node) = (&file.network, self.prepare(file.network.id())?);
        let peers: Vec<HostPort> =
            self.peer.iter().chain(&file.peers).take(PEERS_MAX).cloned().collect();
        let founders = network.founders.iter().filter_map(|it| it.endpoint).map(HostPort::Ip);
        let mut hosts = peers.clone();
        let listed = network.peers.iter().cloned().chain(founders);
        hosts.extend(listed.filter(|it| !peers.contains(it)).take(PEERS_MAX));
        let answer = reclaim_membership(file, &hosts, &secret::read(&node.key)?, self)?;
        let is_member = answer.cold.board == node.public_key;
        self.write_node_files(&node, network, &peers, is_member)?;
        Ok((node, answer))
    }

    fn prepare(&self, network_id: Hash) -> Result<NewNode, Failure> {
        let mut node = NewNode::prepare(self.dir.as_deref())?;
        node.page = PagePort::from_option(self.http.as_deref());
        if node.config_existed {
            let layers = Layers::read(Some(&node.config))?;
            if layers.network()?.id() != network_id {
                let message = "this node belongs to another network";
                return Err(Failure::new(Exit::Failed, "exists", message)
                    .action("choose another place with --dir, and another port with --listen"));
            }
            if self.contact.is_some()
                && layers.value(SettingKey::Contact, |it| it.contact)? != self.contact
            {
                print_stderr(format_args!(
                    "the contact is not changed, since this node exists already: set it in {}",
                    escape_path(&node.config)
                ));
            }
        }
        Ok(node)
    }

    fn write_node_files(
        &self,
        node: &NewNode,
        network: &Network,
        peers: &[HostPort],
        is_member: bool,
    ) -> Result<(), Failure> {
        if node.config_existed {
            return Ok(());
        }
        if is_member {
            // A copy of the key may have joined on another board since the last try.
            node.mark_key_as_used()?;
        }
        let (file, listen) =
            (node.write_network(network)?, self.listen.unwrap_or(wildcard_endpoint(PORT)));
        node.finish(network, &file.to_string_lossy(), listen, peers, self.contact.as_ref())
    }
}

impl<'a> Report<'a> {
    fn new(network: &'a Network, node: &NewNode, name: Option<Name>, member: bool) -> Report<'a> {
        let (id, config) = (network.id().to_string(), node.config.clone());
        Report {
            network: &network.name,
            id,
            config,
            public_key: node.public_key,
            name,
            member,
            name_is_taken: false,
        }
    }
}

fn print(
    standing: Option<(Name, bool)>,
    network: &Network,
    node: &NewNode,
    out: &mut Output,
) -> Result<(), Failure> {
    let (key, network) = (node.public_key, &network.name);
    let Some((name, is_taken)) = standing else {
        return out.line(format_args!("This key is a member of {network} already."));
    };
    out.line(format_args!("The members of {network} see your request now."))?;
    if is_taken {
        out.line(format_args!("One of them types: hypernode members admit {name} {key}"))?;
        out.line(format_args!(
            "There is a member called {name}, and your key takes its place. If that is not you, tell them another name."
        ))?;
    } else {
        out.line(format_args!("One of them types: hypernode members admit {name}"))?;
        out.line(format_args!("They see your public key then, and can compare it: {key}"))?;
    }
    out.line("`hypernode status` says who has answered, and when you are in.")
}

/// Asks the members that the invitation names, one after the other, until one gives a good answer:
/// a single one may lie, or be behind.
fn ask_members(
    invitation: &Invitation,
    applicant: PublicKey,
    name: Name,
) -> Result<JoinAnswer, Failure> {
    let mut failures: Vec<Failure> = Vec::new();
    for host in &invitation.endpoints {
        let talk = async |client: &mut PeerClient<'_>| {
            request_join(client, invitation, applicant, name).await
        };
        match with_peer(invitation.network_id, host, talk) {
            Ok(answer) => return Ok(answer),
            Err(failure) => failures.push(failure),
        }
    }
    // A member's refusal is more useful to report than that another member is unreachable.
    let answer = failures.iter().find(|failure| failure.exit() != Exit::Unreachable);
    if let Some(answer) = answer {
        return Err(answer.clone());
    }
    let all: Vec<&str> = failures.iter().map(Failure::message).collect();
    let action = if invitation.endpoints.iter().all(HostPort::is_private) {
        "this invitation works only in your friend's home network or VPN. If you are in it, ask whether the node runs; if not, ask for one \
         made with `hypernode invite --address`"
    } else if failures.iter().all(|failure| failure.advice() == Some(NO_ROUTE_ADVICE)) {
        NO_ROUTE_ADVICE
    } else {
        "ask your friend whether the node runs, whether these addresses are right, and whether its port is open; then give the same command again"
    };
    Err(Failure::new(Exit::Unreachable, "unreachable", all.join("; ")).action(action))
}

/// Checks that the node knows the seal of the invitation, and only then asks to join: the
/// invitation works only once.
async fn request_join(
    client: &mut PeerClient<'_>,
    invitation: &Invitation,
    applicant: PublicKey,
    name: Name,
) -> Result<JoinAnswer, Failure> {
    let seal = invitation.seal;
    let mut checkpoint = None;
    if let Some(after) = seal.index.checked_sub(1) {
        client.send(&Message::WantSeals { request: 1, after });
        let seals = loop {
            if let Message::Seals { seals, .. } = &*client.receive().await? {
                break seals.clone();
            }
        };
        let first = seals.first().map(|seal| seal.certificate.checkpoint);
        checkpoint = first.filter(|checkpoint| checkpoint.seal() == seal);
        if checkpoint.is_none() {
            let message = "the member shows another history than the one to which you were invited";
            return Err(invitation_failure("other_history", message));
        }
    }
    let (id, verifier) = (invitation.network_id, Verifier::default());
    let key = invitation.one_time_key();
    let request = JoinRequest::sign(&key, invitation.voucher, applicant, name, &id, &verifier);
    client.send(&Message::Join(Box::new(request)));
    let mut recoveries = String::new();
    let (verdict, definition) = loop {
        let message = client.receive().await?;
        if let Message::Recoveries(text) = &*message {
            recoveries.clone_from(text);
        }
        if let Message::Joined { verdict, definition } = &*message {
            break (*verdict, definition.clone());
        }
    };
    let name_and_is_taken = interpret_verdict(verdict)?;
    Ok(JoinAnswer {
        name_and_is_taken,
        network: build_invited_network(invitation, &definition, checkpoint, &recoveries)?,
    })
}

/// Builds the network from a definition that must match the invitation's id. The invitation's seal
/// is listed after the recovery checkpoints. The blocks below that seal refer to those checkpoints,
/// so the node cannot sync past a forged one.
fn build_invited_network(
    invitation: &Invitation,
    definition: &[u8],
    checkpoint: Option<Checkpoint>,
    recoveries: &str,
) -> Result<Network, Failure> {
    let other = || invitation_failure("other_network", "the member describes another network");
    if hash("network", &[definition]) != invitation.network_id {
        return Err(other());
    }
    let bare = Network::from_definition(definition).map_err(|error| other().with_cause(&error))?;
    let mut network = Network::parse(&format!("{}\n{recoveries}", bare.to_toml()))
        .map_err(|error| other().with_cause(&error))?;
    if network.id() != bare.id() {
        return Err(other());
    }
    let last = network.checkpoints.last().map(|listed| listed.checkpoint);
    if last != checkpoint {
        if last.is_some_and(|last| last.index >= invitation.seal.index) {
            let message =
                "since this invitation was made, the network has gone on without some members";
            return Err(invitation_failure("other_history", message));
        }
        network.checkpoints.extend(checkpoint.map(Listed::new));
    }
    // Read again as the node will read it, which checks the listed seal, too.
    Network::parse(&network.to_toml()).map_err(|error| other().with_cause(&error))
}

fn invitation_failure(code: &'static str, message: &str) -> Failure {
    Failure::new(Exit::Failed, code, message).action("ask your friend for a new invitation")
}

/// The name under which our request stands, and whether a member has it already. `None` if we are a
/// member.
fn interpret_verdict(verdict: JoinVerdict) -> Result<Option<(Name, bool)>, Failure> {
    let exit = if matches!(verdict, JoinVerdict::Full) { Exit::Later } else { Exit::Failed };
    let (code, why, action) = match verdict {
        JoinVerdict::Stands { name, is_taken } => return Ok(Some((name, is_taken))),
        JoinVerdict::Member => return Ok(None),
        JoinVerdict::Used => (
            "used",
            "somebody else has used this invitation, or a member has withdrawn it",
            "ask your friend for a new one",
        ),
        JoinVerdict::Expired => {
            ("expired", "this invitation is too old", "ask your friend for a new one")
        }
        JoinVerdict::NotInvited => (
            "not_invited",
            "the members do not know who has made this invitation",
            "ask a member for a new one",
        ),
        JoinVerdict::Full => (
            "full",
            "too many people want to join at the moment",
            "ask your friend to look at `hypernode members`, and try again later",
        ),
    };
    Err(Failure::new(exit, code, why).action(action))
}

/// Asks the members in turn to record the order that moves the membership to this board's key. If
/// the old board still runs, that needs `--force`.
///
/// Nothing that members answer is written to the node's files, so a dishonest one can only cause a
/// delay.
fn reclaim_membership(
    file: &ColdKeyFile,
    hosts: &[HostPort],
    board: &SecretKey,
    options: &Join,
) -> Result<ColdAnswer, Failure> {
    let mut refusal = None;
    for host in hosts {
        let talk =
            async |client: &mut PeerClient<'_>| send_cold_order(client, file, board, options).await;
        match with_peer(file.network.id(), host, talk) {
            Ok(cold) => return Ok(cold),
            Err(failure) if failure.exit() == Exit::Unreachable => print_stderr(failure.message()),
            Err(failure) if failure.has_code("running") => return Err(failure),
            Err(failure) => refusal = refusal.or(Some(failure)),
        }
    }
    Err(refusal.unwrap_or_else(|| {
        Failure::new(Exit::Unreachable, "unreachable", "no member has answered").action(
            "add --peer HOST:PORT with the present address of a member that runs 0.2.0 or later; a lone founder needs a backup of the key",
        )
    }))
}

async fn send_cold_order(
    client: &mut PeerClient<'_>,
    file: &ColdKeyFile,
    board: &SecretKey,
    options: &Join,
) -> Result<ColdAnswer, Failure> {
    let known = cold_request(client, ColdMessage::Ask(file.key.public())).await?;
    let cold = known.cold;
    if cold.wanted.unwrap_or(cold.board) == board.public() {
        return Ok(known);
    }
    if known.is_needed && options.restore.is_some() {
        let message = "the other members cannot decide anything without your old board";
        return Err(Failure::new(Exit::Failed, "needed", message)
            .action("restore its key from a backup file, or start a new network"));
    }
    if known.is_running && !options.force && options.restore.is_none() {
        return Err(Failure::new(
            Exit::Failed,
            "running",
            "the cold key is right, but your old board still runs",
        )
        .action("if it is stolen, or is to lose its place all the same, add --force"));
    }
    let number = cold.number.saturating_add(1);
    let order = ColdOrder::sign(Role::Board, number, [&file.key, board], &file.network.id());
    cold_request(client, ColdMessage::Order(Box::new(order))).await
}

async fn cold_request(
    client: &mut PeerClient<'_>,
    asked: ColdMessage,
) -> Result<ColdAnswer, Failure> {
    client.send(&Message::Cold(asked));
    loop {
        if let Message::Cold(ColdMessage::Answer(answer)) = &*client.receive().await? {
            return answer.map_err(cold_failure);
        }
    }
}

fn cold_failure(why: ColdRefusal) -> Failure {
    let by_hand = "ask a member for an invitation";
    match why {
        ColdRefusal::Unknown => {
            let message =
                "this is the cold key of no member: it was replaced, or its member was dropped";
            Failure::new(Exit::Failed, "unknown_key", message)
                .action(format!("use your newest cold key, or {by_hand}"))
        }
        ColdRefusal::Used => {
            Failure::new(Exit::Failed, "used", "the key of this node has been in use")
                .action("move the node's files away, or choose another place with --dir")
        }
        ColdRefusal::TooMany => cold_order_limit_failure().action(by_hand),
        ColdRefusal::Invalid | ColdRefusal::Later => Failure::new(
            Exit::Later,
            "not_ready",
            "the members cannot take the order at the moment",
        )
        .action("give the same command again in a round"),
    }
}
