//! `notice`: shows, posts and answers the notices and polls of a coin's maintainers.

use argh::{ArgsInfo, FromArgs};
use hypernode_base::exit::Exit;
use hypernode_base::failure::{CommandResult, Failure};
use hypernode_base::global_options::GlobalOptions;
use hypernode_base::input::api::{self, ApiClient};
use hypernode_base::input::period::{Deadline, parse_deadline};
use hypernode_base::text::output::Output;
use hypernode_base::text::table::Table;
use hypernode_core::types::clock::DAY_MS;
use hypernode_core::types::text::plain;
use hypernode_notices::document::{
    NoticeOrder, NoticeText, NoticesDocument, PollResult, PostingDocument, ShownNotice,
};
use hypernode_units::date::format_to_second;
use hypernode_units::number::format_count;

const PATH: &str = "/v1/notices";
const DAYS_DEFAULT: u64 = 7;

/// Show the notices and polls of a coin's maintainers, answer a poll, or post one on a reader.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "notice")]
pub(crate) struct Notice {
    #[argh(subcommand)]
    action: Option<Action>,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
enum Action {
    Answer(Answer),
    Post(Post),
    Confirm(Confirm),
    Withdraw(Withdraw),
}

/// Answer a poll. You may change your answer until it ends.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "answer")]
struct Answer {
    /// the id of the poll, if several are open
    #[argh(option)]
    poll: Option<String>,

    /// the answer, or its number
    #[argh(positional)]
    answer: String,
}

/// On a reader: write a notice for all holders. It counts once more than half of the readers have.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "post")]
struct Post {
    /// an answer, which makes it a poll; give two to five
    #[argh(option)]
    answer: Vec<String>,

    /// when it ends: a time from now such as 10d, or a day or time in UTC; 7d by default
    #[argh(option, from_str_fn(parse_deadline))]
    until: Option<Deadline>,

    /// the text or the question, of at most 400 characters
    #[argh(positional)]
    text: String,
}

/// On a reader: stand behind a notice that another reader has posted.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "confirm")]
struct Confirm {
    /// its id, which `notice` shows
    #[argh(positional)]
    id: String,
}

/// On a reader: no longer stand behind a notice. It ends when too few readers do.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "withdraw")]
struct Withdraw {
    /// its id, which `notice` shows
    #[argh(positional)]
    id: String,
}

impl Notice {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let order = self.action.map(|it| it.into_order(&api)).transpose()?;
        let text = match &order {
            Some(order) => api.post(PATH, order)?,
            None => api.fetch_text(PATH)?,
        };
        if global.json {
            return out.line(text).map(|()| Exit::Done);
        }

        let NoticesDocument { notices, postings } = api::parse(&text)?;
        let is_shown =
            |it: &PostingDocument| notices.iter().any(|shown| shown.notice.id == it.notice.id);
        let mut paragraphs =
            Vec::from_iter(notices.iter().map(|it| describe(it, &postings, out.columns())));
        paragraphs.extend(postings.iter().filter(|it| !is_shown(it)).map(describe_waiting));

        if paragraphs.is_empty() {
            paragraphs.push("There are no notices or polls.".to_owned());
        }
        out.line(paragraphs.join("\n\n")).map(|()| Exit::Done)
    }
}

impl Action {
    fn into_order(self, api: &ApiClient) -> Result<NoticeOrder, Failure> {
        let tidy_id = |id: String| id.trim().to_lowercase();
        Ok(match self {
            Action::Answer(answer) => answer.into_order(api.fetch_json(PATH)?)?,
            Action::Post(Post { answer, until, text }) => {
                // The node's clock decides what has ended.
                let now = api.status()?.time;
                let ms = until
                    .map_or(DAYS_DEFAULT * DAY_MS, |it| it.delay.as_secs().saturating_mul(1_000));
                let ends_at = until.and_then(|it| it.at).unwrap_or(now.plus(ms));
                NoticeOrder::Post { text, answers: answer, ends_at }
            }
            Action::Confirm(Confirm { id }) => NoticeOrder::Confirm { id: tidy_id(id) },
            Action::Withdraw(Withdraw { id }) => NoticeOrder::Withdraw { id: tidy_id(id) },
        })
    }
}

impl Answer {
    fn into_order(self, all: NoticesDocument) -> Result<NoticeOrder, Failure> {
        let is_meant = |it: &&ShownNotice| match &self.poll {
            Some(id) => it.notice.id.eq_ignore_ascii_case(id.trim()),
            None => it.is_open,
        };
        let polls = all.notices.iter().filter(|it| !it.notice.answers.is_empty()).filter(is_meant);
        let NoticeText { id, answers, .. } = match Vec::from_iter(polls)[..] {
            [poll] => &poll.notice,
            [] => {
                let message = if self.poll.is_some() {
                    "there is no poll with this id"
                } else {
                    "no poll is open"
                };
                return Err(Failure::new(Exit::Failed, "not_found", message)
                    .action("`hypernode notice` lists them"));
            }
            _ => {
                return Err(
                    Failure::usage("several polls are open").action("name one with --poll ID")
                );
            }
        };

        // An answer may itself be a number, such as an amount.
        let typed = self.answer.trim().to_lowercase();
        let by_words = answers.iter().position(|it| it.to_lowercase() == typed).map(|it| it + 1);
        let by_number = typed.parse().ok().filter(|it| (1..=answers.len()).contains(it));
        let answer = by_words.or(by_number).ok_or_else(|| {
            Failure::usage(format!("{typed:?} is no answer of this poll"))
                .action(format!("give one of: {}", plain(&answers.join(", "))))
        })?;
        Ok(NoticeOrder::Answer { id: id.clone(), answer })
    }
}

fn describe(shown: &ShownNotice, postings: &[PostingDocument], columns: usize) -> String {
    let ShownNotice { notice, is_open, result, why_no_result, own_answer, own_shares } = shown;
    let mut lines = vec![format_heading(notice, *is_open), plain(&notice.text).into_owned()];

    if !notice.answers.is_empty() {
        let mut table = Table::new(&[">", "answer", ">percent", ""]);
        for (index, answer) in notice.answers.iter().enumerate() {
            let part = result
                .as_ref()
                .and_then(|it| Some(percent(*it.shares.get(index)?, it.shares.iter().sum())));
            let mark = if *own_answer == Some(index + 1) { "your answer" } else { "" };
            table.add_row(vec![
                (index + 1).to_string(),
                plain(answer).into_owned(),
                part.unwrap_or_else(|| "?".to_owned()),
                mark.to_owned(),
            ]);
        }
        lines.push(table.render_to_width(columns));
        lines.extend(result.as_ref().map(describe_turnout));
        lines.extend(why_no_result.as_ref().map(|it| format!("No result: {}.", plain(it))));
    }

    if *is_open && *own_shares == Some(0) {
        lines.push(
            "This node earned no shares in the week before the poll, so its answer has no weight."
                .to_owned(),
        );
    } else if *is_open && own_answer.is_none() && !notice.answers.is_empty() {
        lines.push(format!(
            "To answer: hypernode notice answer --poll {} NUMBER",
            plain(&notice.id)
        ));
    }

    // Only a reader has postings. They know of a withdrawal before the sealed chain does.
    if !postings.is_empty() {
        lines.push(match postings.iter().find(|it| it.notice.id == notice.id) {
            Some(it) if it.readers.len() >= it.needed => {
                format!("Posted by {}; it needs {}.", plain(&it.readers.join(", ")), it.needed)
            }
            _ => "It is withdrawn, and goes with the next seal.".to_owned(),
        });
    }
    lines.join("\n")
}

fn describe_turnout(result: &PollResult) -> String {
    let answered = result.shares.iter().sum();
    format!(
        "{}: {} with {} % of the shares. The largest reward address has {} % of the answers.",
        if result.is_final { "Final" } else { "Sealed so far" },
        format_count(result.members as u64, "node"),
        percent(answered, result.all_shares),
        percent(result.largest_payee_shares, answered),
    )
}

/// A notice that holders do not see yet.
fn describe_waiting(
    PostingDocument { notice, readers, needed, is_own }: &PostingDocument,
) -> String {
    let confirm = format!("hypernode notice confirm {}", plain(&notice.id));
    let next = match needed.saturating_sub(readers.len()) as u64 {
        0 => "Holders see it after the next seal.".to_owned(),
        missing if *is_own => {
            format!("It needs {}. Run there: {confirm}", format_count(missing, "more reader"))
        }
        _ => format!("If you know that it is from your maintainers, run: {confirm}"),
    };

    let mut lines = vec![
        format_heading(notice, true) + ", not shown to holders",
        plain(&notice.text).into_owned(),
    ];
    lines.extend((1..).zip(&notice.answers).map(|(number, it)| format!("{number}  {}", plain(it))));
    lines.push(format!("Posted by {}. {next}", plain(&readers.join(", "))));
    lines.join("\n")
}

fn format_heading(NoticeText { id, answers, ends_at, .. }: &NoticeText, is_open: bool) -> String {
    let kind = if answers.is_empty() { "Notice" } else { "Poll" };
    format!(
        "{kind} {}, {} {}",
        plain(id),
        if is_open { "until" } else { "ended" },
        format_to_second(*ends_at)
    )
}

/// A part in percent, rounded down to one decimal.
fn percent(part: u64, whole: u64) -> String {
    let tenths = u128::from(part) * 1_000 / u128::from(whole.max(1));
    format!("{}.{}", tenths / 10, tenths % 10)
}
