//! Describes a seal that is late, for `status` and the display of a devnet.

use hypernode_core::contract::status::OpenSeal;
use hypernode_units::duration::words;

/// Describes a late seal: how much weight has voted, and how long the vote has been open.
pub fn describe_late(open: &OpenSeal) -> String {
    format!("{}; {}", describe_turnout(open), view_and_age(open))
}

fn describe_turnout(open: &OpenSeal) -> String {
    let OpenSeal { voted_percent, needed_percent, missing_count, .. } = open;
    match missing_count {
        0 => "all voters are there, but have not agreed yet".to_owned(),
        1.. => format!("sealing needs {needed_percent} %, has {voted_percent} %"),
    }
}

fn view_and_age(open: &OpenSeal) -> String {
    format!("seal {}, view {}, for {}", open.index, open.view, words(open.open_ms))
}

/// Lists the voters that are away, and those that run and have not voted. `names` are those of the
/// first missing voters, in their order. `None` if all have voted.
pub fn describe_missing_voters(open: &OpenSeal, names: &[String]) -> Option<String> {
    let running_count = open.running_count as usize;
    let away_count = (open.missing_count as usize).saturating_sub(running_count);
    let (away, running) = names.split_at(away_count.min(names.len()));

    let groups = [("missing", away, away_count), ("running, but no vote", running, running_count)];
    let mut lists = Vec::new();
    for (label, names, count) in groups {
        if count == 0 {
            continue;
        }
        lists.push(match count.saturating_sub(names.len()) {
            0 => format!("{label}: {}", names.join(", ")),
            more if names.is_empty() => format!("{label}: {more}"),
            more => format!("{label}: {} and {more} more", names.join(", ")),
        });
    }
    if lists.is_empty() { None } else { Some(lists.join("; ")) }
}

/// Describes a late seal and its missing voters in one line. The line may be truncated, so the
/// details come last.
pub fn describe_late_with_names(open: &OpenSeal, names: &[String]) -> String {
    match describe_missing_voters(open, names) {
        Some(missing) => format!("{}, {missing}; {}", describe_turnout(open), view_and_age(open)),
        None => describe_late(open),
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::SealIndex;
    use hypernode_core::types::seal::Step;

    use super::*;

    #[test]
    fn late_seal_is_shown_with_needed_and_missing_votes() {
        let mut open = OpenSeal {
            index: SealIndex(7),
            view: 2,
            step: Step::Prepare,
            open_ms: 48_000,
            late: true,
            voted_percent: 55,
            needed_percent: 67,
            missing: Vec::new(),
            missing_names: Vec::new(),
            prepared_round: None,
            missing_count: 3,
            running_count: 0,
            present_percent: 55,
        };
        let names = ["a".to_owned(), "b".to_owned()];
        assert_eq!(describe_late(&open), "sealing needs 67 %, has 55 %; seal 7, view 2, for 48 s");
        assert_eq!(
            describe_missing_voters(&open, &names).as_deref(),
            Some("missing: a, b and 1 more")
        );
        assert_eq!(
            describe_late_with_names(&open, &names),
            "sealing needs 67 %, has 55 %, missing: a, b and 1 more; seal 7, view 2, for 48 s"
        );

        for (running, text) in [
            (1, "missing: a, b; running, but no vote: 1"),
            (2, "missing: a; running, but no vote: b and 1 more"),
            (3, "running, but no vote: a, b and 1 more"),
        ] {
            open.running_count = running;
            assert_eq!(describe_missing_voters(&open, &names).as_deref(), Some(text));
        }

        (open.voted_percent, open.missing_count, open.running_count) = (100, 0, 0);
        assert_eq!(
            describe_late(&open),
            "all voters are there, but have not agreed yet; seal 7, view 2, for 48 s"
        );
        assert_eq!(describe_missing_voters(&open, &[]), None);
    }
}
