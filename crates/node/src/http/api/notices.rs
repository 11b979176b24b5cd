//! The routes of notices and polls. The package `hypernode_notices` decides what counts.

use hyper::StatusCode;
use hypernode_core::node::Node;
use hypernode_core::report::health::Health;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;
use hypernode_notices::count::find_own_answer;
use hypernode_notices::document::{
    NoticeChange, NoticeOutcome, NoticeRequest, NoticeText, NoticesDocument, PostingDocument,
    ShownNotice,
};
use hypernode_notices::history::{History, Readers, lacks_records};
use hypernode_notices::list_change::list_changes;
use hypernode_notices::notice::{Notice, list_changed_words};
use hypernode_notices::refusal::Refusal;
use hypernode_notices::requests::{Decision, ReaderView, decide_answer};
use hypernode_notices::standing::{OPEN_POLLS_MAX, Posting};
use hypernode_notices::timing::takes_answers;
use hypernode_rewards::plan::is_reader;

use super::answer::{ApiResult, ok};
use super::error::redact_storage_error;
use super::request::ApiRequest;
use super::service::notices::{read_view, to_write_requests};
use super::{ApiError, writing};
use crate::api_types::MemberNames;

const SCHEMA: &str = "hypernode.notices/1";
/// How long a request may count polls before it answers without a result. The next request
/// continues the count.
const COUNTING_MS_MAX: u64 = 4_000;
/// How long a request for the public list may count polls. The node does nothing else meanwhile.
const LIST_COUNTING_MS_MAX: u64 = 100;
const STILL_COUNTING: &str = "this board is still counting";
const CANNOT_COUNT: &str =
    "this board cannot count, since it lacks the rounds of the week before the poll";
const NO_ROOM_TO_COUNT: &str = "this board counts it once one of the other polls has ended";
const CATCHING_UP: &str = "this node is still catching up, so it may not know all notices";
/// More than a trust list can name.
const NEXT_READERS_MAX: usize = 16;

/// The notices with this node's answers, and on a reader those that do not count yet.
pub(super) async fn show(request: &ApiRequest<'_>) -> ApiResult {
    let changes = preview_list(request)?;
    ok(SCHEMA, NoticesDocument { changes, ..describe_for_owner(request).await? })
}

/// The notices for visitors, with nothing about this node.
pub(super) async fn show_public(request: &ApiRequest<'_>) -> ApiResult {
    let notices = count_polls(request).await?;
    ok(SCHEMA, describe_for_visitor(request, &notices)?)
}

/// Like [`show_public`], but it counts only for a moment. The next request goes on from there.
pub(super) fn describe_for_list(request: &ApiRequest<'_>) -> Result<NoticesDocument, ApiError> {
    let notices = request.service.shown_notices(&request.engine());
    let deadline = request.now().mono.plus(LIST_COUNTING_MS_MAX);

    for poll in list_polls_to_count(request, &notices) {
        let mut is_behind = true;
        while is_behind && request.now().mono < deadline {
            is_behind = request.service.advance_count(poll).map_err(redact_storage_error)?;
        }
    }
    describe_for_visitor(request, &notices)
}

fn describe_for_visitor(
    request: &ApiRequest<'_>,
    notices: &[Notice],
) -> Result<NoticesDocument, ApiError> {
    let mut document = describe_all(request, notices)?;
    for shown in &mut document.notices {
        shown.own_shares = None;
    }
    Ok(document)
}

/// Writes a reader's statement or a holder's answer, and answers like [`show`].
pub(super) async fn change(request: &ApiRequest<'_>) -> ApiResult {
    let notice_request: NoticeRequest = request.parse_json_body("bad_notice")?;
    // Two requests at once would each be decided without the records of the other.
    let writing = request.service.notice_writer.lock().await;
    let Decision { id, records } = match &notice_request {
        NoticeRequest::Answer { id, answer } => decide_on_answer(request, id, *answer)?,
        notice_request => decide_as_reader(request, notice_request)?,
    };

    let is_repeat = records.is_empty();
    if !is_repeat {
        writing::submit(request.context(), to_write_requests(records), false).await?;
    }
    drop(writing);

    let mut changed_words = Vec::new();
    if let NoticeRequest::Post { text, answers, .. } = &notice_request {
        changed_words.extend(list_changed_words(text));
        changed_words.extend(answers.iter().flat_map(|answer| list_changed_words(answer)));
    }
    let outcome = Some(NoticeOutcome { id, is_repeat, changed_words });
    ok(SCHEMA, NoticesDocument { outcome, ..describe_for_owner(request).await? })
}

fn decide_on_answer(
    request: &ApiRequest<'_>,
    id: &str,
    answer: usize,
) -> Result<Decision, ApiError> {
    let engine = request.engine();
    let now = request.now().wall;
    let node = engine.node()?;
    let shown = request.service.shown_notices(&engine);
    let Some(poll) = shown.iter().find(|notice| notice.id() == id && notice.poll.is_some()) else {
        require_caught_up(request)?;
        return Err(refuse(Refusal::UnknownId("poll")));
    };

    let earlier = engine.read(|db| find_own_answer(db, node, poll, now))?;
    decide_answer(poll, answer, earlier.index, &node.network().clock, now).map_err(refuse)
}

fn decide_as_reader(
    request: &ApiRequest<'_>,
    notice_request: &NoticeRequest,
) -> Result<Decision, ApiError> {
    let engine = request.engine();
    let node = engine.node()?;
    let view = read_view(&engine, node, request.now().wall)?.map_err(refuse)?;
    require_caught_up(request)?;
    view.decide(notice_request, node.sealed_state().round).map_err(refuse)
}

fn refuse(refusal: Refusal) -> ApiError {
    let status = match refusal {
        Refusal::NoReaders | Refusal::NotReader | Refusal::OneReader => {
            StatusCode::UNPROCESSABLE_ENTITY
        }
        Refusal::Invalid(_) | Refusal::NoSuchAnswer(_) => StatusCode::BAD_REQUEST,
        Refusal::UnknownId(_) => StatusCode::NOT_FOUND,
        _ => StatusCode::CONFLICT,
    };
    ApiError::new(status, refusal.code(), refusal.to_string(), refusal.advice())
}

fn is_catching_up(request: &ApiRequest<'_>) -> Result<bool, ApiError> {
    let engine = request.engine();
    let (verdict, _) = &*engine.judge_recently(request.now());
    let is_syncing = verdict.reasons.iter().any(|reason| reason.health == Health::Syncing);
    Ok(is_syncing || engine.read(lacks_records).map_err(redact_storage_error)?)
}

fn require_caught_up(request: &ApiRequest<'_>) -> Result<(), ApiError> {
    if is_catching_up(request)? {
        let action = "try again when `hypernode status` says that it is up to date";
        return Err(ApiError::unavailable("not_ready", CATCHING_UP, action));
    }
    Ok(())
}

/// What a list with the readers in the query would change.
fn preview_list(request: &ApiRequest<'_>) -> Result<Vec<NoticeChange>, ApiError> {
    let Some(text) = request.query.text("next_readers")? else { return Ok(Vec::new()) };
    let keys: Result<Vec<PublicKey>, _> = text.split_terminator(',').map(str::parse).collect();
    let keys = match keys {
        Ok(keys) if keys.len() <= NEXT_READERS_MAX => keys,
        _ => {
            let message = "next_readers has public keys, with commas between them";
            return Err(ApiError::bad_query(message));
        }
    };

    let engine = request.engine();
    let now = request.now().wall;
    let node = engine.node()?;
    let present = Readers::of(node.network());
    let next = Readers { list: present.list.saturating_add(1), keys };
    let mut both = next.clone();
    both.keys.extend(present.keys.iter().filter(|key| !next.keys.contains(key)));

    let history = engine.read(|db| History::read_newest(db, node, &both, now))?;
    Ok(list_changes(&history, &present, &next, now))
}

/// Returns the notices that count, once their polls are counted or the time for that is over.
async fn count_polls(request: &ApiRequest<'_>) -> Result<Vec<Notice>, ApiError> {
    let notices = request.service.shown_notices(&request.engine());
    let deadline = request.now().mono.plus(COUNTING_MS_MAX);

    for poll in list_polls_to_count(request, &notices) {
        let mut is_behind = true;
        while is_behind && request.now().mono < deadline {
            let step = request.handle.throttle(|| request.service.advance_count(poll)).await;
            is_behind = step.map_err(redact_storage_error)?;
        }
    }
    Ok(notices)
}

fn list_polls_to_count<'a>(request: &ApiRequest<'_>, all: &'a [Notice]) -> Vec<&'a Notice> {
    let polls = all.iter().filter(|notice| notice.poll.is_some());
    polls.filter(|poll| has_room_to_count(request, poll, all)).collect()
}

/// Whether this poll is counted. Of the open polls, only the [`OPEN_POLLS_MAX`] that end first are
/// counted, and they are the last in `all`.
fn has_room_to_count(request: &ApiRequest<'_>, poll: &Notice, all: &[Notice]) -> bool {
    let now = request.now().wall;
    let open = all.iter().rev().filter(|notice| notice.is_open_poll(now));
    !open.skip(OPEN_POLLS_MAX).any(|notice| notice == poll)
}

async fn describe_for_owner(request: &ApiRequest<'_>) -> Result<NoticesDocument, ApiError> {
    let notices = count_polls(request).await?;
    let mut document = describe_all(request, &notices)?;
    let engine = request.engine();
    let now = request.now().wall;
    let node = engine.node()?;

    for (notice, shown) in notices.iter().zip(&mut document.notices) {
        if notice.poll.is_some() {
            let own = engine.read(|db| find_own_answer(db, node, notice, now))?;
            shown.own_answer = own.index.map(|index| index + 1);
            shown.own_answer_state = own.state;
        }
    }

    if is_reader(node) {
        let view = read_view(&engine, node, now)?.map_err(refuse)?;
        for posting in view.postings().current(now) {
            document.postings.push(describe_posting(node, posting, &view, now));
        }
    }
    Ok(document)
}

fn describe_all(request: &ApiRequest<'_>, all: &[Notice]) -> Result<NoticesDocument, ApiError> {
    let engine = request.engine();
    let node = engine.node().map_err(redact_storage_error)?;
    Ok(NoticesDocument {
        notices: all.iter().map(|notice| describe(request, node, notice, all)).collect(),
        why_incomplete: is_catching_up(request)?.then(|| CATCHING_UP.to_owned()),
        ..NoticesDocument::default()
    })
}

fn describe(request: &ApiRequest<'_>, node: &Node, notice: &Notice, all: &[Notice]) -> ShownNotice {
    let now = request.now().wall;
    let is_poll = notice.poll.is_some();
    let cache = request.service.notices.borrow();
    let count = if has_room_to_count(request, notice, all) {
        match cache.counts.get(&notice.id()) {
            Some(Some(count)) if !count.is_behind(node) => Ok(count),
            Some(Some(_)) | None => Err(STILL_COUNTING),
            Some(None) => Err(CANNOT_COUNT),
        }
    } else {
        Err(NO_ROOM_TO_COUNT)
    };

    ShownNotice {
        notice: NoticeText::of(notice),
        is_open: now < notice.ends_at,
        result: count.ok().map(|count| count.result()),
        why_no_result: if is_poll { count.err().map(str::to_owned) } else { None },
        own_answer: None,
        own_shares: count.ok().map(|count| count.shares_of(&node.address())),
        own_answer_state: None,
        takes_answers: is_poll && takes_answers(notice, &node.network().clock, now),
    }
}

fn describe_posting(
    node: &Node,
    posting: &Posting,
    view: &ReaderView,
    now: Timestamp,
) -> PostingDocument {
    let names = MemberNames::of(node.network());
    let name = |key| {
        let (address, name) = node.names().of(key);
        names.name_or_start(name, &address)
    };
    let needed = view.postings().needed;
    let reader_count = posting.readers.len();

    PostingDocument {
        notice: NoticeText::of(&posting.notice),
        readers: posting.readers.keys().map(name).collect(),
        withdrawn_by: posting.withdrawn_by.iter().map(name).collect(),
        needed: if posting.counts() {
            needed.min(reader_count)
        } else {
            needed.max(reader_count + 1)
        },
        is_own: posting.readers.contains_key(&node.public_key()),
        is_open: now < posting.notice.ends_at,
        missing: posting.missing(needed),
        declined_by: posting.declined_by.iter().map(name).collect(),
        waits_here: view.waits_here(posting),
        obstacle: view.find_refusal(posting).map(|refusal| refusal.to_string()),
    }
}
