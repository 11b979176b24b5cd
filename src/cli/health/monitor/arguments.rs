//! The subcommands of `monitor`, and the requests that their options stand for.

use std::path::Path;

use argh::{ArgsInfo, FromArgs};
use hypernode_monitors::request::{MonitorAction, MonitorKind, MonitorRequest};

use crate::base::failure::Failure;
use crate::base::input::file;
use crate::base::text::duration;

const HEADER_FILE_BYTES_MAX: u64 = 8 * 1024;

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub(super) enum MonitorCommand {
    Add(AddMonitor),
    List(ListMonitors),
    Show(ShowMonitor),
    Change(ChangeMonitor),
    Pause(PauseMonitor),
    Resume(ResumeMonitor),
    Remove(RemoveMonitor),
}

/// Declares a subcommand with the options that `add` and `change` share, and then its own. argh
/// cannot include one struct's options in another.
macro_rules! with_settings {
    ($(#[$($attribute:tt)*])* struct $command:ident { $($own:tt)* }) => {
        #[derive(FromArgs, ArgsInfo, Debug)]
        $(#[$($attribute)*])*
        pub(super) struct $command {
            /// the monitor's name, such as cloud
            #[argh(positional)]
            name: String,

            /// what to probe: example.org or a URL, HOST:PORT, ping://HOST or dns://NAME
            #[argh(positional)]
            target: Option<String>,

            /// the time between two probes, from 30s to 1d (default 1m)
            #[argh(option, from_str_fn(parse_seconds))]
            every: Option<u32>,

            /// how long a probe may take, up to 25s (default 10s)
            #[argh(option, from_str_fn(parse_seconds))]
            timeout: Option<u32>,

            /// in place of a target: wait for a job that reports this often, such as 1d
            #[argh(option, arg_name = "period", from_str_fn(parse_seconds))]
            job: Option<u32>,

            /// how late the job may be (default a tenth of its period, from 1m to 1h)
            #[argh(option, from_str_fn(parse_seconds))]
            grace: Option<u32>,

            /// a text that the web page must contain
            #[argh(option)]
            keyword: Option<String>,

            /// the HTTP statuses that count as up, such as 200-299,401 (default 200-299)
            #[argh(option)]
            status: Option<String>,

            /// a secret request header as 'Name: value', or @FILE with one on each line; then only
            /// this board probes
            #[argh(option)]
            header: Vec<String>,

            /// accept any certificate
            #[argh(switch)]
            insecure: bool,

            /// warn this many days before the certificate ends; 0 for never (default 14)
            #[argh(option, arg_name = "days")]
            certificate_days: Option<u16>,

            /// the type of DNS record: A (default), AAAA, CNAME, MX, NS or TXT
            #[argh(option, long = "type", arg_name = "type")]
            record: Option<String>,

            /// the name server to ask (default each home's own)
            #[argh(option)]
            server: Option<String>,

            /// a value that one of the DNS answers must have
            #[argh(option)]
            expect: Option<String>,

            /// probe only from this board (default for private names and addresses)
            #[argh(switch)]
            home: bool,

            /// probe from other homes too, even if the name has a private address here
            #[argh(switch)]
            no_home: bool,

            /// show its name and state on the status page, which needs no login
            #[argh(switch)]
            public: bool,

            $($own)*
        }

        impl $command {
            fn shared_request(&self, action: MonitorAction) -> Result<MonitorRequest, Failure> {
                if self.job.is_some() && self.every.is_some() {
                    return Err(Failure::usage("--job and --every exclude each other")
                        .action("give the job's period to --job"));
                }
                Ok(MonitorRequest {
                    action,
                    name: self.name.trim().to_owned(),
                    target: self.target.clone(),
                    kind: self.job.map(|_| MonitorKind::Job),
                    every_seconds: self.job.or(self.every),
                    timeout_seconds: self.timeout,
                    grace_seconds: self.grace,
                    keyword: self.keyword.clone(),
                    status: self.status.clone(),
                    insecure: self.insecure.then_some(true),
                    certificate_days: self.certificate_days,
                    headers: read_headers(&self.header)?,
                    record: self.record.clone(),
                    server: self.server.clone(),
                    expect: self.expect.clone(),
                    home: choose("home", self.home, self.no_home)?,
                    public: self.public.then_some(true),
                    new_secret: None,
                })
            }
        }
    };
}

with_settings! {
    /// Add a monitor, and show its first results. Every member can read its name and target.
    #[argh(subcommand, name = "add")]
    struct AddMonitor {}
}

with_settings! {
    /// Change a monitor's target or settings. What you leave out stays as it is. An empty text
    /// removes a keyword, the headers, a server or an expected value.
    #[argh(subcommand, name = "change")]
    struct ChangeMonitor {
        /// take it off the status page
        #[argh(switch)]
        no_public: bool,

        /// check the certificate again
        #[argh(switch)]
        no_insecure: bool,

        /// give the job a new address to call; the old one stops working
        #[argh(switch)]
        new_secret: bool,
    }
}

/// List the monitors of all members, your own first.
#[derive(FromArgs, ArgsInfo, Debug, Default)]
#[argh(subcommand, name = "list")]
pub(super) struct ListMonitors {
    /// only those of this member
    #[argh(option)]
    pub member: Option<String>,

    /// print CSV, for a spreadsheet
    #[argh(switch)]
    pub csv: bool,
}

/// Show a monitor: its settings, what each home sees, and its incidents.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "show")]
pub(super) struct ShowMonitor {
    /// the monitor's name
    #[argh(positional)]
    pub name: String,

    /// whose monitor, if several members have one of this name
    #[argh(option)]
    pub member: Option<String>,

    /// print its incidents as CSV, for a spreadsheet
    #[argh(switch)]
    pub csv: bool,
}

/// Stop a monitor's probes and alerts until you resume it.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "pause")]
pub(super) struct PauseMonitor {
    /// the monitor's name
    #[argh(positional)]
    pub name: String,
}

/// Start a paused monitor again.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "resume")]
pub(super) struct ResumeMonitor {
    /// the monitor's name
    #[argh(positional)]
    pub name: String,
}

/// Remove a monitor. Its records stay in the log.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "remove")]
pub(super) struct RemoveMonitor {
    /// the monitor's name
    #[argh(positional)]
    pub name: String,
}

impl AddMonitor {
    pub(super) fn request(&self) -> Result<MonitorRequest, Failure> {
        if self.target.is_none() && self.job.is_none() {
            return Err(Failure::usage("expected a name, and then a target or --job").action(
                "such as `hypernode monitor add cloud example.org`, or `hypernode monitor add \
                 backup --job 1d`",
            ));
        }
        self.shared_request(MonitorAction::Add)
    }
}

impl ChangeMonitor {
    pub(super) fn request(&self) -> Result<MonitorRequest, Failure> {
        let request = MonitorRequest {
            public: choose("public", self.public, self.no_public)?,
            insecure: choose("insecure", self.insecure, self.no_insecure)?,
            new_secret: self.new_secret.then_some(true),
            ..self.shared_request(MonitorAction::Change)?
        };
        if !request.has_settings() {
            return Err(Failure::usage("expected a new target, or a setting to change")
                .action("see `hypernode monitor change --help`"));
        }
        Ok(request)
    }
}

/// The value of a setting that has the switches `--NAME` and `--no-NAME`.
fn choose(name: &str, on: bool, off: bool) -> Result<Option<bool>, Failure> {
    if on && off {
        return Err(Failure::usage(format!("--{name} and --no-{name} exclude each other")));
    }
    Ok((on || off).then_some(on))
}

/// The headers that `--header` gives. A file keeps a secret off the command line, where every user
/// of the machine can see it.
fn read_headers(options: &[String]) -> Result<Option<Vec<String>>, Failure> {
    let mut headers = Vec::new();
    for option in options {
        let text = match option.strip_prefix('@') {
            Some("-") => file::read_stdin(HEADER_FILE_BYTES_MAX)?,
            Some(path) => file::read(Path::new(path), HEADER_FILE_BYTES_MAX, "the header file")?,
            None => option.clone(),
        };
        headers.extend(text.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned));
    }
    Ok((!options.is_empty()).then_some(headers))
}

fn parse_seconds(text: &str) -> Result<u32, String> {
    let time = duration::parse(text)?;
    if time.subsec_nanos() > 0 {
        return Err("expected whole seconds".to_owned());
    }
    u32::try_from(time.as_secs()).map_err(|_| format!("{text} is too long"))
}
