//! `address`: the address of a public key on a network, what is wrong with an address, or what a
//! node's chain says of one.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_cli_support::text::table::Table;
use hypernode_core::types::address::Address as Parsed;
use hypernode_core::types::clock::Height;
use hypernode_core::types::hex;
use hypernode_core::types::network::Network;
use hypernode_node::api_types::AccountDocument;
use hypernode_units::number::parse_unsigned;
use serde::Serialize;

/// Show what a node's chain says of an address, print the address of a public key, or check one.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "address")]
pub(crate) struct Address {
    /// search the node's blocks from this height on; the last 1,000 by default
    #[argh(option, from_str_fn(parse_unsigned))]
    pub from: Option<u64>,

    /// ask no node: the path of a network file
    #[argh(option)]
    pub network: Option<String>,

    /// an address to check
    #[argh(option)]
    pub check: Option<String>,

    /// address or name of a member, its reward address on one of Bitcoin's relatives, or a public
    /// key in hex: 32 bytes, or 64 of the Python network
    #[argh(positional)]
    pub subject: Option<String>,
}

#[derive(Serialize)]
struct AddressReport {
    network: String,
    address: String,
}

impl Address {
    /// Asks a node about an address. Deriving or validating one needs only the network.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        if self.network.is_none()
            && self.check.is_none()
            && !self.subject.as_deref().is_some_and(is_public_key)
        {
            return self.query_node(global, out);
        }

        if self.network.is_none() && global.api.is_some() {
            return Err(CommandError::usage("a public key or --check needs a network, not --api")
                .action("name it with --network or --config"));
        }

        let network = global.network(self.network.as_deref())?;
        let (address, verdict) = match (&self.subject, &self.check) {
            (Some(key), None) => (address_of_key(key, &network)?, None),
            (None, Some(text)) => (validate_address(text, &network)?, Some("valid")),
            _ => {
                let message = "expected either a public key or --check with an address";
                return Err(CommandError::usage(message));
            }
        };

        let report = AddressReport { network: network.name, address };
        out.report(global.json, "address", &report, verdict.unwrap_or(&report.address))
    }

    fn query_node(&self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let Some(address) = &self.subject else {
            return Err(CommandError::usage(
                "expected a name, an address, a public key or --check",
            ));
        };

        let address = &address.trim().replace('…', "...");
        let is_well_formed = address
            .replace("...", "")
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        if !is_well_formed {
            return Err(CommandError::new(
                Exit::Usage,
                "character",
                "this is neither name nor address",
            )
            .action("an address has letters and digits only"));
        }

        let account = fetch_account(&global.client()?, address, self.from)?;
        if global.json {
            out.json("account", &account)?;
        } else {
            print(&account, out)?;
        }
        Ok(Exit::Done)
    }
}

fn is_public_key(text: &str) -> bool {
    matches!(text.len(), 64 | 128) && hex::decode(text).is_ok()
}

fn address_of_key(key: &str, network: &Network) -> Result<String, CommandError> {
    let bytes =
        hex::decode(key).map_err(|error| bad_key("not a public key".into()).with_cause(&error))?;
    if !matches!(bytes.len(), 32 | 64) {
        let found = bytes.len();
        return Err(bad_key(format!("not a public key: expected 32 or 64 bytes, not {found}")));
    }
    Ok(Parsed::of_bytes(&bytes, network.prefix()).to_string())
}

fn bad_key(message: String) -> CommandError {
    CommandError::new(Exit::Failed, "public_key", message)
        .action("`hypernode key show` prints that of a key file")
}

fn validate_address(text: &str, network: &Network) -> Result<String, CommandError> {
    let address = Parsed::parse(text, network.prefix()).map_err(|error| {
        // The message includes the error code, because that is what `--check` was asked for.
        let message = format!("not an address of network {}: {}", network.name, error.code());
        CommandError::new(Exit::Failed, error.code(), message)
            .with_cause(&error)
            .action("compare it with where it comes from, and --network with its network")
    })?;
    Ok(address.to_string())
}

/// Asks for all blocks from a height on, and joins the answers.
fn fetch_account(
    api: &ApiClient,
    address: &str,
    from: Option<u64>,
) -> Result<AccountDocument, CommandError> {
    let mut whole = fetch_account_page(api, address, from.map(Height))?;
    while let Some(next) = whole.searched.next {
        let more = fetch_account_page(api, address, Some(next))?;
        whole.blocks.extend(more.blocks);
        whole.messages.extend(more.messages);
        whole.searched.to = more.searched.to;
        whole.searched.next = more.searched.next;
    }
    if let Some(floor) = whole.searched.pruned_below {
        print_stderr(format_args!("below {floor} this node has only blocks with records"));
    }
    Ok(whole)
}

fn fetch_account_page(
    api: &ApiClient,
    address: &str,
    from: Option<Height>,
) -> Result<AccountDocument, CommandError> {
    let query = from.map(|from| format!("?from={from}")).unwrap_or_default();
    api.fetch_json(&format!("/v1/addresses/{address}{query}"))
}

fn print(account: &AccountDocument, out: &mut Output) -> Result<(), CommandError> {
    out.line(format_args!("address     {}", account.address))?;
    if let Some(name) = account.name {
        out.line(format_args!("name        {name}"))?;
    }

    let standing = match (&account.registered, account.active, account.penalised) {
        (None, _, _) if account.votes => {
            "not registered any more, and still needed: keep it running until it votes no more"
        }
        (None, _, _) => "not registered",
        (Some(_), _, true) => "registered; it signed twice and draws no slots for now",
        (Some(_), true, false) => "registered and active: it draws slots",
        (Some(_), false, false) => "registered, not active: it has not been heard of lately",
    };
    out.line(format_args!("member      {standing}"))?;
    out.line(format_args!("votes       {}", if account.votes { "yes" } else { "no" }))?;
    if let Some(member) = &account.registered {
        out.line(format_args!("endpoint    {}, weight {}", member.endpoint, member.weight))?;
        if member.since > 0 {
            out.line(format_args!("owner       {}", member.owner))?;
            out.line(format_args!("reward      {}", member.reward))?;
            out.line(format_args!("since       block {} of the PoW ledger", member.since))?;
        }
    }

    let from = account.searched.from;
    let to = account.searched.to;
    let blocks = account.blocks.len();
    let messages = account.messages.len();
    out.line(format_args!(
        "chain       {blocks} blocks forged, {messages} messages sent in blocks {from} to {to}"
    ))?;

    let mut table = Table::new(&[">height", "what", ">round", "id"]);
    let mut rows: Vec<(Height, [String; 3])> = Vec::new();
    for block in &account.blocks {
        let what = format!("forged slot {}", block.slot);
        rows.push((block.height, [what, block.round.to_string(), block.hash.0.short()]));
    }
    for sent in &account.messages {
        let message = &sent.message;
        let cells = [message.kind.clone(), message.round.to_string(), message.id.to_string()];
        rows.push((sent.height.unwrap_or_default(), cells));
    }

    rows.sort_by_key(|(height, _)| *height);
    for (height, [what, round, id]) in rows {
        table.add_row(vec![height.to_string(), what, round, id]);
    }

    if blocks + messages > 0 {
        out.line("")?;
        out.table(&table)?;
    }
    Ok(())
}
