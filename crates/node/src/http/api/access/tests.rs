//! The port as visitors meet it: who may ask which route, passwords, settings and consent.

use hypernode_core::types::clock::{Monotonic, Timestamp};
use hypernode_core::types::contact::Contact;
use hypernode_http::server::Connection;
use serde_json::{Value, json};
use smol::future::zip;
use smol::io::{AsyncReadExt, AsyncWriteExt};
use smol::net::unix::UnixStream;
use tempfile::TempDir;

use super::*;
use crate::api_types::Token;
use crate::apps::Apps;
use crate::disk::backup_file::Backup;
use crate::disk::restore_file::LastBackup;
use crate::disk::settings::SettingsFile;
use crate::engine::tests::parts;
use crate::host::clock::SystemClock;
use crate::http::api::login::{Login, LoginFile};
use crate::http::api::tests::context;
use crate::http::api::{ApiContext, exchange, route};
use crate::settings::saved::SavedSettings;

const HOME: &str = "192.168.1.20";
const NEIGHBOUR: &str = "192.168.1.21";
const JSON: &str = "Content-Type: application/json\r\n";
const PASSWORD: &str = "correct horse";

/// An API without a listener. Requests reach it through a pair of sockets.
struct Board {
    service: ApiState,
    dir: TempDir,
}

impl Board {
    fn new() -> Board {
        Board::start(tempfile::tempdir().unwrap(), None)
    }

    fn start(dir: TempDir, contact: Option<Contact>) -> Board {
        let mut parts = parts(dir.path(), dir.path());
        parts.contact = contact;
        let context = context(parts, smol::channel::bounded(1).0);
        let mut service = ApiState::new(context, Some(dir.path()));
        service.apps = Apps::new(Vec::new()).mounted;
        service.updater_dir = dir.path().to_owned();
        Board { service, dir }
    }

    /// A board that was claimed with [`PASSWORD`], and the header with that login's token.
    fn claimed() -> (Board, String) {
        let board = Board::new();
        LoginFile::in_dir(board.dir.path()).open_claim().unwrap();
        let owner = bearer(&board.send_password(HOME, "/claim", PASSWORD));
        (board, owner)
    }

    fn token(&self, name: &str, write: bool, write_data: bool) -> String {
        let token = Token { name: name.to_owned(), write, write_data, created: Timestamp(0) };
        bearer(&json!({"token": self.service.tokens().unwrap().add(token).unwrap()}))
    }

    async fn exchange(&self, client: &str, line: &str, headers: &str, body: Value) -> Value {
        let (mut ours, theirs) = UnixStream::pair().unwrap();
        let body = body.to_string();
        let request =
            format!("{line} HTTP/1.1\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len());
        let (listener, connection) = (port(client), Connection::default());
        let serving =
            exchange::serve_connection(theirs, &self.service, &listener, &connection, |_| true);
        zip(ours.write_all(request.as_bytes()), serving).await.0.unwrap();
        let mut answer = String::new();
        ours.read_to_string(&mut answer).await.unwrap();
        serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    fn ask(&self, client: &str, line: &str, headers: &str, body: Value) -> Value {
        smol::block_on(self.exchange(client, line, headers, body))
    }

    fn send_password(&self, client: &str, path: &str, password: &str) -> Value {
        self.ask(client, &format!("POST {path}"), JSON, json!({"password": password}))
    }

    fn is_logged_in(&self, headers: &str) -> bool {
        self.ask(HOME, "GET /v1/settings", headers, Value::Null)["error"].is_null()
    }
}

/// A port that answers the whole world, with a client at this address.
fn port(client: &str) -> Listener {
    let at = "192.168.1.2:80".parse().unwrap();
    let port = HttpPortConfig {
        at,
        is_home_network_only: false,
        is_optional: false,
        requires_token: false,
        names: Vec::new(),
    };
    Listener::Port { own: port.at.ip, port: Rc::new(port), client: client.parse().unwrap() }
}

fn bearer(session: &Value) -> String {
    let token = session["token"].as_str().unwrap_or_else(|| panic!("{session}"));
    format!("{JSON}Authorization: Bearer {token}\r\n")
}

fn code(answer: &Value) -> &str {
    answer["error"]["code"].as_str().unwrap_or_default()
}

#[test]
fn each_route_lets_in_whom_its_row_names_and_no_foreign_site() {
    let board = Board::new();
    let clients = [
        JSON.to_owned(),
        board.token("reader", false, false),
        board.token("data", false, true),
        board.token("writer", true, false),
    ];
    let levels = [Access::None, Access::Read, Access::WriteData, Access::Write];
    for route::Route { method, path: pattern, required_access, .. } in
        route::all(&board.service.apps)
    {
        let path = pattern.replace("{file}", "main.js").replace(['{', '}'], "");
        let refusal = |headers: &str| {
            let fields = headers.lines().filter_map(|it| it.split_once(": "));
            let request = hyper::Request::builder().method(method).uri(&path);
            let request = fields.fold(request, |it, (name, value)| it.header(name, value));
            let head = request.body(()).unwrap().into_parts().0;
            let (needed, route) = route::find(&board.service.apps, method, &path);
            assert!(route.is_ok(), "{method} {path}");
            port(HOME).authorize(&board.service, &head, needed).err().map(|it| it.code)
        };
        for (level, headers) in clients.iter().enumerate() {
            let is_due = levels[level] >= *required_access;
            assert_eq!(refusal(headers).is_none(), is_due, "{method} {path} at level {level}");
            let own = format!("{headers}Host: anna.fritz.box\r\nOrigin: http://anna.fritz.box");
            assert_eq!(refusal(&own).is_none(), is_due, "{method} {path} at level {level}");
            for (foreign, due) in [
                ("Host: evil.example\r\nOrigin: http://evil.example", "foreign_host"),
                ("Host: anna.lan\r\nOrigin: http://evil.example", "foreign_origin"),
                ("Host: anna.lan\r\nOrigin: http://nas.lan", "foreign_origin"),
                ("Host: anna.lan\r\nOrigin: null", "foreign_origin"),
            ] {
                assert_eq!(refusal(&format!("{headers}{foreign}")), Some(due), "{method} {path}");
            }
        }
    }
}

#[test]
fn logging_out_ends_a_login_and_leaves_a_link_to_the_others_who_have_it() {
    let (board, login) = Board::claimed();
    let (reading, writing) =
        (board.token("page-1", false, false), board.token("page-2", true, false));

    for (token, is_revoked) in [(reading, false), (writing, false), (login, true)] {
        let answer = board.ask(HOME, "POST /v1/logout", &token, json!({}));

        assert_eq!(answer["revoked"], is_revoked);
        assert_eq!(board.is_logged_in(&token), !is_revoked);
    }
}

#[test]
fn only_the_first_visitor_from_home_claims_and_only_while_a_claim_is_open() {
    let board = Board::new();
    assert_eq!(code(&board.send_password(HOME, "/claim", PASSWORD)), "claim_closed");
    assert_eq!(code(&board.send_password(HOME, "/login", PASSWORD)), "no_password");
    LoginFile::in_dir(board.dir.path()).open_claim().unwrap();
    let left =
        |client| board.ask(client, "GET /login", "", Value::Null)["claim_seconds_left"].take();
    assert!(left(HOME).is_u64() && left("203.0.113.9").is_null());
    let claim = |client, headers: &str| {
        board.ask(client, "POST /claim", headers, json!({"password": PASSWORD}))
    };
    assert_eq!(code(&claim("203.0.113.9", JSON)), "foreign_client");
    assert_eq!(code(&claim(HOME, &format!("{JSON}Via: 1.1 proxy\r\n"))), "foreign_client");
    assert_eq!(code(&claim(HOME, "Content-Type: text/plain\r\n")), "foreign_origin");
    assert_eq!(code(&board.send_password(HOME, "/claim", "short")), "bad_password");

    let race = |client, password| {
        board.exchange(client, "POST /claim", JSON, json!({"password": password}))
    };
    let (first, second) =
        smol::block_on(zip(race(HOME, PASSWORD), race(NEIGHBOUR, "mine as well")));
    let mut codes = [code(&first), code(&second)];
    codes.sort_unstable();
    assert_eq!(codes, ["", "claim_closed"]);
    assert_eq!(code(&claim(NEIGHBOUR, JSON)), "claim_closed");
    assert!(left(HOME).is_null());
}

#[test]
fn link_claims_once_and_from_anywhere_and_opens_nothing_to_others() {
    let board = Board::new();
    let new_link = || {
        let token = board.service.tokens().unwrap().replace_setup_link(Timestamp(0)).unwrap();
        LoginFile::in_dir(board.dir.path()).reserve_claim(TokenFile::digest(&token)).unwrap();
        bearer(&json!({ "token": token }))
    };
    let claim = |client, headers: &str| {
        board.ask(client, "POST /claim", headers, json!({"password": PASSWORD}))
    };

    let revoked = new_link();
    board.service.tokens().unwrap().revoke("page-0").unwrap();
    assert_eq!(code(&claim(HOME, &revoked)), "claim_closed");

    let (earlier, link) = (new_link(), new_link());
    for headers in [JSON, &earlier, &board.token("program", true, false)] {
        assert_eq!(board.ask(HOME, "GET /login", headers, Value::Null)["has_claim_link"], false);
        assert_eq!(code(&claim(HOME, headers)), "claim_closed");
    }
    assert!(!board.is_logged_in(&earlier));

    assert_eq!(board.ask(HOME, "GET /login", &link, Value::Null)["has_claim_link"], true);
    assert!(board.is_logged_in(&bearer(&claim("203.0.113.9", &link))));
    assert_eq!(code(&claim(HOME, &link)), "claim_closed");
    assert!(!board.is_logged_in(&link));
}

#[test]
fn claim_ends_after_an_hour_of_running_although_the_board_restarts() {
    let dir = tempfile::tempdir().unwrap();
    LoginFile::in_dir(dir.path()).open_claim().unwrap();
    let head = hyper::Request::new(()).into_parts().0;
    let visitor = Visitor::new(&head, HOME.parse().unwrap(), HOME.parse().unwrap());
    let left = |login: &Login, ms| login.state(visitor, Monotonic(ms)).unwrap().claim_seconds_left;
    let start = || Login::new(dir.path(), Rc::new(SystemClock::start()));
    start().tick(Monotonic(3_000_000));
    let restarted = start();
    assert_eq!((left(&restarted, 0), left(&restarted, 600_000)), (Some(600), None));
    restarted.tick(Monotonic(600_000));
    assert_eq!(left(&start(), 0), None);
}

#[test]
fn wrong_passwords_are_limited_on_all_routes_together() {
    let (board, owner) = Board::claimed();
    for _ in 0..3 {
        assert_eq!(code(&board.send_password(NEIGHBOUR, "/login", "guess")), "wrong_password");
    }
    let change = json!({"old_password": "guess", "password": "a new password"});
    assert_eq!(code(&board.ask(NEIGHBOUR, "POST /v1/password", &owner, change)), "wrong_password");
    let cold_key = board.ask(NEIGHBOUR, "POST /v1/cold-key", &owner, json!({"password": "guess"}));
    assert_eq!(code(&cold_key), "wrong_password");
    let refused = board.send_password(NEIGHBOUR, "/login", PASSWORD);
    assert!(code(&refused) == "too_many_attempts" && refused["error"]["retry_after"].is_u64());
    assert!(board.is_logged_in(&bearer(&board.send_password(HOME, "/login", PASSWORD))));
}

#[test]
fn new_password_ends_all_logins_and_no_other_token() {
    let (board, old) = Board::claimed();
    let [program, link] = ["program", "page-1"].map(|name| board.token(name, true, false));
    let change = json!({"old_password": PASSWORD, "password": "a new password"});
    let new = bearer(&board.ask(HOME, "POST /v1/password", &old, change));
    assert_eq!([&old, &new, &program].map(|it| board.is_logged_in(it)), [false, true, true]);
    assert!(!board.is_logged_in(&link));
    assert_eq!(code(&board.send_password(HOME, "/login", PASSWORD)), "wrong_password");
    let file = std::fs::read_to_string(board.dir.path().join("login.json")).unwrap();
    assert!(file.contains("$argon2id$v=19$m=7168,t=5,p=1$"), "{file}");

    let tokens = board.service.tokens().unwrap();
    (0..20).for_each(|_| drop(tokens.add_login(Timestamp(0)).unwrap()));
    assert_eq!(tokens.list().unwrap().len(), 16 + 1);
    assert_eq!([&new, &program].map(|it| board.is_logged_in(it)), [false, true]);
}

#[test]
fn saved_contact_counts_from_the_start_unless_the_configuration_has_one() {
    let contact = |text| Contact::parse_own(text).ok();
    for configured in [None, contact("mailto:anna@example.org")] {
        let dir = tempfile::tempdir().unwrap();
        let saved =
            SavedSettings { contact: contact("http://nas.lan/anna"), ..SavedSettings::default() };
        SettingsFile::in_dir(dir.path()).write(&saved).unwrap();
        let board = Board::start(dir, configured.clone());
        let ApiContext { engine, clock, .. } = &board.service.handle.context;
        let wake = hypernode_core::contract::event::Input::Wake;
        engine.borrow_mut().step(clock.now(), wake, Vec::new());
        let in_core = engine.borrow().node().unwrap().watchers().contact().cloned();
        assert_eq!(in_core, configured.clone().or(saved.contact));
        let writer = board.token("writer", true, false);
        let answer = board.ask(HOME, "POST /v1/settings", &writer, json!({"contact": "t.me/anna"}));
        assert_eq!(code(&answer), if configured.is_some() { "configured" } else { "bad_contact" });
    }
}

#[test]
fn only_the_version_that_waits_can_be_allowed() {
    let board = Board::new();
    let writer = board.token("writer", true, false);
    let allow = |body| board.ask(HOME, "POST /v1/update", &writer, body);
    let publish = |can_allow: bool| {
        let status = json!({"waiting": {"version": "9.0.0", "why": "", "can_allow": can_allow}});
        std::fs::write(board.dir.path().join("status.json"), status.to_string()).unwrap();
    };
    assert_eq!(code(&allow(json!({"allow": "9.0.0"}))), "not_waiting");
    publish(false);
    assert_eq!(code(&allow(json!({"allow": "9.0.0"}))), "not_waiting");
    publish(true);
    assert_eq!(code(&allow(json!({"allow": "9.0.1"}))), "not_waiting");
    assert_eq!(allow(json!({"allow": "9.0.0"}))["allowed"], "9.0.0");
    assert_eq!(code(&allow(json!({}))), "bad_update");
    let saved = || SettingsFile::in_dir(board.dir.path()).read().unwrap().allowed_update;
    assert_eq!(saved().as_deref(), Some("9.0.0"));
    allow(json!({"allow": null}));
    assert_eq!(saved(), None);
}

#[test]
fn automatic_updates_are_on_until_the_owner_switches_them_off() {
    let board = Board::new();
    let writer = board.token("writer", true, false);
    let switch = |body| board.ask(HOME, "POST /v1/update/automatic", &writer, body);
    assert_eq!(board.ask(HOME, "GET /v1/update", &writer, json!(null))["automatic"], true);
    assert_eq!(switch(json!({"automatic": false}))["automatic"], false);
    assert_eq!(code(&switch(json!({"automatic": true, "keys": []}))), "bad_update");
    let saved = SettingsFile::in_dir(board.dir.path()).read().unwrap();
    assert_eq!(saved.automatic_updates, Some(false));
}

#[test]
fn damage_brings_back_no_old_password_and_no_revoked_token() {
    let (board, old) = Board::claimed();
    let change = json!({"old_password": PASSWORD, "password": "a new password"});
    let new = bearer(&board.ask(HOME, "POST /v1/password", &old, change));
    for name in ["login.json", "tokens.json"] {
        std::fs::write(board.dir.path().join(name), [0; 99]).unwrap();
    }
    assert_eq!([&old, &new].map(|it| board.is_logged_in(it)), [false, false]);
    assert_eq!(code(&board.send_password(HOME, "/claim", PASSWORD)), "claim_closed");
    assert_eq!(code(&board.send_password(HOME, "/login", PASSWORD)), "wrong_password");
    assert!(board.is_logged_in(&bearer(&board.send_password(HOME, "/login", "a new password"))));
}

#[test]
fn login_that_cannot_be_saved_works_until_it_is_revoked() {
    let (board, _) = Board::claimed();
    // Not even root can write a file in the place of a directory.
    let file = board.dir.path().join("tokens.json");
    std::fs::remove_file(&file).and_then(|()| std::fs::create_dir(&file)).unwrap();
    let owner = bearer(&board.send_password(HOME, "/login", PASSWORD));
    assert!(board.is_logged_in(&owner) && !Board::new().is_logged_in(&owner));
    std::fs::remove_dir(&file).unwrap();
    board.service.tokens().unwrap().revoke_logins().unwrap();
    assert!(!board.is_logged_in(&owner));
}

#[test]
fn token_for_data_cannot_speak_of_payouts() {
    let may_write = |access: Access, topic: &str| {
        let record = NewRecord { topic: topic.to_owned(), content: "{}".to_owned(), number: None };
        access.check_may_write_record(&record).is_ok()
    };

    for topic in ["payout", "payout-plan", "hypernode.notice", "hypernode.poll/0123456789abcdef"] {
        assert!(!may_write(Access::WriteData, topic));
        assert!(may_write(Access::Write, topic));
    }
    assert!(may_write(Access::WriteData, "notes"));
}

#[test]
fn changed_or_reset_password_outdates_the_backup_until_the_next_one() {
    let (board, owner) = Board::claimed();
    let make_backup = |second| {
        let last =
            LastBackup::of(&Backup { made_at: Timestamp::from_secs(second), ..Backup::default() });
        last.write(board.dir.path()).unwrap();
        last
    };
    let is_outdated = |last| board.service.login().unwrap().has_changed_since(last).unwrap();

    let first = make_backup(1);
    assert!(!is_outdated(&first));
    let change = json!({"old_password": PASSWORD, "password": "another horse"});
    board.ask(HOME, "POST /v1/password", &owner, change);
    assert!(is_outdated(&first));

    let second = make_backup(2);
    LoginFile::in_dir(board.dir.path()).open_claim().unwrap();
    assert!(!is_outdated(&second), "the password works until the next is set");
    board.send_password(HOME, "/claim", "a third horse");
    assert!(is_outdated(&second));

    let mut restored = make_backup(3);
    restored.has_other_password = true;
    assert!(is_outdated(&restored), "it comes from a board with another password");
}

#[test]
fn ways_out_take_the_addresses_of_all_members() {
    let (board, owner) = Board::claimed();
    let gone = json!({"gone": vec!["H".repeat(34); 4_096]});

    for (path, expected) in [("/v1/restore", "not_asked"), ("/v1/recovery", "no_member")] {
        let answer = board.ask(HOME, &format!("POST {path}"), &owner, gone.clone());
        assert_eq!(code(&answer), expected, "{path}");
    }
}
