//! Why a request about a notice is refused, and what to do about it.

use hypernode_core::types::clock::Timestamp;
use hypernode_units::date::format_to_second;

use crate::standing::{OPEN_POLLS_MAX, SHOWN_MAX};

/// Why nothing is written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("this network has no readers, who alone can post notices")]
    NoReaders,
    #[error("only a coin's readers can post notices")]
    NotReader,
    #[error("a notice needs two readers, so that one stolen server cannot send it")]
    OneReader,
    #[error("{0}")]
    Invalid(String),
    #[error("there is no {0} with this id")]
    UnknownId(&'static str),
    #[error("this reader does not stand behind it")]
    NotPosted,
    #[error("only a notice that waits for this reader can be declined")]
    NotWaiting,
    #[error(
        "all {SHOWN_MAX} places are taken, by notices that are shown and by those of this reader \
         that wait for another"
    )]
    TooManyNotices,
    #[error("{OPEN_POLLS_MAX} polls are open or wait for a reader")]
    TooManyPolls,
    #[error("this reader has written so many records that one more would end notice {0}")]
    WouldEnd(String),
    #[error("notice {id} has these words already, and ends at {}", format_to_second(*.ends_at))]
    OtherEnd { id: String, ends_at: Timestamp },
    #[error("this reader has posted the same as notice {0}, and holders should get only one")]
    Twin(String),
    #[error("it ends before holders could see it")]
    TooLateToShow,
    #[error("this poll has ended")]
    PollEnded,
    #[error("it is too late for an answer, since no block is due before the poll ends")]
    TooLateToAnswer,
    #[error("this poll has no answer {0}")]
    NoSuchAnswer(usize),
}

impl Refusal {
    /// The word by which programs know it.
    pub fn code(&self) -> &'static str {
        match self {
            Refusal::NoReaders => "no_readers",
            Refusal::NotReader => "not_reader",
            Refusal::OneReader => "one_reader",
            Refusal::Invalid(_) | Refusal::NoSuchAnswer(_) => "bad_notice",
            Refusal::UnknownId(_) => "not_found",
            Refusal::NotPosted => "not_posted",
            Refusal::NotWaiting => "not_waiting",
            Refusal::TooManyNotices | Refusal::TooManyPolls | Refusal::WouldEnd(_) => "too_many",
            Refusal::OtherEnd { .. } | Refusal::Twin(_) => "posted_already",
            Refusal::TooLateToShow => "too_late",
            Refusal::PollEnded | Refusal::TooLateToAnswer => "poll_ended",
        }
    }

    /// What the user can do.
    pub fn advice(&self) -> String {
        let advice = match self {
            Refusal::NoReaders => "among friends, use `hypernode write`",
            Refusal::NotReader => "run this on a reader, which `hypernode network trust` names",
            Refusal::OneReader => "add a reader with `hypernode network trust --add-reader`",
            Refusal::Invalid(_) => "correct that, and post it again",
            Refusal::UnknownId(_) => {
                "`hypernode notice` lists them, each with its whole id. A reader's new one may \
                 take some minutes"
            }
            Refusal::NotPosted => {
                "withdraw it on the readers that `hypernode notice` names, or decline it here"
            }
            Refusal::NotWaiting => "withdraw it on the readers that `hypernode notice` names",
            Refusal::TooManyNotices | Refusal::TooManyPolls => {
                "withdraw one of those that `hypernode notice` lists, or wait until one has ended"
            }
            Refusal::WouldEnd(id) => {
                return format!("run `hypernode notice confirm {id}` on another reader first");
            }
            Refusal::OtherEnd { id, .. } => {
                return format!(
                    "to keep that end, confirm it. To change it, run `hypernode notice withdraw \
                     {id}` on its readers, and post again"
                );
            }
            Refusal::Twin(id) => {
                return format!("run `hypernode notice confirm {id}` on the other reader instead");
            }
            Refusal::TooLateToShow => "post it again with a later --until",
            Refusal::PollEnded | Refusal::TooLateToAnswer => "`hypernode notice` shows its result",
            Refusal::NoSuchAnswer(_) => "`hypernode notice` lists its answers",
        };
        advice.to_owned()
    }
}
