//! The routes of notices and polls. The package `hypernode_notices` decides what counts.

use hypernode_core::contract::event::WriteOrder;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Timestamp;
use hypernode_notices::count::find_own_answer;
use hypernode_notices::document::{
    NoticeOrder, NoticeText, NoticesDocument, PostingDocument, ShownNotice,
};
use hypernode_notices::notice::{Notice, Poll, ReaderStatement, TOPIC, tidy_text};
use hypernode_notices::standing::{OPEN_POLLS_MAX, Posting, Postings};
use hypernode_rewards::plan::is_reader;

use super::answer::{ApiResult, ok};
use super::error::redact_storage_error;
use super::request::ApiRequest;
use super::{ApiError, public_list, writing};
use crate::documents::MemberNames;

const SCHEMA: &str = "hypernode.notices/1";
/// How long a request counts before it answers without a result. The next one goes on from there.
const COUNTING_MS_MAX: u64 = 4_000;
const STILL_COUNTING: &str = "this board is still counting";
const CANNOT_COUNT: &str =
    "this board cannot count, since it lacks the rounds of the week before the poll";

/// The notices with this node's answers, and on a reader those that do not count yet.
pub(super) async fn show(request: &ApiRequest<'_>) -> ApiResult {
    let notices = count_polls(request).await?;
    let (engine, now) = (request.engine(), request.now().wall);
    let node = engine.node()?;

    let mut shown = Vec::new();
    for notice in &notices {
        let mut document = describe(request, node, notice);
        if notice.poll.is_some() {
            let answer = engine.read(|db| find_own_answer(db, node, notice, now))?;
            document.own_answer = answer.map(|index| index + 1);
        }
        shown.push(document);
    }

    let mut postings = Vec::new();
    if is_reader(node) {
        let all = engine.read(|db| Postings::read_newest(db, node, now))?;
        postings.extend(all.current(now).into_iter().map(|it| describe_posting(node, it, &all)));
    }
    ok(SCHEMA, NoticesDocument { notices: shown, postings })
}

/// The notices for the public list, with nothing about this node.
pub(super) async fn show_public(request: &ApiRequest<'_>) -> ApiResult {
    public_list::require_on(request.service)?;
    let notices = count_polls(request).await?;
    let engine = request.engine();
    let node = engine.node().map_err(redact_storage_error)?;

    let anonymous = |it| ShownNotice { own_shares: None, ..describe(request, node, it) };
    let notices = notices.iter().map(anonymous).collect();
    ok(SCHEMA, NoticesDocument { notices, postings: Vec::new() })
}

/// Writes a reader's statement or a holder's answer, and answers like [`show`].
pub(super) async fn change(request: &ApiRequest<'_>) -> ApiResult {
    let (topic, content) = match request.parse_json_body("bad_notice")? {
        NoticeOrder::Answer { id, answer } => prepare_answer(request, &id, answer)?,
        order => {
            let statement = prepare_statement(request, order)?;
            (TOPIC.to_owned(), serde_json::to_string(&statement).expect("it is plain data"))
        }
    };

    let order = WriteOrder { topic, content, number: None, key: None };
    writing::submit(request.context(), vec![order], false).await?;
    show(request).await
}

/// Returns the notices that count, once their polls are counted or the time for that is over.
async fn count_polls(request: &ApiRequest<'_>) -> Result<Vec<Notice>, ApiError> {
    let notices = request.service.shown_notices(&request.engine());
    let deadline = request.now().mono.plus(COUNTING_MS_MAX);

    for poll in notices.iter().filter(|it| it.poll.is_some()) {
        let mut is_behind = true;
        while is_behind && request.now().mono < deadline {
            let step = request.handle.throttle(|| request.service.advance_count(poll)).await;
            is_behind = step.map_err(redact_storage_error)?;
        }
    }
    Ok(notices)
}

fn describe(request: &ApiRequest<'_>, node: &Node, notice: &Notice) -> ShownNotice {
    let cache = request.service.notices.borrow();
    let count = match cache.counts.get(&notice.id()) {
        Some(Some(count)) if !count.is_behind(node) => Ok(count),
        Some(Some(_)) | None => Err(STILL_COUNTING),
        Some(None) => Err(CANNOT_COUNT),
    };

    ShownNotice {
        notice: NoticeText::of(notice),
        is_open: request.now().wall < notice.ends_at,
        result: count.ok().map(|it| it.result()),
        why_no_result: count.err().filter(|_| notice.poll.is_some()).map(str::to_owned),
        own_answer: None,
        own_shares: count.ok().map(|it| it.shares_of(&node.address())),
    }
}

fn describe_posting(node: &Node, posting: &Posting, all: &Postings) -> PostingDocument {
    let names = MemberNames::of(node.network());
    let name = |key| {
        let (address, name) = node.names().of(key);
        names.name_or_start(name, &address)
    };
    PostingDocument {
        notice: NoticeText::of(&posting.notice),
        readers: posting.readers.iter().map(name).collect(),
        withdrawn_by: posting.withdrawn_by.iter().map(name).collect(),
        needed: all.needed,
        is_own: posting.readers.contains(&node.public_key()),
    }
}

/// The topic and the content of an answer.
fn prepare_answer(
    request: &ApiRequest<'_>,
    id: &str,
    answer: usize,
) -> Result<(String, String), ApiError> {
    let shown = request.service.shown_notices(&request.engine());
    let poll = shown.iter().find(|it| it.id() == id && it.poll.is_some());
    let (poll, now) = (poll.ok_or_else(|| unknown_id_error("poll"))?, request.now().wall);

    if now >= poll.ends_at {
        return Err(ApiError::conflict(
            "poll_ended",
            "this poll has ended",
            "`hypernode notice` shows its result",
        ));
    }
    if poll.read_answer(&answer.to_string(), now).is_none() {
        return Err(ApiError::bad_request(
            "bad_notice",
            format!("this poll has no answer {answer}"),
        ));
    }
    Ok((poll.answer_topic(), answer.to_string()))
}

fn prepare_statement(
    request: &ApiRequest<'_>,
    order: NoticeOrder,
) -> Result<ReaderStatement, ApiError> {
    let (engine, now) = (request.engine(), request.now().wall);
    let node = engine.node()?;
    require_reader(node)?;
    let postings = engine.read(|db| Postings::read_newest(db, node, now))?;
    let current = postings.current(now);
    let find = |id: &str| {
        current.iter().find(|it| it.notice.id() == id).ok_or_else(|| unknown_id_error("notice"))
    };

    let statement = match order {
        NoticeOrder::Post { text, answers, ends_at } => {
            let new = draft(node, &text, &answers, ends_at, now)?;
            let words = |it: &Notice| (it.text.clone(), it.poll.clone().map(|poll| poll.answers));
            let mut open = current.iter().map(|it| &it.notice).filter(|it| now < it.ends_at);
            Ok(ReaderStatement::Post(
                open.find(|it| words(it) == words(&new)).cloned().unwrap_or(new),
            ))
        }
        NoticeOrder::Confirm { id } => Ok(ReaderStatement::Post(find(&id)?.notice.clone())),
        NoticeOrder::Withdraw { id } if find(&id)?.readers.contains(&node.public_key()) => {
            Ok(ReaderStatement::Withdraw(id))
        }
        NoticeOrder::Withdraw { .. } | NoticeOrder::Answer { .. } => {
            let action = "withdraw it on the readers that `hypernode notice` names";
            Err(ApiError::conflict("not_posted", "this reader does not stand behind it", action))
        }
    }?;

    // Boards would hide one of the polls that are running.
    if let ReaderStatement::Post(new) = &statement {
        // One that waits counts only if it is ours, so that a stolen reader cannot take the places.
        let counts = |it: &Posting| {
            it.readers.len() >= postings.needed
                || it.readers.contains(&node.public_key()) && it.withdrawn_by.is_empty()
        };
        let others = current.iter().filter(|it| counts(it) && it.notice != *new);
        if new.is_open_poll(now)
            && others.filter(|it| it.notice.is_open_poll(now)).count() >= OPEN_POLLS_MAX
        {
            let message = format!("{OPEN_POLLS_MAX} polls are open or wait for a reader");
            return Err(ApiError::conflict(
                "too_many",
                &message,
                "wait until one of those has ended, or withdraw one",
            ));
        }
    }
    Ok(statement)
}

fn draft(
    node: &Node,
    text: &str,
    answers: &[String],
    ends_at: Timestamp,
    now: Timestamp,
) -> Result<Notice, ApiError> {
    let clock = node.network().clock;
    let answers = Vec::from_iter(answers.iter().map(|it| tidy_text(it)));
    let weights_until = node.sealed_state().round;
    let poll = (!answers.is_empty()).then_some(Poll { answers, weights_until });
    let notice = Notice { text: tidy_text(text), ends_at, poll };

    let is_too_short = ends_at.since(now) < 2 * clock.round_ms();
    let checked = match notice.check(now, &clock) {
        Ok(()) if is_too_short => {
            Err("it would end before holders see it: give it two rounds or more".to_owned())
        }
        checked => checked,
    };
    checked.map_err(|why| {
        ApiError::bad_request("bad_notice", why).with_advice("correct that, and post it again")
    })?;
    Ok(notice)
}

fn require_reader(node: &Node) -> Result<(), ApiError> {
    let (code, message, action) = match node.network().readers().len() {
        0 => (
            "no_readers",
            "this network has no readers, who alone can post notices",
            "among friends, use `hypernode write`",
        ),
        _ if !is_reader(node) => (
            "not_reader",
            "only a coin's readers can post notices",
            "run this on a reader, which `hypernode network trust` names",
        ),
        1 => (
            "one_reader",
            "a notice needs two readers, so that one stolen server cannot send it",
            "add a reader with `hypernode network trust --add-reader`",
        ),
        _ => return Ok(()),
    };
    Err(ApiError::unprocessable(code, message, action))
}

fn unknown_id_error(kind: &str) -> ApiError {
    let action = "`hypernode notice` lists them, each with its whole id. A reader's new one may take some minutes";
    ApiError::not_found(format!("there is no {kind} with this id")).with_advice(action)
}
