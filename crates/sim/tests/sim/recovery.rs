//! Busy networks recover from seconds of trouble. `tests/campaign 1 300 --recovery` runs more.

use hypernode_seeds::seeds;
use hypernode_sim::run_recovery;

#[test]
fn members_ban_nobody_and_serve_soon_after_kills_freezes_and_cuts() {
    for seed in seeds(1..11) {
        let run = run_recovery(&seed.to_string());
        let found: Vec<String> = run.report.violations.iter().map(ToString::to_string).collect();
        assert!(found.is_empty(), "\n{}\nreplay: {}", found.join("\n"), run.command());
    }
}
