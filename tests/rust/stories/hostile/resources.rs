//! What a process holds, as `/proc` says: anonymous memory, descriptors, sockets.

use std::fmt;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// How often the monitor takes a sample.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(5);

/// What a process holds at a moment.
#[derive(Debug, Clone, Copy, Default)]
pub struct ResourceUsage {
    pub anonymous_kib: u64,
    pub descriptors: usize,
    pub sockets: usize,
}

/// Samples a process to find its peak usage.
pub struct ResourceMonitor {
    ended: Arc<AtomicBool>,
    peak: JoinHandle<ResourceUsage>,
}

impl ResourceUsage {
    /// Reads the current usage of a running process.
    pub fn of(process: u32) -> ResourceUsage {
        let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
        let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse().ok());
        let descriptors = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten();
        // A descriptor may be closed before its link is read.
        let targets = descriptors.flatten().filter_map(|entry| fs::read_link(entry.path()).ok());
        let targets: Vec<PathBuf> = targets.collect();
        let is_socket = |target: &&PathBuf| target.to_string_lossy().starts_with("socket:");
        ResourceUsage {
            anonymous_kib: kib.unwrap_or(0),
            descriptors: targets.len(),
            sockets: targets.iter().filter(is_socket).count(),
        }
    }

    fn most(self, other: ResourceUsage) -> ResourceUsage {
        ResourceUsage {
            anonymous_kib: self.anonymous_kib.max(other.anonymous_kib),
            descriptors: self.descriptors.max(other.descriptors),
            sockets: self.sockets.max(other.sockets),
        }
    }
}

impl ResourceMonitor {
    pub fn start(process: u32) -> ResourceMonitor {
        let ended = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&ended);
        let peak = thread::spawn(move || {
            let mut peak = ResourceUsage::default();
            while !seen.load(Ordering::Relaxed) {
                peak = peak.most(ResourceUsage::of(process));
                thread::sleep(SAMPLE_INTERVAL);
            }
            peak
        });
        ResourceMonitor { ended, peak }
    }

    /// Stops sampling, and returns the peak usage.
    pub fn stop(self) -> ResourceUsage {
        self.ended.store(true, Ordering::Relaxed);
        self.peak.join().unwrap()
    }
}

impl fmt::Display for ResourceUsage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} KiB, {} descriptors", self.anonymous_kib, self.descriptors)
    }
}
