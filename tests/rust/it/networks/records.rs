//! Members write records, and all read the same.

use serde_json::Value;

use crate::harness::mesh::{ANNA, BEN, BY_MEMBERS, CLEO, Mesh};
use crate::harness::process::text;

fn write(net: &mut Mesh, node: usize, words: &[&str]) -> Value {
    net.ask(node, &[&["write"], words].concat())
}

#[test]
fn members_write_and_all_read_the_same_in_one_order() {
    let net = &mut Mesh::story(3, BY_MEMBERS);
    net.pass(1);
    let first = write(net, ANNA, &["--topic", "weather", "rain", "again"]);
    assert_eq!((&first["number"], &first["sealed"]), (&1.into(), &false.into()), "{first}");
    assert_eq!(first["schema"], "hypernode.record/1");
    net.pass(1);
    for number in 2..=5 {
        assert_eq!(write(net, ANNA, &["--number", &number.to_string(), "x"])["number"], number);
    }
    let again = write(net, ANNA, &["--number", "1", "--topic", "weather", "rain again"]);
    assert_eq!((&again["number"], &again["sealed"]), (&1.into(), &true.into()));
    assert_eq!(write(net, ANNA, &["--number", "1", "sun"])["error"]["code"], "number_taken");
    assert_eq!(write(net, ANNA, &["--number", "9", "sun"])["error"]["code"], "gap");
    assert_eq!(write(net, ANNA, &[&"x".repeat(60 * 1024 + 1)])["error"]["code"], "too_long");
    assert_eq!(write(net, BEN, &["\u{1b}[2Jhello"])["number"], 1);
    net.pass(1);

    let lists =
        [ANNA, BEN, CLEO].map(|node| text(&net.on(node, &["read", "--from", "1", "--json"])));
    assert!(lists.iter().all(|list| *list == lists[0]), "{lists:?}");
    let all: Vec<Value> = lists[0].lines().map(|it| serde_json::from_str(it).unwrap()).collect();
    assert!(all.len() == 6 && all.iter().all(|it| it["sealed"] == true), "{all:?}");
    assert_eq!(all[0]["height"], again["height"]);
    let of_anna = all.iter().filter(|it| it["sender_name"] == "anna");
    assert_eq!(of_anna.map(|it| &it["number"]).collect::<Vec<_>>(), [1, 2, 3, 4, 5]);

    let weather = text(&net.on(CLEO, &["read", "--topic", "weather"]));
    assert!(weather.ends_with("anna 1  weather  rain again\n"), "{weather}");
    let screen = text(&net.on(CLEO, &["read"]));
    assert!(screen.contains("\\u{1b}[2Jhello") && !screen.contains('\u{1b}'), "{screen}");
}
