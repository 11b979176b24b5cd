//! The lines that move a holder's coins. `tests/system/test_own_wallet.py` gives them to real wallets.

use hypernode_core::types::address::Address;
use hypernode_core::types::key::SecretKey;

use super::recipe::ADDRESS;
use super::*;

const REWARD: &str = "bc1q4w46h2at4w46h2at4w46h2at4w46h2at25y74s";
const CONSOLES: [&str; 3] = ["one-wallet", "many-wallets", "stored-locks"];

fn terms(coin: &str, options: &str) -> CoinTerms {
    let mut network = Network::main();
    coin.parse::<Coin>().unwrap().put_into(&mut network);
    if !options.is_empty() {
        network.set_register_command(options).unwrap();
    }
    CoinTerms::of(&network).unwrap()
}

fn outpoint() -> String {
    format!("{}:7", "ab".repeat(32))
}

/// To register, to change and to leave.
fn tasks(owner: Option<&str>) -> [Task; 3] {
    let terms = terms("bitcoin", "");
    let node = Address::of(&SecretKey::from_seed([1; 32]).public(), Network::main().prefix());
    let new = || terms.plan_collateral(&format!("0.0.0.0:0:{node}"), 2, REWARD).unwrap();
    let old = || terms.describe_collateral(1, owner);
    [Task::Register(new()), Task::Change(old(), new()), Task::Leave(old())]
}

fn names(terms: &CoinTerms) -> String {
    let [register, ..] = tasks(None);
    let recipes = list_recipes(terms, &register, "COMMAND");
    recipes.iter().map(|recipe| recipe.wallet.as_str()).collect::<Vec<_>>().join(" ")
}

fn desktop_steps(console: &str, task: &Task) -> Vec<RecipeStep> {
    let recipes = list_recipes(&terms("bitcoin", &format!("--console {console}")), task, "COMMAND");
    recipes.into_iter().find(|recipe| recipe.wallet == "desktop").unwrap().steps
}

fn find_line<'a>(steps: &'a [RecipeStep], id: &str) -> Option<&'a str> {
    let mut lines = steps.iter().filter_map(|step| step.line.as_ref());
    lines.find(|line| line.id == id).map(|line| line.text.as_str())
}

#[test]
fn coin_has_its_own_wallets_and_the_tool_comes_first_where_locks_are_lost() {
    assert_eq!(
        names(&terms("bitcoin", "")),
        "desktop tool electrum electrum-ltc trezor phone other"
    );
    assert_eq!(names(&terms("litecoin", "")), "tool desktop electrum-ltc trezor phone other");
    assert_eq!(names(&terms("dogecoin", "")), "tool desktop trezor phone other");
    assert_eq!(names(&terms("dash", "")), "desktop tool phone other");
    assert!(names(&terms("71,5", "")).starts_with("tool desktop-new desktop-middle desktop-old "));
}

#[test]
fn no_step_names_an_address_and_each_blank_is_asked_for_before_its_line() {
    for task in tasks(None) {
        for recipe in list_recipes(&terms("71,5", ""), &task, "COMMAND") {
            let mut asked = Vec::new();
            for step in &recipe.steps {
                let line = step.line.as_ref().map_or("", |line| &line.text);
                assert!(!line.contains(REWARD) && !step.text.contains(REWARD), "{step:?}");
                for blank in [ADDRESS, "OLD-TXID", "OLD-VOUT"] {
                    assert!(!line.contains(blank) || asked.contains(&blank), "{step:?}");
                }
                asked.extend(step.blanks.iter().map(|blank| blank.name.as_str()));
            }
        }
    }
}

#[test]
fn change_spends_the_old_collateral_and_registers_in_one_line() {
    let [_, change, _] = tasks(Some(&outpoint()));
    let input = format!(r#"{{"txid":"{}","vout":7}}"#, "ab".repeat(32));

    for console in CONSOLES {
        let steps = desktop_steps(console, &change);
        let line = find_line(&steps, "send").unwrap();
        assert!(line.contains(&input), "{line}");
        assert!(line.contains(r#"{"YOUR-ADDRESS":20000,"data":""#), "{line}");
        assert!(line.contains(&format!("02160014{}\"", "ab".repeat(20))), "{line}");
    }
}

#[test]
fn collateral_is_locked_for_good_or_gets_a_wallet_with_a_backup() {
    let [register, change, _] = tasks(None);

    for task in [&register, &change] {
        let steps = desktop_steps("stored-locks", task);
        assert!(find_line(&steps, "lock").unwrap().ends_with(" true"));
    }
    for console in ["one-wallet", "many-wallets"] {
        let steps = desktop_steps(console, &register);
        assert!(steps[0].text.contains("a wallet of its own. Never pay from that wallet"));
        assert!(steps[0].text.contains("If another board has that name"));
        assert!(steps[1].text.contains("Backup Wallet"));
        assert_eq!(find_line(&steps, "lock"), None);
    }
}

#[test]
fn registered_collateral_has_a_line_that_locks_it_only_where_that_lasts() {
    let lock_line = |coin| {
        let terms = terms(coin, "");
        let collateral = terms.describe_collateral(1, Some(&outpoint()));
        desktop::describe_keeping(&terms, &collateral).line.map(|line| line.text)
    };

    let txid = "ab".repeat(32);
    let expected = format!(r#"lockunspent false '[{{"txid":"{txid}","vout":7}}]' true"#);
    assert_eq!([lock_line("bitcoin"), lock_line("litecoin")], [Some(expected), None]);
}

#[test]
fn text_that_is_no_outpoint_never_reaches_a_line() {
    for owner in ["(not known yet)", REWARD, "\"}]') dumpprivkey:0"] {
        assert_eq!(terms("bitcoin", "").describe_collateral(1, Some(owner)).outpoint, None);
    }
}

#[test]
fn command_has_blanks_only_for_what_the_network_does_not_say() {
    let options = |coin, options| {
        let all = terms(coin, options).tool_options;
        all.split("--network").next().unwrap().to_owned()
    };

    assert_eq!(options("litecoin", ""), "");
    assert_eq!(options("71,5", ""), "--rpc 127.0.0.1:RPC-PORT --cookie COOKIE-FILE ");
    assert_eq!(
        options("71,5", "--rpc-port 5888 --folder Vertcoin"),
        "--rpc 127.0.0.1:5888 --folder Vertcoin "
    );
}
