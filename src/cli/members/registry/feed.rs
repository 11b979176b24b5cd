//! `registry feed`: follows a PoW ledger and tells of registrations as they come.

use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::coin::registry::ledger::LedgerFollower;
use hypernode_core::contract::ledger_news::{LedgerError, LedgerNews};
use hypernode_core::rules::registration::Verdict;
use hypernode_core::rules::registry::Applied;
use hypernode_core::types::pow::PowBlock;
use hypernode_node::disk::ledger::LedgerFile;
use hypernode_node::host::clock::sleep;
use hypernode_units::number::parse_unsigned;
use serde::Serialize;

use super::{failure, has_wanted_ip, ledger_and_network};

/// The time to wait after reaching the end of the ledger.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time limit for one read of the ledger.
const READ_TIME_LIMIT: Duration = Duration::from_millis(100);

/// Follow a PoW ledger and print registrations as they come, until Ctrl-C.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "feed")]
pub(crate) struct Feed {
    /// the PoW ledger; without it that of the node's configuration
    #[argh(option)]
    pub ledger: Option<PathBuf>,

    /// the path of a network file, or main for Bismuth's own ledger; otherwise the node's
    #[argh(option)]
    pub network: Option<String>,

    /// print also what came after this height; without it only what comes from now on
    #[argh(option, from_str_fn(parse_unsigned))]
    pub height: Option<u64>,

    /// only what is about this IP
    #[argh(option)]
    pub ip: Option<String>,
}

/// One event of the feed.
#[derive(Serialize)]
struct Entry {
    height: u64,
    sender: String,
    /// The operation; null when the collateral was withdrawn or the ledger rolled back.
    operation: Option<&'static str>,
    data: Option<String>,
    accepted: bool,
    code: &'static str,
}

struct Printer {
    json: bool,
    ip: Option<String>,
    /// Only blocks above this height are printed. Without `--height` it is set when the end of the
    /// ledger is first reached.
    print_above_height: Option<u64>,
}

impl Feed {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let (path, network) =
            ledger_and_network(global, self.ledger.as_deref(), self.network.as_deref())?;
        let mut file = LedgerFile::new(&path);
        let mut follower = LedgerFollower::new(Rc::new(network));
        let mut printer =
            Printer { json: global.json, ip: self.ip, print_above_height: self.height };
        let mut was_locked = false;

        // No signal handler is installed, so Ctrl-C works even while the output is blocked.
        loop {
            let news = file.read(follower.tip(), READ_TIME_LIMIT);
            let should_pause = match &news {
                LedgerNews::Blocks { end, .. } => *end,
                LedgerNews::Gone { .. } | LedgerNews::Anew => false,
                LedgerNews::Fault(fault @ LedgerError::Locked) => {
                    if !was_locked {
                        was_locked = true;
                        print_stderr(format_args!("{}: {fault}", path.display()));
                    }
                    true
                }
                // Unlike a lock, these would not go away by waiting.
                LedgerNews::Fault(fault) => return Err(failure(&path, fault)),
            };

            printer.handle_news(&mut follower, &news, out)?;
            if should_pause {
                sleep(POLL_INTERVAL);
            }
        }
    }
}

impl Printer {
    fn handle_news(
        &mut self,
        follower: &mut LedgerFollower,
        news: &LedgerNews,
        out: &mut Output,
    ) -> Result<(), CommandError> {
        let before = follower.tip().map_or(0, |tip| tip.height);
        let (blocks, is_at_end) = match news {
            LedgerNews::Blocks { blocks, end, .. } => (blocks.as_slice(), *end),
            LedgerNews::Gone { .. } | LedgerNews::Anew | LedgerNews::Fault(_) => (&[][..], false),
        };
        let was_damaged = follower.damage().is_some();

        let applied = follower.receive(news);
        for (block, applied) in blocks.iter().zip(applied) {
            if self.print_above_height.is_some_and(|above| block.height > above) {
                self.print_block(follower, block, &applied, out)?;
            }
        }

        // Damage is reported only when it first appears.
        if !was_damaged && let Some((height, what)) = follower.damage() {
            print_stderr(format_args!("the ledger is damaged from block {height} on: {what}"));
        }

        let after = follower.tip().map_or(0, |tip| tip.height);
        if after < before {
            // The blocks that replace the lost ones must be printed too.
            self.print_above_height = self.print_above_height.map(|above| above.min(after));
            let entry = Entry {
                height: after,
                sender: String::new(),
                operation: None,
                data: None,
                accepted: false,
                code: "rolled_back",
            };
            self.print(&entry, "the ledger rolled back to here", out)?;
        }

        // Without --height, printing begins once the existing blocks have all been read.
        if is_at_end && self.print_above_height.is_none() {
            self.print_above_height = Some(after);
            print_stderr(format_args!(
                "following from block {after} on; for what came before, add --height 0"
            ));
        }
        Ok(())
    }

    fn print_block(
        &self,
        follower: &LedgerFollower,
        block: &PowBlock,
        applied: &Applied,
        out: &mut Output,
    ) -> Result<(), CommandError> {
        let wanted_ip = self.ip.as_deref();
        let height = block.height;
        for member in applied.dropped.iter().filter(|member| has_wanted_ip(member, wanted_ip)) {
            let sender = follower.registry().text_of(&member.owner);
            let code = "collateral_dropped";
            let data = Some(format!("{}:{}", member.endpoint(), member.address));
            let entry = Entry { height, sender, operation: None, data, accepted: false, code };
            self.print(&entry, "its owner holds less than its weight needs", out)?;
        }

        for (request, verdict) in follower.registry().orders(block).zip(&applied.verdicts) {
            let ip = request.data.split(':').next().unwrap_or_default();
            if wanted_ip.is_none_or(|wanted| wanted == ip) {
                let entry = Entry {
                    height,
                    sender: request.sender.clone(),
                    operation: Some(request.kind.operation()),
                    data: Some(request.data.clone()),
                    accepted: *verdict == Verdict::Ok,
                    code: verdict.code(),
                };
                self.print(&entry, &verdict.to_string(), out)?;
            }
        }
        Ok(())
    }

    fn print(&self, entry: &Entry, why: &str, out: &mut Output) -> Result<(), CommandError> {
        if self.json {
            out.json("registry.feed", entry)?;
        } else {
            let Entry { height, operation, data, code, .. } = entry;
            let asks = operation.map_or("", |name| name.strip_prefix("hypernode:").unwrap_or(name));
            let data = data.as_deref().unwrap_or_default();
            let data: String = data.chars().take(100).flat_map(char::escape_debug).collect();
            let words = [asks, *code, why, &data].into_iter().filter(|word| !word.is_empty());
            let words: Vec<&str> = words.collect();
            out.verbatim(format_args!("block {height}  {}", words.join("  ")))?;
        }
        out.flush()
    }
}
