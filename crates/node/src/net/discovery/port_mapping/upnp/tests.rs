//! A router on loopback, with the habits of real ones and with bad answers.
//! `tests/system/test_upnp.py` asks miniupnpd.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};

use smol::Async;
use smol::future::FutureExt;
use smol::io::{AsyncReadExt, AsyncWriteExt};

use super::http::{ANSWER_BYTES_MAX, GatewayUrl};
use super::*;

const GATEWAY: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 1));
const LOCAL: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
/// Another device in the house.
const STRANGER: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 3));
const PORT: u16 = 6969;
const NONCE: [u8; 12] = [0, 1, 0, 2, 0, 3, 0, 0, 0xab, 0xcd, 0xef, 0x01];
const OURS: &str = "hypernode abcdef01";
const NO_ANSWER: (Mapping, u32) = (Mapping::NoAnswer, 0);

/// Where a port leads, the description, and the lease.
type Row = (String, String, u32);

/// How the router behaves. In the texts, `$OWN` is its HTTP server, `$PORT` the port of that, and
/// `$OTHER` the stranger's server.
struct Habits {
    answers_search_from: IpAddr,
    search_answer: &'static str,
    description: String,
    /// Builds an HTTP response from a status and a body. The connection stays open if the response
    /// states its length.
    wrap: fn(u16, &str) -> String,
    outer_ip: &'static str,
    /// The error code with which the router refuses leases that are not permanent.
    refuses_leases: Option<u16>,
    /// The error for each `AddPortMapping`.
    refuses: Option<u16>,
    /// The error for a port that is taken.
    conflict: u16,
    renews: bool,
    lists: bool,
    deletes: bool,
}

struct Router {
    habits: RefCell<Habits>,
    search: Async<UdpSocket>,
    /// The stranger's server answers like the router's, so a client that asks it would get a
    /// mapping.
    servers: [Async<TcpListener>; 2],
    table: RefCell<BTreeMap<u16, Row>>,
    /// The requests received so far: `GET`, or the name of an action.
    asked: RefCell<Vec<String>>,
}

fn service(kind: &str, control: &str) -> String {
    format!(
        "<service><serviceType>urn:schemas-upnp-org:service:{kind}</serviceType>\
         <controlURL>{control}</controlURL></service>"
    )
}

fn description(services: &str) -> String {
    format!(
        "<?xml version=\"1.0\"?><root><device><serviceList>{services}</serviceList></device></root>"
    )
}

fn with_length(status: u16, body: &str) -> String {
    format!("HTTP/1.1 {status} OK\r\nCONTENT-LENGTH: {}\r\n\r\n{body}", body.len())
}

fn granted(port: u16) -> (Mapping, u32) {
    (Mapping::Granted(Endpoint { ip: [9, 9, 9, 9].into(), port }), REQUESTED_LIFETIME_SECONDS)
}

fn row(ip: IpAddr, description: &str, lease: u32) -> Row {
    (format!("{ip}:{PORT}"), description.to_owned(), lease)
}

impl Router {
    fn with(change: impl FnOnce(&mut Habits)) -> Router {
        let mut habits = Habits {
            answers_search_from: GATEWAY,
            search_answer: "HTTP/1.1 200 OK\r\nST: urn:schemas-upnp-org:device:InternetGatewayDevice:1\r\n\
                            Location: http://$OWN/igd/root.xml\r\n\r\n",
            description: description(&service("WANIPConnection:1", "/igd/control")),
            wrap: with_length,
            outer_ip: "9.9.9.9",
            refuses_leases: None,
            refuses: None,
            conflict: 718,
            renews: true,
            lists: true,
            deletes: true,
        };
        change(&mut habits);
        Router {
            habits: RefCell::new(habits),
            search: Async::<UdpSocket>::bind((GATEWAY, 0)).unwrap(),
            servers: [GATEWAY, STRANGER].map(|ip| Async::<TcpListener>::bind((ip, 0)).unwrap()),
            table: RefCell::default(),
            asked: RefCell::default(),
        }
    }

    fn client(&self) -> Upnp {
        let search_port = self.search.get_ref().local_addr().unwrap().port();
        Upnp { search_port, ..Upnp::new(NONCE, PORT) }
    }

    fn ask(&self, client: &mut Upnp) -> (Mapping, u32) {
        self.run(client.request_mapping(LOCAL, GATEWAY))
    }

    fn first_answer(&self) -> (Mapping, u32) {
        self.ask(&mut self.client())
    }

    fn rows(&self) -> Vec<(u16, Row)> {
        self.table.borrow().clone().into_iter().collect()
    }

    fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let [own, other] = &self.servers;
        smol::block_on(work.or(self.answer_searches()).or(self.serve(own)).or(self.serve(other)))
    }

    fn fill_in(&self, text: &str) -> String {
        let [own, other] = self.servers.each_ref().map(|it| it.get_ref().local_addr().unwrap());
        text.replace("$OWN", &own.to_string())
            .replace("$OTHER", &other.to_string())
            .replace("$PORT", &own.port().to_string())
    }

    async fn answer_searches<T>(&self) -> T {
        loop {
            let (_, client) = self.search.recv_from(&mut [0; 512]).await.unwrap();
            let habits = self.habits.borrow();
            let socket = UdpSocket::bind((habits.answers_search_from, 0)).unwrap();
            socket.send_to(self.fill_in(habits.search_answer).as_bytes(), client).unwrap();
        }
    }

    async fn serve<T>(&self, server: &Async<TcpListener>) -> T {
        let mut open: Vec<Async<TcpStream>> = Vec::new();
        loop {
            let (mut stream, client) = server.accept().await.unwrap();
            assert_eq!(client.ip(), LOCAL);
            let mut bytes = [0; 4_096];
            let length = stream.read(&mut bytes).await.unwrap();
            let (status, body) = self.answer(std::str::from_utf8(&bytes[..length]).unwrap());
            let answer = (self.habits.borrow().wrap)(status, &body);
            // The client hangs up on an answer that is too long.
            let _ = stream.write_all(answer.as_bytes()).await;
            if answer.contains("LENGTH") || answer.contains("chunked") {
                open.push(stream);
            }
        }
    }

    fn answer(&self, request: &str) -> (u16, String) {
        let action =
            request.split_once("SOAPAction: ").and_then(|it| it.1.split(['#', '"']).nth(2));
        self.asked.borrow_mut().push(action.unwrap_or("GET").to_owned());
        let result = match (request.split(' ').nth(1).unwrap(), action) {
            ("/igd/root.xml", None) => {
                return (200, self.fill_in(&self.habits.borrow().description));
            }
            ("/igd/control", Some(action)) => {
                self.act(action, request.split_once("\r\n\r\n").unwrap().1)
            }
            ("/television", Some(_)) => {
                Ok("<NewExternalIPAddress>10.0.0.9</NewExternalIPAddress>".to_owned())
            }
            ("/idle", Some(_)) => Ok("<NewExternalIPAddress/>".to_owned()),
            _ => return (404, String::new()),
        };
        match result {
            Ok(values) => {
                (200, format!("<s:Envelope><u:Response>{values}</u:Response></s:Envelope>"))
            }
            Err(code) => (500, format!("<s:Fault><errorCode>{code}</errorCode></s:Fault>")),
        }
    }

    fn act(&self, action: &str, body: &str) -> Result<String, u16> {
        let (habits, mut table) = (self.habits.borrow(), self.table.borrow_mut());
        let value = |name| xml::element_text(body, name).unwrap();
        if action == "GetExternalIPAddress" {
            return Ok(format!("<NewExternalIPAddress>{}</NewExternalIPAddress>", habits.outer_ip));
        }
        let port: u16 = value("NewExternalPort").parse().unwrap();
        match action {
            "GetSpecificPortMappingEntry" if habits.lists => {
                let (to, description, lease) = table.get(&port).ok_or(714_u16)?;
                let (ip, port) = to.split_once(':').unwrap();
                Ok(format!(
                    "<NewInternalPort>{port}</NewInternalPort><NewInternalClient>{ip}</NewInternalClient>\
                     <NewPortMappingDescription>{description}</NewPortMappingDescription>\
                     <NewLeaseDuration>{lease}</NewLeaseDuration>"
                ))
            }
            "AddPortMapping" => {
                let lease = value("NewLeaseDuration").parse().unwrap();
                let to = format!("{}:{}", value("NewInternalClient"), value("NewInternalPort"));
                // A router that lists its mappings does not protect them here, as some real ones do
                // not.
                let is_taken = |old: &Row| !habits.renews || !habits.lists && old.0 != to;
                let conflict = table.get(&port).is_some_and(is_taken).then_some(habits.conflict);
                let refusal = habits.refuses.or(habits.refuses_leases.filter(|_| lease > 0));
                refusal.or(conflict).map_or(Ok(()), Err)?;
                table.insert(port, (to, value("NewPortMappingDescription").to_owned(), lease));
                Ok(String::new())
            }
            "DeletePortMapping" if habits.deletes => {
                table.remove(&port).map(|_| String::new()).ok_or(714)
            }
            _ => Err(606),
        }
    }
}

#[test]
fn port_is_leased_and_renewed_without_another_search() {
    for kind in
        ["WANIPConnection:1", "WANIPConnection:2", "WANPPPConnection:1", "WANPPPConnection:2"]
    {
        let router =
            Router::with(|it| it.description = description(&service(kind, "/igd/control")));
        let mut client = router.client();
        assert_eq!(router.ask(&mut client), granted(PORT), "{kind}");
        router.table.borrow_mut().get_mut(&PORT).unwrap().2 = 60;
        router.asked.take();
        assert_eq!(router.ask(&mut client), granted(PORT));
        assert_eq!(router.rows(), [(PORT, row(LOCAL, OURS, REQUESTED_LIFETIME_SECONDS))]);
        assert!(!router.asked.take().contains(&"GET".to_owned()));
        assert!(client.permanent_mapping().is_none());
    }
}

#[test]
fn descriptions_are_read_as_routers_write_them() {
    let wanted = |control| service("WANIPConnection:1", control);
    let descriptions = [
        description(&wanted("control")),
        description(&wanted("control").replace("schemas-upnp-org", "dslforum-org")),
        description(
            &service("WANPPPConnection:1", "control").replace("schemas-upnp-org", "dslforum-org"),
        ),
        description(&wanted("http://127.0.0.3:$PORT/igd/control")),
        description(&wanted("http://$OWN/igd/control")),
        description(&wanted("\n <![CDATA[/igd/control]]>\n")),
        description(&(service("Layer3Forwarding:1", "/other") + &wanted("/igd/control"))),
        description(&(service("WANPPPConnection:1", "/idle") + &wanted("/igd/control"))),
        format!("<root><URLBase>http://$OWN</URLBase>{}</root>", wanted("igd/control")),
        format!("<root><URLBase>http://$OTHER/old/</URLBase>{}</root>", wanted("control")),
        format!(
            "\r\n<?xml version=\"1.0\"?><root><name>A & B</name>{}</root>\0",
            wanted("control")
        ),
    ];
    for description in descriptions {
        let router = Router::with(|it| it.description = description.clone());
        assert_eq!(router.first_answer(), granted(PORT), "{description}");
    }
}

#[test]
fn answers_may_come_in_chunks_or_end_with_the_connection() {
    let wraps: [fn(u16, &str) -> String; 2] = [
        |status, body| format!("HTTP/1.0 {status} OK\n\n{body}"),
        |status, body| {
            let (first, rest) = body.split_at(10);
            format!(
                "HTTP/1.1 {status} OK\r\nTransfer-Encoding: chunked\r\n\r\na\r\n{first}\r\n{:x}\r\n{rest}\r\n0\r\n\r\n",
                rest.len()
            )
        },
    ];
    for wrap in wraps {
        assert_eq!(Router::with(|it| it.wrap = wrap).first_answer(), granted(PORT));
    }
}

#[test]
fn permanent_mapping_is_written_once_restored_when_lost_and_released() {
    for code in [725, 402] {
        let router = Router::with(|it| it.refuses_leases = Some(code));
        let mut client = router.client();
        assert_eq!(router.ask(&mut client), granted(PORT));
        router.asked.take();
        assert_eq!(router.ask(&mut client), granted(PORT));
        assert_eq!(router.asked.take(), ["GetExternalIPAddress", "GetSpecificPortMappingEntry"]);
        router.table.take();
        assert_eq!(router.ask(&mut client), granted(PORT));
        assert_eq!(router.rows(), [(PORT, row(LOCAL, OURS, PERMANENT_LEASE))]);

        let mut after_power_cut = router.client();
        assert_eq!(router.ask(&mut after_power_cut), granted(PORT));
        router.run(after_power_cut.permanent_mapping().unwrap().release());
        assert_eq!(router.rows(), []);
    }
}

#[test]
fn port_of_another_machine_is_left_alone_and_the_spare_one_is_kept() {
    for (lists, conflict) in [(true, 718), (false, 718), (false, 501)] {
        let router = Router::with(|it| (it.lists, it.conflict) = (lists, conflict));
        let theirs = [PORT, 20_001].map(|port| (port, row(STRANGER, "hypernode 00000000", 60)));
        router.table.borrow_mut().extend(theirs.clone());
        let mut client = router.client();
        assert_eq!(router.ask(&mut client), granted(20_002));
        assert_eq!(router.rows()[..2], theirs);
        router.table.borrow_mut().remove(&PORT);
        assert_eq!(router.ask(&mut client), granted(20_002), "the members know this one");
    }
}

#[test]
fn mapping_that_the_owner_has_made_is_used_and_never_changed() {
    let router = Router::with(|_| ());
    router.table.borrow_mut().insert(PORT, row(LOCAL, "my board", PERMANENT_LEASE));
    let mut client = router.client();
    assert_eq!(router.ask(&mut client), granted(PORT));
    assert_eq!(router.rows(), [(PORT, row(LOCAL, "my board", PERMANENT_LEASE))]);
    assert!(client.permanent_mapping().is_none());
}

#[test]
fn own_mapping_is_replaced_if_it_cannot_be_renewed_or_leads_to_an_old_address() {
    for (ip, conflict) in [(LOCAL, 718), (LOCAL, 501), (STRANGER, 718)] {
        let router = Router::with(|it| (it.renews, it.conflict) = (false, conflict));
        router.table.borrow_mut().insert(PORT, row(ip, OURS, 60));
        assert_eq!(router.first_answer(), granted(PORT));
        assert_eq!(router.rows(), [(PORT, row(LOCAL, OURS, REQUESTED_LIFETIME_SECONDS))]);
    }
    let router = Router::with(|it| it.deletes = false);
    router.table.borrow_mut().insert(PORT, row(STRANGER, OURS, 60));
    assert_eq!(router.first_answer(), granted(20_001));
}

#[test]
fn refusal_holds_for_a_while_and_a_dead_line_does_not() {
    for code in [606, 718, 725] {
        let router = Router::with(|it| it.refuses = Some(code));
        assert_eq!(router.first_answer(), (Mapping::Refused, REFUSAL_RETRY_SECONDS), "{code}");
    }
    for ip in ["", "0.0.0.0", "127.0.0.1", "224.0.0.1", "2001:db8::1", "example.org"] {
        let router = Router::with(|it| it.outer_ip = ip);
        assert_eq!((router.first_answer(), router.rows()), ((Mapping::Refused, 0), vec![]), "{ip}");
    }
}

#[test]
fn link_with_the_public_address_is_preferred_as_soon_as_it_is_up() {
    let links = service("WANIPConnection:1", "/television")
        + &service("WANPPPConnection:1", "/igd/control");
    let router = Router::with(|it| (it.description, it.outer_ip) = (description(&links), ""));
    let mut client = router.client();
    assert_eq!(router.ask(&mut client).0, Mapping::Granted("10.0.0.9:6969".parse().unwrap()));
    router.habits.borrow_mut().outer_ip = "9.9.9.9";
    assert_eq!(router.ask(&mut client), granted(PORT));
    router.habits.borrow_mut().refuses = Some(606);
    assert_eq!(router.first_answer().0, Mapping::Refused);
}

#[test]
fn check_notices_a_new_address_or_a_lost_mapping_and_writes_nothing() {
    let router = Router::with(|_| ());
    let mut client = router.client();
    router.ask(&mut client);
    router.asked.take();
    let is_intact = || router.run(client.is_mapping_intact(LOCAL, GATEWAY));
    for (ip, expected) in [("9.9.9.8", false), ("9.9.9.9", true)] {
        router.habits.borrow_mut().outer_ip = ip;
        assert_eq!(is_intact(), expected);
    }
    router.table.take();
    assert!(!is_intact());
    assert!(router.asked.take().iter().all(|action| action.starts_with("Get")));
}

#[test]
fn router_that_answers_with_its_other_address_is_asked_at_the_gateway() {
    for from in [GATEWAY, STRANGER] {
        let router = Router::with(|it| {
            it.answers_search_from = from;
            it.search_answer = "HTTP/1.1 200 OK\r\nST: urn:schemas-upnp-org:device:InternetGatewayDevice:1\r\n\
                                LOCATION: http://127.0.0.3:$PORT/igd/root.xml\r\n\r\n";
        });
        assert_eq!(router.first_answer(), granted(PORT));
    }
}

#[test]
fn only_the_gateway_is_asked() {
    let router = Router::with(|it| {
        it.search_answer = "HTTP/1.1 200 OK\r\nST: urn:schemas-upnp-org:device:InternetGatewayDevice:1\r\n\
                            LOCATION: http://$OTHER/igd/root.xml\r\n\r\n";
    });
    assert_eq!((router.first_answer(), router.asked.take()), (NO_ANSWER, vec![]));

    let elsewhere = service("WANIPConnection:1", "http://$OTHER/igd/control");
    let router = Router::with(|it| it.description = description(&elsewhere));
    assert_eq!((router.first_answer(), router.asked.take()), (NO_ANSWER, vec!["GET".to_owned()]));
}

#[test]
fn url_always_leads_to_the_gateway_and_has_a_plain_path() {
    let base = GatewayUrl::parse("HTTP://127.0.0.1", GATEWAY).unwrap();
    assert_eq!(base.join("a?b"), GatewayUrl::parse("http://127.0.0.1:80/a?b", GATEWAY));
    for text in ["http://127.0.0.3/", "http://router.example.org/", "http://127.0.0.1@127.0.0.3/"] {
        assert_eq!(base.join(text).as_ref(), Some(&base), "{text}");
    }
    for text in [
        "https://127.0.0.1/",
        "http://127.0.0.1:80@127.0.0.3/",
        "http://[::ffff:127.0.0.1]:80/",
        "/a b",
        "/a\r\nHost: other",
        &"a".repeat(256),
    ] {
        assert_eq!(base.join(text), None, "{text}");
    }
}

#[test]
fn broken_or_overlong_answers_are_no_answers() {
    let wraps: [fn(u16, &str) -> String; 7] = [
        |_, _| String::new(),
        |_, body| body.to_owned(),
        |_, body| with_length(302, body),
        |status, body| with_length(status, &(body.to_owned() + &" ".repeat(ANSWER_BYTES_MAX))),
        |status, body| with_length(status, &("<a>".repeat(20_000) + &body[..10])),
        |_, body| format!("HTTP/1.1 200 OK\r\nContent-Length: 99999999999999999999\r\n\r\n{body}"),
        |_, body| {
            format!(
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\r\n\r\nffffffffffffffff\r\n{body}"
            )
        },
    ];
    for (index, wrap) in wraps.into_iter().enumerate() {
        assert_eq!(Router::with(|it| it.wrap = wrap).first_answer(), NO_ANSWER, "answer {index}");
    }
}

#[test]
fn router_that_never_finishes_its_answers_is_given_up() {
    // Many services, each of which would use up the time of a request.
    let router = Router::with(|it| {
        it.description = description(&service("WANIPConnection:1", "/igd/control").repeat(9));
        it.wrap = |status, body| with_length(status, body).replace("</s:Envelope>", "");
    });
    let mut client = router.client();
    let limit = ATTEMPT_TIMEOUT + Duration::from_millis(1_500);
    let answer = router
        .run(with_timeout(limit, async { Some(client.request_mapping(LOCAL, GATEWAY).await) }));
    assert_eq!(answer, Some(NO_ANSWER));
}
