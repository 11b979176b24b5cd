//! Writes the file of monitors. It leaves out all settings that have their default.

use toml::Value;

use super::import::OwnMonitor;
use crate::definition::{Check, Definition, RecordType, Timing, bracket_ipv6};
use crate::notation::{format_seconds, format_statuses};
use crate::request::{
    DEFAULT_CERTIFICATE_DAYS, DEFAULT_EVERY_SECONDS, DEFAULT_STATUSES, DEFAULT_TIMEOUT_SECONDS,
    default_grace,
};
use crate::target::is_at_home;

const HEAD: &str = "\
# Monitors for `hypernode monitor import`. The keys are the options of `hypernode monitor add`,
# such as every = \"5m\", keyword = \"Welcome\" or down_after = \"10m\".
";

/// The text of a file that is being written.
struct FileText(String);

/// The file for these monitors. It never holds headers, and the secrets of jobs only on request.
pub fn export_monitors(monitors: &[OwnMonitor], with_secrets: bool) -> String {
    let mut file = FileText(HEAD.to_owned());
    for (definition, secrets) in monitors {
        file.0 += "\n[[monitor]]\n";
        file.text("name", Some(definition.name.clone()));
        file.schedule(definition);
        file.check(&definition.check);
        file.timing(&definition.timing);
        if with_secrets {
            file.text("secret", secrets.ping.clone());
        }
        let is_obvious = definition.check.host().is_some_and(|host| is_at_home(&host));
        file.flag("home", definition.home && !is_obvious);
        file.flag("public", definition.public);
        file.flag("paused", definition.paused);
    }
    file.0
}

impl FileText {
    fn schedule(&mut self, definition: &Definition) {
        let every = definition.every_seconds;
        let timeout = definition.timeout_seconds;
        if definition.is_job() {
            self.text("job", definition.timing.cron.is_none().then(|| format_seconds(every)));
            self.text("cron", definition.timing.cron.clone());
            self.seconds("grace", timeout, default_grace(every));
        } else {
            self.text("target", Some(definition.check.to_string()));
            self.seconds("every", every, DEFAULT_EVERY_SECONDS);
            self.seconds("timeout", timeout, DEFAULT_TIMEOUT_SECONDS);
        }
    }

    fn check(&mut self, check: &Check) {
        match check {
            Check::Http {
                url: _,
                keyword,
                absent,
                json,
                statuses,
                insecure,
                certificate_days,
                has_headers,
            } => {
                self.text("keyword", keyword.clone());
                self.text("absent", absent.clone());
                self.text("json_value", json.as_ref().map(ToString::to_string));
                if *statuses != [DEFAULT_STATUSES] {
                    self.text("status", Some(format_statuses(statuses)));
                }
                self.flag("insecure", *insecure);
                if *certificate_days != DEFAULT_CERTIFICATE_DAYS {
                    self.0 += &format!("certificate_days = {certificate_days}\n");
                }
                if *has_headers {
                    self.0 +=
                        "header = true # they stay on the board; [\"Name: value\"] replaces them\n";
                }
            }
            Check::Dns { name: _, record, server, expect } => {
                if *record != RecordType::A {
                    self.text("type", Some(format!("{record:?}").to_uppercase()));
                }
                if let Some((host, port)) = server {
                    self.text("server", Some(format!("{}:{port}", bracket_ipv6(host))));
                }
                self.text("expect", expect.clone());
            }
            Check::Tcp { .. } | Check::Ping { .. } | Check::Job { .. } => {}
        }
    }

    fn timing(&mut self, timing: &Timing) {
        self.text("down_after", timing.down_after_seconds.map(format_seconds));
        self.text("up_after", timing.up_after_seconds.map(format_seconds));
        self.text("maintenance", timing.maintenance.as_ref().map(ToString::to_string));
        self.text("time_zone", timing.time_zone.clone());
    }

    fn text(&mut self, key: &str, value: Option<String>) {
        if let Some(value) = value {
            self.0 += &format!("{key} = {}\n", Value::String(value));
        }
    }

    fn seconds(&mut self, key: &str, seconds: u32, default: u32) {
        if seconds != default {
            self.text(key, Some(format_seconds(seconds)));
        }
    }

    fn flag(&mut self, key: &str, is_set: bool) {
        if is_set {
            self.0 += &format!("{key} = true\n");
        }
    }
}
