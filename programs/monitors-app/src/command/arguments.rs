//! The subcommands of `monitor`, and the requests that their options stand for.

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::file;
use hypernode_monitors::notation::{parse_job_period, parse_seconds};
use hypernode_monitors::request::{MonitorAction, MonitorKind, MonitorRequest};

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
    Export(ExportMonitors),
    Import(ImportMonitors),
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
            #[argh(option, arg_name = "period", from_str_fn(parse_job_period))]
            job: Option<u32>,

            /// in place of a target: wait for a job that runs at these times, such as '30 2 * * *'
            #[argh(option, arg_name = "line")]
            cron: Option<String>,

            /// how late the job may be (default a tenth of its period, from 1m to 1h; 2h for a
            /// job that is added with a period of 1d or more)
            #[argh(option, from_str_fn(parse_seconds))]
            grace: Option<u32>,

            /// alarm only when it has been down this long (default 10s, and 0s for a job)
            #[argh(option, arg_name = "time")]
            down_after: Option<String>,

            /// give the all-clear only when it has been up this long (default 0s)
            #[argh(option, arg_name = "time")]
            up_after: Option<String>,

            /// a repeating time without alarms, such as 'Sun 03:00-04:00' or '0 3 1 * * for 2h'
            #[argh(option, arg_name = "window")]
            maintenance: Option<String>,

            /// the time zone of --cron and --maintenance, such as Europe/Berlin (default yours)
            #[argh(option, arg_name = "zone")]
            time_zone: Option<String>,

            /// a text that the web page must contain
            #[argh(option)]
            keyword: Option<String>,

            /// a text that the web page must not contain
            #[argh(option, arg_name = "text")]
            absent: Option<String>,

            /// a value that the JSON answer must have, such as status=UP or 'disks[0].ok=true'
            #[argh(option, arg_name = "test")]
            json_value: Option<String>,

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
            fn shared_request(&self, action: MonitorAction) -> Result<MonitorRequest, CommandError> {
                if self.job.is_some() && self.every.is_some() {
                    return Err(CommandError::usage("--job and --every exclude each other")
                        .action("give the job's period to --job"));
                }

                Ok(MonitorRequest {
                    action,
                    name: self.name.trim().to_owned(),
                    target: self.target.clone(),
                    kind: self.job.map(|_| MonitorKind::Job),
                    every_seconds: self.job.or(self.every),
                    timeout_seconds: self.timeout,
                    grace_seconds: self.grace.or(suggest_grace(action, self.job)),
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
                    absent: self.absent.clone(),
                    json_value: self.json_value.clone(),
                    down_after: self.down_after.clone(),
                    up_after: self.up_after.clone(),
                    cron: self.cron.clone(),
                    maintenance: self.maintenance.clone(),
                    time_zone: self.time_zone.clone(),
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
    /// removes a setting, as in --keyword '' or --down-after ''.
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

/// Print your monitors as one file, which you can edit and import. Headers and passwords stay on
/// the board.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "export")]
pub(super) struct ExportMonitors {
    /// a new file to write, in place of standard output
    #[argh(positional)]
    pub file: Option<PathBuf>,

    /// include the secrets of jobs, so that they keep their addresses on another board
    #[argh(switch)]
    pub secrets: bool,
}

/// Add and change monitors as a file describes them. A file with a mistake changes nothing.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "import")]
pub(super) struct ImportMonitors {
    /// a file like that of `monitor export` (default standard input)
    #[argh(positional)]
    pub file: Option<PathBuf>,

    /// remove your monitors that the file lacks
    #[argh(switch)]
    pub remove_others: bool,
}

impl AddMonitor {
    pub(super) fn request(&self) -> Result<MonitorRequest, CommandError> {
        if self.target.is_none() && self.job.is_none() && self.cron.is_none() {
            return Err(CommandError::usage("expected a name, and then a target, --job or --cron")
                .action(
                    "such as `hypernode monitor add cloud example.org`, or `hypernode monitor add \
                 backup --job 1d`",
                ));
        }
        self.shared_request(MonitorAction::Add)
    }
}

impl ChangeMonitor {
    pub(super) fn request(&self) -> Result<MonitorRequest, CommandError> {
        let request = MonitorRequest {
            public: choose("public", self.public, self.no_public)?,
            insecure: choose("insecure", self.insecure, self.no_insecure)?,
            new_secret: self.new_secret.then_some(true),
            ..self.shared_request(MonitorAction::Change)?
        };
        if !request.has_settings() {
            return Err(CommandError::usage("expected a new target, or a setting to change")
                .action("see `hypernode monitor change --help`"));
        }
        Ok(request)
    }
}

/// When summer time ends, two nightly runs are 25 hours apart, which uses up the node's default
/// grace time. That default cannot grow, since exported files leave it out. So we ask for an hour
/// more, as the page does. A job with a cron line follows the local time, and needs no more.
fn suggest_grace(action: MonitorAction, period_seconds: Option<u32>) -> Option<u32> {
    if action != MonitorAction::Add {
        return None;
    }
    (period_seconds? >= 86_400).then_some(2 * 3_600)
}

/// The value of a setting that has the switches `--NAME` and `--no-NAME`.
fn choose(name: &str, on: bool, off: bool) -> Result<Option<bool>, CommandError> {
    if on && off {
        return Err(CommandError::usage(format!("--{name} and --no-{name} exclude each other")));
    }
    Ok((on || off).then_some(on))
}

/// The headers that `--header` gives. A file keeps a secret off the command line, where every user
/// of the machine can see it.
fn read_headers(options: &[String]) -> Result<Option<Vec<String>>, CommandError> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_job_that_runs_daily_or_less_often_gets_the_extra_hour() {
        let grace = |words: &str| {
            let command = AddMonitor::from_args(&["add"], &Vec::from_iter(words.split(' ')));
            command.unwrap().request().unwrap().grace_seconds
        };
        assert_eq!(grace("backup --job 1d"), Some(7_200));
        assert_eq!(grace("backup --job 1d --grace 5m"), Some(300));
        assert_eq!(grace("backup --job 1h"), None);
        assert_eq!(suggest_grace(MonitorAction::Change, Some(86_400)), None);
    }
}
