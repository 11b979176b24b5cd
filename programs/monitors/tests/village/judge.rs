//! Reads the messages that owners have received.

use hypernode_monitors::probe::TargetError;

use crate::ANNA;
use crate::world::{MINUTE, Message, MonitoringBoards, SECOND, host};

/// What a message says about one monitor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum News {
    Down,
    Up,
    WasDown,
}

impl Message {
    pub fn news_about(&self, name: &str) -> Option<News> {
        let phrases = [
            (format!("{}:443) is down", host(name)), News::Down),
            (format!("{name} is down"), News::Down),
            (format!("{name} is up again"), News::Up),
            (format!("{name} was down"), News::WasDown),
        ];
        phrases.into_iter().find(|(phrase, _)| self.text.contains(phrase)).map(|it| it.1)
    }
}

impl MonitoringBoards {
    /// Runs for `limit_ms` and five minutes. Exactly one message must come, within the limit, and
    /// with this news. Returns how long it took.
    #[track_caller]
    pub fn expect_message(&mut self, name: &str, news: News, limit_ms: u64) -> u64 {
        let (start, before) = (self.now, self.messages.len());
        self.run(limit_ms + 5 * MINUTE);
        let new = &self.messages[before..];
        let all_news: Vec<_> = new.iter().map(|it| it.news_about(name)).collect();
        assert_eq!(all_news, [Some(news)], "from {start}: {new:#?}");
        let delay_ms = new[0].at - start;
        assert!(delay_ms <= limit_ms, "after {delay_ms} ms: {new:#?}");
        delay_ms
    }

    /// Lets one of anna's targets die and return. Each must bring one message within the monitor's
    /// interval and 30 s. Returns by how much the two came later than the interval.
    #[track_caller]
    pub fn expect_outage_is_told(&mut self, name: &str, problem: TargetError) -> [u64; 2] {
        let shown = (0..self.boards.len()).find_map(|board| self.show(board, ANNA, name));
        let every_ms = u64::from(shown.expect("a board runs").definition.every_seconds) * SECOND;
        self.dead_hosts.insert(host(name), problem);
        let down_ms = self.expect_message(name, News::Down, every_ms + 30 * SECOND);
        self.run_between(0, MINUTE);
        self.dead_hosts.remove(&host(name));
        let up_ms = self.expect_message(name, News::Up, every_ms + 30 * SECOND);
        [down_ms, up_ms].map(|it| it.saturating_sub(every_ms))
    }

    #[track_caller]
    pub fn expect_no_message(&self) {
        assert!(self.messages.is_empty(), "{:#?}", self.messages);
    }

    /// How many probes of a host have begun since this time, from one board or from all.
    pub fn probe_count(&self, name: &str, board: Option<usize>, since: u64) -> u64 {
        let host = host(name);
        let probes = self.probes.iter().filter(|it| it.0 > since && it.2 == host);
        probes.filter(|it| board.is_none_or(|board| it.1 == board)).count() as u64
    }
}
