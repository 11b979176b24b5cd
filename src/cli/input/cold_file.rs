//! Creates and reads the file of a cold key.

use std::path::Path;

use hypernode_core::types::cold_key::ORDERS_MAX;
use hypernode_core::types::hex;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::Network;
use serde::Deserialize;

use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::{file, secret, toml_text};
use crate::shell::disk::cold_key_file;

const FILE_KIND: &str = "cold key file";
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// The contents of a cold key file.
pub(crate) struct ColdKeyFile {
    pub key: SecretKey,
    /// The addresses that members had when the file was created.
    pub peers: Vec<HostPort>,
    pub network: Network,
}

#[derive(Deserialize)]
struct RawColdKeyFile {
    secret: String,
    /// Shows whether `secret` is damaged.
    public_key: String,
    peers: Vec<HostPort>,
    network: String,
}

impl ColdKeyFile {
    /// Generates a cold key and writes it to a new file.
    pub(crate) fn create(
        path: &Path,
        network: &Network,
        known: &[HostPort],
    ) -> Result<ColdKeyFile, Failure> {
        let text = cold_key_file::text(secret::random()?, network, known);
        file::create(path, &text, 0o600, FILE_KIND)?;
        ColdKeyFile::read(path)
    }

    /// Reads a cold key file. Permissions are not checked, since a USB stick has none. Errors never
    /// quote the contents.
    pub(crate) fn read(path: &Path) -> Result<ColdKeyFile, Failure> {
        let wrong = |why: &str| {
            let message = format!("{} is no {FILE_KIND}: {why}", path.display());
            Failure::new(Exit::Configuration, "key_format", message)
                .action("give the whole file that `hypernode key cold` has made")
        };
        let text = toml_text::repair_pasted_text(&file::read_any_encoding(
            path,
            FILE_BYTES_MAX,
            FILE_KIND,
        )?);
        let RawColdKeyFile { secret, public_key, peers, network } =
            toml::from_str(&text).map_err(|_| wrong("a line is missing or damaged"))?;
        let key = hex::decode_array(secret.trim()).ok().map(SecretKey::from_seed);
        let key = key.filter(|it| public_key.trim().parse().ok() == Some(it.public()));
        let key = key.ok_or_else(|| wrong("`secret` or `public_key` is damaged"))?;
        let network = Network::parse(&network).map_err(|_| wrong("`network` is damaged"))?;
        Ok(ColdKeyFile { key, peers, network })
    }
}

/// The error for a member whose cold keys have signed the maximum number of orders.
pub(crate) fn cold_order_limit_failure() -> Failure {
    let message =
        format!("the cold keys of this member have signed {ORDERS_MAX} orders, which is the limit");
    Failure::new(Exit::Failed, "too_many", message)
}
