//! Time zones are found in the system's `tzdata`.

use crate::harness::process::text;
use crate::harness::village::RunningFriends;

#[test]
fn time_zone_is_found_also_by_its_old_name() {
    let net = RunningFriends::running(&["anna"]);
    let set = |zone| net.on("anna", &["watch", "--time-zone", zone]);
    assert!(text(&set("Europe/Berlin")).contains("Europe/Berlin"));
    // Which name it then has depends on the version of tzdata.
    let said = text(&set("Asia/Calcutta"));
    assert!(said.contains("Asia/Calcutta") || said.contains("Asia/Kolkata"), "{said}");
    assert!(!set("../unknown").status.success());
}
