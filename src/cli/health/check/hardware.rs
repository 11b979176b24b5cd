//! Describes a machine for the report of `check`: what has booted, its network, clock and disks.
//!
//! Only named files are read, and none with a serial number or an address. Even the name of a network
//! interface can hold its hardware address.

use std::fs;
use std::path::{Path, PathBuf};

use hypernode_cli_support::check::MIB;

const SECTOR_BYTES: u64 = 512;

/// The files of a running system, below `root`.
pub(super) struct Hardware<'a> {
    pub root: &'a Path,
}

impl Hardware<'_> {
    pub(super) fn boot(&self) -> Vec<String> {
        let tree = self.root.join("sys/firmware/devicetree/base");
        let model = read(&tree.join("model")).unwrap_or("no board: it has no device tree".into());
        let loader = read(&tree.join("chosen/u-boot,version"))
            .or_else(|| read(&tree.join("chosen/bootloader/version")));
        let kernel = read(&self.root.join("proc/sys/kernel/osrelease"));
        let system = self.value_in("etc/os-release", "PRETTY_NAME=");
        let memory = self.value_in("proc/meminfo", "MemTotal:");

        let parts =
            [("boot loader", loader), ("Linux", kernel), ("system", system), ("memory", memory)];
        let mut lines = vec![model];
        for (name, value) in parts {
            if let Some(value) = value {
                lines.push(format!("{name} {value}"));
            }
        }
        lines
    }

    pub(super) fn interfaces(&self) -> Vec<String> {
        self.devices("sys/class/net").map(|dir| describe_interface(&dir)).collect()
    }

    pub(super) fn clock_chip(&self) -> String {
        match read(&self.root.join("sys/class/rtc/rtc0/name")) {
            Some(name) => format!("clock chip {name}"),
            None => "no clock chip".to_owned(),
        }
    }

    pub(super) fn disks(&self) -> Vec<String> {
        self.devices("sys/block").map(|dir| describe_disk(&dir)).collect()
    }

    /// The entries of a directory of sysfs that are not virtual, in the order of their names.
    fn devices(&self, class: &str) -> impl Iterator<Item = PathBuf> {
        let entries = fs::read_dir(self.root.join(class)).into_iter().flatten().flatten();
        let mut paths = Vec::from_iter(entries.map(|entry| entry.path()));
        paths.sort_unstable();
        paths.into_iter().filter(|path| path.join("device").exists())
    }

    fn value_in(&self, file: &str, key: &str) -> Option<String> {
        let text = fs::read_to_string(self.root.join(file)).ok()?;
        let value = text.lines().find_map(|line| line.strip_prefix(key))?;
        Some(value.trim().trim_matches('"').to_owned())
    }
}

fn describe_interface(dir: &Path) -> String {
    let kind = if dir.join("wireless").exists() { "wifi" } else { "cable" };
    let state = read(&dir.join("operstate")).unwrap_or_default();
    let mut line = format!("{kind}, driver {}, {state}", driver_of(dir));
    if let Some(speed) = read(&dir.join("speed")).and_then(|text| text.parse::<u32>().ok()) {
        line += &format!(", {speed} Mbit/s");
    }
    line
}

fn describe_disk(dir: &Path) -> String {
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    let product = read(&dir.join("device/name")).or_else(|| read(&dir.join("device/model")));
    let product = product.unwrap_or("no product name".into());
    let sectors: u64 = read(&dir.join("size")).and_then(|text| text.parse().ok()).unwrap_or(0);
    format!("{name}: {product}, {} MiB", sectors.saturating_mul(SECTOR_BYTES) / MIB)
}

/// Reads a file without its control characters, since a device tree ends its texts with a zero
/// byte. An empty file gives `None`.
fn read(path: &Path) -> Option<String> {
    let text = fs::read_to_string(path).ok()?.replace(char::is_control, "");
    let text = text.trim();
    if text.is_empty() { None } else { Some(text.to_owned()) }
}

fn driver_of(dir: &Path) -> String {
    let target = fs::read_link(dir.join("device/driver")).unwrap_or("unknown".into());
    target.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn board_is_described_without_its_numbers_and_addresses() {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("sys/firmware/devicetree/base/model", "Raspberry Pi 4 Model B\0"),
            ("sys/firmware/devicetree/base/serial-number", "10000000abcdef\0"),
            ("proc/meminfo", "MemTotal:     1900000 kB\n"),
            ("sys/class/net/lo/operstate", "unknown\n"),
            ("sys/class/net/enxdca632abcdef/device/uevent", ""),
            ("sys/class/net/enxdca632abcdef/operstate", "up\n"),
            ("sys/class/net/enxdca632abcdef/speed", "1000\n"),
            ("sys/block/zram0/size", "1000\n"),
            ("sys/block/mmcblk0/size", "62333952\n"),
            ("sys/block/mmcblk0/device/name", "SC32G\n"),
        ] {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        let board = Hardware { root: root.path() };

        assert_eq!(board.boot(), ["Raspberry Pi 4 Model B", "memory 1900000 kB"]);
        assert_eq!(board.interfaces(), ["cable, driver unknown, up, 1000 Mbit/s"]);
        assert_eq!(board.clock_chip(), "no clock chip");
        assert_eq!(board.disks(), ["mmcblk0: SC32G, 30436 MiB"]);
    }
}
