//! `notice`: shows, posts and answers the notices and polls of a coin's maintainers.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::input::period::{Deadline, parse_until};
use hypernode_cli_support::text::output::Output;
use hypernode_cli_support::text::table::Table;
use hypernode_core::types::text::plain;
use hypernode_notices::document::{
    AnswerState, NoticeOutcome, NoticeRequest, NoticeText, NoticesDocument, PollResult,
    PostingDocument, ShownNotice,
};
use hypernode_notices::notice::days_max;
use hypernode_notices::timing::end_after;
use hypernode_units::date::format_to_second;
use hypernode_units::number::format_count;

const PATH: &str = "/v1/notices";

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
    Decline(Decline),
}

/// Answer a poll. You may change your answer until it ends.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "answer")]
struct Answer {
    /// the id of the poll, if several are open
    #[argh(option)]
    poll: Option<String>,

    /// the answer; or its number, unless the answers are numbers themselves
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

    /// when it ends: a time from now such as 10d, or its last day or a time in UTC; 7d by default
    #[argh(option, from_str_fn(parse_until))]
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

/// On a reader: refuse a notice of another reader, so that it no longer waits here.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "decline")]
struct Decline {
    /// its id, which `notice` shows
    #[argh(positional)]
    id: String,
}

impl Notice {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let request = self.action.map(|action| action.into_request(&api)).transpose()?;
        let text = match &request {
            Some(request) => api.post(PATH, request)?,
            None => api.fetch_text(PATH)?,
        };
        if global.json {
            out.line(text)?;
            return Ok(Exit::Done);
        }

        let NoticesDocument { mut notices, mut postings, why_incomplete, outcome, .. } =
            api::parse(&text)?;
        let is_reader = !postings.is_empty();
        let mut paragraphs = Vec::new();
        if let Some(request) = &request
            && let Some(outcome) = &outcome
        {
            paragraphs.push(describe_outcome(request, outcome));
            notices.retain(|shown| shown.notice.id == outcome.id);
            postings.retain(|posting| posting.notice.id == outcome.id);
        }

        for shown in &notices {
            paragraphs.push(describe(shown, is_reader.then_some(&postings), out.columns()));
        }
        for posting in &postings {
            if notices.iter().all(|shown| shown.notice.id != posting.notice.id) {
                paragraphs.push(describe_waiting(posting));
            }
        }

        if let Some(why) = why_incomplete {
            paragraphs.push(format!("Not known yet: {}.", plain(&why)));
        } else if notices.is_empty() && postings.is_empty() {
            paragraphs.push(match request {
                Some(_) => "No reader stands behind it any more.".to_owned(),
                None => "There are no notices or polls.".to_owned(),
            });
        }
        out.line(paragraphs.join("\n\n"))?;
        Ok(Exit::Done)
    }
}

impl Action {
    fn into_request(self, api: &ApiClient) -> Result<NoticeRequest, CommandError> {
        Ok(match self {
            Action::Answer(answer) => answer.into_request(api.fetch_json(PATH)?)?,
            Action::Post(post) => post.into_request(api)?,
            Action::Confirm(Confirm { id }) => NoticeRequest::Confirm { id: tidy_id(&id) },
            Action::Withdraw(Withdraw { id }) => NoticeRequest::Withdraw { id: tidy_id(&id) },
            Action::Decline(Decline { id }) => NoticeRequest::Decline { id: tidy_id(&id) },
        })
    }
}

fn tidy_id(id: &str) -> String {
    id.trim().to_lowercase()
}

impl Post {
    fn into_request(self, api: &ApiClient) -> Result<NoticeRequest, CommandError> {
        let exact_end = self.until.and_then(|until| until.at);
        let ends_at = match self.until {
            Some(Deadline { delay, at: None }) => {
                // The node's clock decides what has ended.
                let now = api.status()?.time;
                let length_ms = delay.as_secs().saturating_mul(1_000);
                Some(end_after(now, length_ms, days_max(!self.answer.is_empty())))
            }
            Some(_) | None => exact_end,
        };
        let is_exact_end = exact_end.is_some();
        Ok(NoticeRequest::Post { text: self.text, answers: self.answer, ends_at, is_exact_end })
    }
}

impl Answer {
    fn into_request(self, all: NoticesDocument) -> Result<NoticeRequest, CommandError> {
        let polls = all.notices.iter().filter(|shown| !shown.notice.answers.is_empty());
        let polls = polls.filter(|poll| match &self.poll {
            Some(id) => poll.notice.id.eq_ignore_ascii_case(id.trim()),
            None => poll.is_open,
        });
        let NoticeText { id, answers, .. } = match Vec::from_iter(polls)[..] {
            [poll] => &poll.notice,
            [] if all.why_incomplete.is_some() => {
                let why = plain(all.why_incomplete.as_deref().unwrap_or_default());
                return Err(
                    CommandError::new(Exit::Failed, "not_ready", why).action("try again later")
                );
            }
            [] => {
                let message = if self.poll.is_some() {
                    "there is no poll with this id"
                } else {
                    "no poll is open"
                };
                return Err(CommandError::new(Exit::Failed, "not_found", message)
                    .action("`hypernode notice` lists them"));
            }
            _ => {
                return Err(
                    CommandError::usage("several polls are open").action("name one with --poll ID")
                );
            }
        };

        let typed = self.answer.trim().to_lowercase();
        let answer = find_answer(answers, &typed).ok_or_else(|| {
            CommandError::usage(format!("{typed:?} is no answer of this poll"))
                .action(format!("give one of: {}", plain(&answers.join(", "))))
        })?;
        Ok(NoticeRequest::Answer { id: id.clone(), answer })
    }
}

/// The number of the answer that `typed` names, by its words or else by its row. Rows count from 1.
fn find_answer(answers: &[String], typed: &str) -> Option<usize> {
    if let Some(index) = answers.iter().position(|answer| answer.to_lowercase() == typed) {
        return Some(index + 1);
    }
    if !has_row_numbers(answers) {
        return None;
    }
    typed.parse().ok().filter(|row| (1..=answers.len()).contains(row))
}

fn describe_outcome(request: &NoticeRequest, outcome: &NoticeOutcome) -> String {
    let done = match request {
        NoticeRequest::Answer { .. } if outcome.is_repeat => "That is your answer already.",
        NoticeRequest::Answer { .. } => "Your answer is saved.",
        _ if outcome.is_repeat => "This reader has done that already, so nothing was written.",
        NoticeRequest::Post { .. } => "Posted.",
        NoticeRequest::Confirm { .. } => "Confirmed.",
        NoticeRequest::Withdraw { .. } => "Withdrawn on this reader.",
        NoticeRequest::Decline { .. } => "Declined on this reader.",
    };
    if outcome.changed_words.is_empty() {
        return done.to_owned();
    }
    format!(
        "{done}\nInvisible characters such as joiners were removed, since they can hide a link.\n\
         If a word is now misspelt, withdraw the notice and post it with a space there.\n\
         Changed: {}",
        plain(&outcome.changed_words.join(" "))
    )
}

/// Whether answers can be given by their numbers. If an answer is itself a number, such as an amount,
/// nobody could tell which is meant.
fn has_row_numbers(answers: &[String]) -> bool {
    answers.iter().all(|answer| answer.parse::<usize>().is_err())
}

fn describe_readers(posting: &PostingDocument) -> String {
    let behind = format!("Readers behind it: {}.", plain(&posting.readers.join(", ")));
    if posting.withdrawn_by.is_empty() {
        behind
    } else {
        format!("Withdrawn by {}. {behind}", plain(&posting.withdrawn_by.join(", ")))
    }
}

/// Describes a notice or a poll that holders see. Only a reader has `postings`, which show a
/// withdrawal before the sealed chain does.
fn describe(
    shown: &ShownNotice,
    postings: Option<&Vec<PostingDocument>>,
    columns: usize,
) -> String {
    let ShownNotice { notice, is_open, result, why_no_result, own_answer, .. } = shown;
    let mut lines = vec![format_heading(notice, *is_open), plain(&notice.text).into_owned()];

    if !notice.answers.is_empty() {
        let mut table = Table::new(&[">", "answer", ">percent", ""]);
        for (index, answer) in notice.answers.iter().enumerate() {
            let part = if let Some(result) = result
                && let Some(shares) = result.shares.get(index)
            {
                percent(*shares, result.shares.iter().sum())
            } else {
                "?".to_owned()
            };
            let mark = if *own_answer == Some(index + 1) { "your answer" } else { "" };
            table.add_row(vec![
                if has_row_numbers(&notice.answers) {
                    (index + 1).to_string()
                } else {
                    String::new()
                },
                plain(answer).into_owned(),
                part,
                mark.to_owned(),
            ]);
        }
        lines.push(table.render_to_width(columns));
        lines.extend(result.as_ref().map(describe_turnout));
        if let Some(why) = why_no_result {
            lines.push(format!("No result: {}.", plain(why)));
        }
    }

    lines.extend(describe_own_answer(shown));

    if let Some(postings) = postings {
        lines.push(match postings.iter().find(|posting| posting.notice.id == notice.id) {
            Some(posting) if posting.missing == 0 => describe_readers(posting),
            _ => "It is withdrawn, and disappears with the next seal.".to_owned(),
        });
    }
    lines.join("\n")
}

fn describe_turnout(result: &PollResult) -> String {
    let answered = result.shares.iter().sum();
    if answered == 0 {
        return format!("No answer is counted{}.", if result.is_final { "" } else { " yet" });
    }

    format!(
        "{}: {} with {} % of the shares. The largest reward address has {} % of the answers.",
        if result.is_final { "Final" } else { "Sealed so far" },
        format_count(result.members as u64, "node"),
        percent(answered, result.all_shares),
        percent(result.largest_payee_shares, answered),
    )
}

fn describe_own_answer(shown: &ShownNotice) -> Option<String> {
    let text = match shown.own_answer_state {
        _ if shown.is_open && shown.own_shares == Some(0) => {
            "This node earned no shares in the week before the poll, so its answer has no weight."
        }
        Some(AnswerState::Saved) => "Your answer counts if a block takes it before the end.",
        Some(AnswerState::InBlock) => "Your answer is in a block, and waits for the next seal.",
        Some(AnswerState::Sealed) => "Your answer is counted.",
        Some(AnswerState::Late) => "Your last answer came too late: no block took it in time.",
        None if shown.takes_answers => {
            let id = plain(&shown.notice.id);
            return Some(format!("To answer: hypernode notice answer --poll {id} ANSWER"));
        }
        None => return None,
    };
    Some(text.to_owned())
}

/// Describes a notice that a reader has posted, and that holders do not see.
fn describe_waiting(posting: &PostingDocument) -> String {
    let notice = &posting.notice;
    let mut lines = vec![
        format_heading(notice, posting.is_open) + ", not shown to holders",
        plain(&notice.text).into_owned(),
    ];
    lines.extend(notice.answers.iter().map(|answer| format!("- {}", plain(answer))));
    lines.push(describe_readers(posting));
    if !posting.declined_by.is_empty() {
        lines.push(format!("Declined by {}.", plain(&posting.declined_by.join(", "))));
    }
    lines.extend(describe_next_step(posting));
    lines.join("\n")
}

fn describe_next_step(posting: &PostingDocument) -> Option<String> {
    let id = plain(&posting.notice.id);
    let confirm = format!("hypernode notice confirm {id}");
    if posting.missing == 0 {
        return posting.is_open.then(|| "Holders see it after the next seal.".to_owned());
    }
    if !posting.withdrawn_by.is_empty() {
        return Some("Withdraw it there too, unless it should be shown again.".to_owned());
    }

    let decline = format!("To decline it: hypernode notice decline {id}");
    match &posting.obstacle {
        Some(why) if posting.waits_here => {
            Some(format!("It cannot be confirmed here: {}.\n{decline}", plain(why)))
        }
        Some(why) => Some(format!("It cannot be confirmed: {}.", plain(why))),
        None if posting.waits_here && posting.is_own => {
            Some(format!("The readers have changed since. If it still holds, run: {confirm}"))
        }
        None if posting.waits_here => {
            Some(format!("If you know that it is from your maintainers, run: {confirm}\n{decline}"))
        }
        None if posting.is_own => {
            let others = format_count(posting.missing as u64, "other reader");
            Some(format!("Run this on {others}: {confirm}"))
        }
        None => None,
    }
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

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::Timestamp;

    use super::*;

    fn chosen(answers: [&str; 3], typed: &str) -> Option<usize> {
        let (id, text, answers) = (String::new(), String::new(), answers.map(Into::into).into());
        let poll = ShownNotice {
            notice: NoticeText { id, text, answers, ends_at: Timestamp(0) },
            is_open: true,
            result: None,
            why_no_result: None,
            own_answer: None,
            own_shares: None,
            own_answer_state: None,
            takes_answers: true,
        };

        let all = NoticesDocument { notices: vec![poll], ..NoticesDocument::default() };
        match (Answer { poll: None, answer: typed.to_owned() }).into_request(all) {
            Ok(NoticeRequest::Answer { answer, .. }) => Some(answer),
            _ => None,
        }
    }

    #[test]
    fn number_means_a_row_only_if_no_answer_is_a_number() {
        assert_eq!(chosen(["Yes", "No", "Later"], "3"), Some(3));
        assert_eq!(chosen(["1000", "2", "1"], "1"), Some(3));
        assert_eq!(chosen(["1000", "2", "1"], "3"), None);
    }
}
