//! `monitor`: sets up the services and jobs that the members watch, and shows how they are.
//!
//! The node checks every request, so that the command and the page accept the same.

use std::path::Path;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::{ALL, GlobalOptions};
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::file;
use hypernode_cli_support::side_command::{Pluggable, Syntax};
use hypernode_cli_support::text::advice::{NO_HTTP_PORT_ADVICE, START_WATCH_COMMAND};
use hypernode_cli_support::text::output::{Output, print_stderr, shell_quote};
use hypernode_monitors::definition::Check;
use hypernode_monitors::document::{
    ImportOutcome, MonitorDocument, MonitorFileDocument, MonitorImportDocument, MonitorsDocument,
};
use hypernode_monitors::request::{
    MonitorAction, MonitorImportRequest, MonitorRequest, port_only_note,
};
use hypernode_node::api_types::TokensDocument;
use hypernode_node::host::clock::{SystemClock, sleep};
use hypernode_services::setup::port_url;

use arguments::{ExportMonitors, ImportMonitors, ListMonitors, MonitorCommand, ShowMonitor};

mod arguments;
mod describe;
mod tables;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How often to ask for the first results. That takes 30 s, which is longer than any probe.
const RESULT_POLLS_MAX: u32 = 150;
/// How often to ask a node that has just started. That takes 15 s, in which a new network for
/// friends begins.
const START_POLLS_MAX: u32 = 75;
/// After so many of those polls the user is told what the command waits for.
const QUIET_POLLS: u32 = 5;
const QUOTA_POLL_INTERVAL: Duration = Duration::from_secs(5);
const BRIEF_LIST_PATH: &str = "/v1/monitors?history=0";
const FILE_PATH: &str = "/v1/monitor-file";
const FILE_BYTES_MAX: u64 = 256 * 1024;
const FILE_NOUN: &str = "the file of monitors";

/// Let the members watch your web sites, ports and jobs, and tell you when one is down. Without a
/// command it lists the monitors.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "monitor")]
pub struct Monitor {
    #[argh(subcommand)]
    command: Option<MonitorCommand>,
}

impl Pluggable for Monitor {
    const SUMMARY: &'static str = "get an alert when a site or a job fails";

    fn syntax(subcommands: &[&str]) -> Syntax {
        Syntax {
            global_options: if subcommands.is_empty() { ALL } else { &[] },
            may_ask_devnet: matches!(subcommands, [] | ["add" | "export" | "list" | "show"]),
            takes_dash: matches!(subcommands, ["export" | "import"]),
            dash_advice: None,
        }
    }

    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let done = match &self.command {
            None => list(global, &api, &ListMonitors::default(), out),
            Some(MonitorCommand::List(options)) => list(global, &api, options, out),
            Some(MonitorCommand::Show(options)) => show(global, &api, options, out),
            Some(MonitorCommand::Add(add)) => send(global, &api, &add.request()?, out),
            Some(MonitorCommand::Change(change)) => send(global, &api, &change.request()?, out),
            Some(MonitorCommand::Pause(pause)) => {
                send(global, &api, &bare_request(MonitorAction::Pause, &pause.name), out)
            }
            Some(MonitorCommand::Resume(resume)) => {
                send(global, &api, &bare_request(MonitorAction::Resume, &resume.name), out)
            }
            Some(MonitorCommand::Remove(remove)) => {
                send(global, &api, &bare_request(MonitorAction::Remove, &remove.name), out)
            }
            Some(MonitorCommand::Export(options)) => export(global, &api, options, out),
            Some(MonitorCommand::Import(options)) => import(global, &api, options, out),
        };
        done.map(|()| Exit::Done)
    }
}

/// A request that has a name and no settings.
fn bare_request(action: MonitorAction, name: &str) -> MonitorRequest {
    MonitorRequest { action, name: name.trim().to_owned(), ..MonitorRequest::default() }
}

fn list(
    global: &GlobalOptions,
    api: &ApiClient,
    list: &ListMonitors,
    out: &mut Output,
) -> Result<(), CommandError> {
    refuse_two_formats(global, list.csv)?;
    let path = format!("/v1/monitors{}", member_query(list.member.as_deref()));
    let text = retry_while_starting(|| api.fetch_text(&path))?;
    if global.json {
        return out.line(text);
    }

    let all: MonitorsDocument = api::parse(&text)?;
    if list.csv {
        return out.verbatim(tables::monitors_csv(&all.monitors));
    }
    if all.monitors.is_empty() {
        print_stderr("there are no monitors: `hypernode monitor add NAME TARGET` adds one");
        return Ok(());
    }

    out.table(&tables::monitors_table(&all.monitors))?;
    let troubled = all.monitors.iter().filter(|monitor| monitor.own && monitor.reason.is_some());
    let sentences: Vec<String> = troubled.map(describe::state_sentence).collect();
    if !sentences.is_empty() {
        out.line(format_args!("\n{}", sentences.join("\n")))?;
    }

    out.flush()?;
    if all.monitors.iter().any(|monitor| monitor.own && !monitor.definition.paused) {
        let expects_prober = true;
        warn_of_missing_setup(&all, expects_prober);
    }
    Ok(())
}

fn show(
    global: &GlobalOptions,
    api: &ApiClient,
    show: &ShowMonitor,
    out: &mut Output,
) -> Result<(), CommandError> {
    refuse_two_formats(global, show.csv)?;
    let path = monitor_path(&show.name) + &member_query(show.member.as_deref());
    let text = retry_while_starting(|| api.fetch_text(&path))?;
    if global.json {
        return out.line(text);
    }

    let monitor: MonitorDocument = api::parse(&text)?;
    if show.csv {
        return out.verbatim(tables::incidents_csv(&monitor.summary));
    }

    out.line(describe::headline(&monitor, SystemClock::start().now().wall))?;
    print_job_call(global, api, &monitor, out)?;
    out.line(format_args!("\n{}", describe::details(&monitor)))?;

    let homes = &monitor.homes;
    let incidents = &monitor.summary.incidents;
    if !homes.is_empty() {
        out.line(format_args!("\n{}", tables::homes_table(homes).render_to_width(out.columns())))?;
    }
    if !incidents.is_empty() {
        out.line(format_args!(
            "\n{}",
            tables::incidents_table(incidents).render_to_width(out.columns())
        ))?;
    }
    Ok(())
}

/// Sends a request, and prints the monitor once its first results are there.
fn send(
    global: &GlobalOptions,
    api: &ApiClient,
    request: &MonitorRequest,
    out: &mut Output,
) -> Result<(), CommandError> {
    // A new target can cost a monitor its headers. To warn of that, we must look before the change.
    let may_drop_headers = request.action == MonitorAction::Change && request.target.is_some();
    let had_headers = may_drop_headers
        && api.fetch_json(&monitor_path(&request.name)).is_ok_and(|monitor| has_headers(&monitor));

    let mut text = retry_while_starting(|| api.post("/v1/monitors", request))?;
    let is_removed = request.action == MonitorAction::Remove;
    if !is_removed {
        text = wait_for_results(api, text)?;
    }

    if global.json {
        return out.line(text);
    }
    let monitor: MonitorDocument = api::parse(&text)?;
    if is_removed {
        return out.line(format_args!("{} is removed.", monitor.summary.name));
    }

    let is_added = request.action == MonitorAction::Add;
    // A new job has not reported yet. What its owner needs is the call that reports it.
    if !is_added || monitor.ping_path.is_none() {
        out.line(describe::headline(&monitor, SystemClock::start().now().wall))?;
    }
    if request.kind.is_some() || request.cron.is_some() || request.new_secret.is_some() {
        print_job_call(global, api, &monitor, out)?;
    }
    out.flush()?;

    if request.target.is_some() || request.headers.is_some() {
        print_target_notes(&monitor);
    }
    if let Some(note) = request.target.as_deref().and_then(port_only_note) {
        print_stderr(note);
    }

    let has_new_times = request.cron.is_some() || request.maintenance.is_some();
    if has_new_times
        && request.time_zone.is_none()
        && let Some(zone) = &monitor.definition.timing.time_zone
    {
        print_stderr(format_args!("its times are in {zone}; --time-zone sets another zone"));
    }

    if had_headers && !has_headers(&monitor) {
        print_stderr("its headers are dropped, since they were for another target");
    }

    if is_added && let Ok(all) = api.fetch_json(BRIEF_LIST_PATH) {
        // A job is added without a wait, so the node may still be starting its prober.
        let expects_prober = !monitor.definition.is_job();
        warn_of_missing_setup(&all, expects_prober);
    }
    Ok(())
}

fn export(
    global: &GlobalOptions,
    api: &ApiClient,
    export: &ExportMonitors,
    out: &mut Output,
) -> Result<(), CommandError> {
    let path = format!("{FILE_PATH}?secrets={}", u8::from(export.secrets));
    let answer = retry_while_starting(|| api.fetch_text(&path))?;
    let MonitorFileDocument { text } = api::parse(&answer)?;
    match &export.file {
        Some(path) => file::create(path, &text, 0o600, FILE_NOUN)?,
        None if global.json => {}
        None => out.text(text)?,
    }
    if global.json { out.line(answer) } else { Ok(()) }
}

fn import(
    global: &GlobalOptions,
    api: &ApiClient,
    import: &ImportMonitors,
    out: &mut Output,
) -> Result<(), CommandError> {
    let text = match &import.file {
        None => file::read_stdin(FILE_BYTES_MAX)?,
        Some(path) => file::read(path, FILE_BYTES_MAX, FILE_NOUN)?,
    };

    let request =
        MonitorImportRequest { text, remove_others: import.remove_others, preview: false };
    let answer = retry_while_starting(|| api.post(FILE_PATH, &request))?;
    let mut done: MonitorImportDocument = api::parse(&answer)?;
    finish_postponed(api, &request, &mut done)?;

    out.report(global.json, "monitor-import", &done, &describe::import_report(&done.monitors))?;
    out.flush()?;
    if let Ok(all) = api.fetch_json(BRIEF_LIST_PATH) {
        let expects_prober = false;
        warn_of_missing_setup(&all, expects_prober);
    }
    Ok(())
}

/// Sends a file again until the member's quota has had room for all of it.
fn finish_postponed(
    api: &ApiClient,
    request: &MonitorImportRequest,
    done: &mut MonitorImportDocument,
) -> Result<(), CommandError> {
    let mut announced = 0;
    loop {
        let all = done.monitors.iter_mut();
        let postponed: Vec<_> =
            all.filter(|monitor| monitor.outcome == ImportOutcome::Postponed).collect();
        if postponed.is_empty() {
            return Ok(());
        }

        if announced != postponed.len() {
            announced = postponed.len();
            print_stderr(format_args!("waiting for this member's quota, with {announced} to go"));
        }
        sleep(QUOTA_POLL_INTERVAL);
        let next: MonitorImportDocument = match api.post(FILE_PATH, request) {
            Err(failure) if failure.has_code("quota") => continue,
            answer => api::parse(&answer?)?,
        };

        for old in postponed {
            match next.monitors.iter().find(|new| new.name == old.name) {
                Some(new) => old.clone_from(new),
                None => old.outcome = ImportOutcome::Removed,
            }
        }
    }
}

/// Prints the command with which a job reports, if the node has shown its secret.
fn print_job_call(
    global: &GlobalOptions,
    api: &ApiClient,
    monitor: &MonitorDocument,
    out: &mut Output,
) -> Result<(), CommandError> {
    let Some(path) = &monitor.ping_path else {
        if monitor.own && monitor.definition.is_job() {
            print_stderr(
                "the job's address still works, but this board has lost it or your token may not \
                 see it; `monitor change` with --new-secret makes a new one",
            );
        }
        return Ok(());
    };
    let (address, note) = curl_address(global, api)?;
    out.line(format_args!("Let the job call: curl -fsS {address}{}", shell_quote(path)))?;
    out.flush()?;
    if let Some(note) = note {
        print_stderr(format_args!("{note}; for others, {NO_HTTP_PORT_ADVICE}"));
    }
    Ok(())
}

/// How curl reaches the node, up to the path, and a note if other machines cannot.
fn curl_address(
    global: &GlobalOptions,
    api: &ApiClient,
) -> Result<(String, Option<&'static str>), CommandError> {
    let url = global.api.as_deref().and_then(Path::to_str).filter(|api| api.contains("://"));
    if let Some(url) = url {
        return Ok((format!("http://{}", api::parse_remote("--api", url, None)?.host), None));
    }
    if let Some(at) = api.fetch_json::<TokensDocument>("/v1/tokens")?.http {
        let url = port_url(at);
        let is_local = at.ip.is_loopback() || url.starts_with("http://127.");
        return Ok((url, is_local.then_some("only jobs on this machine can call that")));
    }
    let socket = match &global.api {
        Some(socket) => socket.clone(),
        None => Layers::read(global.config())?.api_socket()?,
    };
    // The job runs in another directory.
    let socket = shell_quote(std::path::absolute(&socket).unwrap_or(socket));
    let note = "this node has no HTTP port, so only jobs that may use its socket can report";
    Ok((format!("--unix-socket {socket} http://node"), Some(note)))
}

fn refuse_two_formats(global: &GlobalOptions, csv: bool) -> Result<(), CommandError> {
    if csv && global.json {
        return Err(CommandError::usage("--csv and --json exclude each other"));
    }
    Ok(())
}

/// What `status` says about this member's monitors, and whether all is well. `None` if there are
/// none, or if the node cannot list them.
pub fn summarise_own(api: &ApiClient) -> Option<(String, bool)> {
    describe::count_own(&api.fetch_json(BRIEF_LIST_PATH).ok()?)
}

/// Takes the JSON of a monitor, and returns it anew once the first results are in.
fn wait_for_results(api: &ApiClient, mut text: String) -> Result<String, CommandError> {
    for _ in 0..RESULT_POLLS_MAX {
        let monitor: MonitorDocument = api::parse(&text)?;
        if !monitor.is_checking {
            break;
        }
        sleep(POLL_INTERVAL);
        // The request has succeeded, even if its results cannot be fetched.
        let Ok(newer) = api.fetch_text(&monitor_path(&monitor.summary.name)) else { break };
        text = newer;
    }
    Ok(text)
}

fn retry_while_starting(
    ask: impl Fn() -> Result<String, CommandError>,
) -> Result<String, CommandError> {
    for polls in 0..START_POLLS_MAX {
        match ask() {
            Err(failure) if failure.has_code("unavailable") || failure.has_code("not_ready") => {
                if polls == QUIET_POLLS {
                    print_stderr(format_args!("waiting: {}", failure.message()));
                }
                sleep(POLL_INTERVAL);
            }
            answer => return answer,
        }
    }
    ask()
}

fn has_headers(monitor: &MonitorDocument) -> bool {
    monitor.definition.check.has_headers()
}

fn print_target_notes(monitor: &MonitorDocument) {
    if monitor.definition.home {
        print_stderr("only this board probes it, because the target is in your home");
    } else if monitor.definition.is_owner_only() {
        print_stderr("only this board probes it, because its headers and password stay here");
    }
    if matches!(&monitor.definition.check, Check::Http { url, .. } if url.contains('?')) {
        print_stderr(
            "every member can read the target, also after its ?; if a secret is in it, revoke \
             that, and give the new one with --header",
        );
    }
}

fn warn_of_missing_setup(all: &MonitorsDocument, expects_prober: bool) {
    if expects_prober && !all.is_probing {
        print_stderr(format_args!("nothing probes on this board: run {START_WATCH_COMMAND}"));
    }
    if !all.has_contact {
        print_stderr(
            "no contact is set, so no alert reaches you: set one on the page, or with \
             `hypernode watch --contact -`",
        );
    }
}

fn monitor_path(name: &str) -> String {
    format!("/v1/monitors/{}", percent_encode(name))
}

fn member_query(member: Option<&str>) -> String {
    member.map(|member| format!("?member={}", percent_encode(member))).unwrap_or_default()
}

fn percent_encode(text: &str) -> String {
    // Only in a query does + stand for a blank.
    form_urlencoded::byte_serialize(text.trim().as_bytes()).collect::<String>().replace('+', "%20")
}
