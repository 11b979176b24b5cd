//! `seal`: what was sealed, by whom, and who votes next.

use std::collections::BTreeMap;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::CommandResult;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::Output;
use hypernode_cli_support::text::table::Table;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::name::Name;
use hypernode_node::api_types::{SealDocument, VoterDocument};
use hypernode_units::date;
use hypernode_units::short_form::parse_number_or_hash;

/// Show a seal, the newest round seal by default: its block, who signed it, who votes on the next
/// one.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "seal")]
pub(crate) struct Seal {
    /// number of the seal, or its id or the start of that; genesis has number 0
    #[argh(positional, from_str_fn(parse_number_or_hash))]
    pub index: Option<String>,
}

impl Seal {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let path = match self.index {
            Some(index) => format!("/v1/seals/{index}"),
            None => "/v1/seals/latest".to_owned(),
        };
        if global.json {
            return api.fetch_and_print(&path, out);
        }

        let seal: SealDocument = api.fetch_json(&path)?;
        for (name, value) in list_fields(&seal) {
            out.line(format_args!("{name:<9} {value}"))?;
        }

        out.line("")?;
        out.table(&voters_table(&seal, out))?;
        Ok(Exit::Done)
    }
}

/// What is said of a seal above its voters, each value with its label.
fn list_fields(seal: &SealDocument) -> Vec<(&'static str, String)> {
    let mut fields = vec![
        ("seal", seal.index.to_string()),
        ("id", seal.id.to_string()),
        ("round", seal.round.to_string()),
        ("height", seal.height.to_string()),
        ("block", seal.block.to_string()),
    ];
    fields.push(match (seal.quick, seal.time) {
        (false, _) => ("state", seal.state_digest.to_string()),
        (true, None) => ("quick", "it makes the block final, and changes no state".to_owned()),
        (true, Some(time)) => {
            ("quick", format!("the voters vouch for {}", date::format_to_second(time)))
        }
    });

    fields.push(("decided", describe_decision(seal)));
    if seal.index > SealIndex::GENESIS {
        fields.push(("registry", changed_label(seal.registry_changed).to_owned()));
        fields.push(("voters", changed_label(seal.voters_changed).to_owned()));
    }
    fields
}

fn describe_decision(seal: &SealDocument) -> String {
    match &seal.certificate {
        Some(certificate) => format!(
            "in view {} by {} % of the weight, {} of {}",
            certificate.view,
            certificate.percent,
            certificate.signed_weight,
            certificate.total_weight
        ),
        None if seal.index == SealIndex::GENESIS => "genesis needs no votes".to_owned(),
        None => "by the network file, which lists it; no certificate is here".to_owned(),
    }
}

fn changed_label(changed: bool) -> &'static str {
    if changed { "changed" } else { "as before" }
}

/// Who voted and who votes next, in one table by name and address.
fn voters_table(seal: &SealDocument, out: &Output) -> Table {
    let mut rows: BTreeMap<(Option<Name>, &str), [String; 3]> = BTreeMap::new();
    for VoterDocument { address, name, weight, signed, .. } in &seal.voters {
        let signed = match signed {
            Some(true) => "yes",
            Some(false) => "no",
            None => "",
        };
        let cells = [weight.to_string(), signed.to_owned(), String::new()];
        rows.insert((*name, address), cells);
    }
    for VoterDocument { address, name, weight, .. } in &seal.next_voters {
        rows.entry((*name, address)).or_default()[2] = weight.to_string();
    }

    let mut table = Table::new(&["voter", ">weight", "signed", ">next weight"]);
    for ((name, address), [weight, signed, next]) in rows {
        table.add_row(vec![out.member(name, address), weight, signed, next]);
    }
    table
}
