//! Makes a new node: key, directories, network file and configuration.
//!
//! A [`NewNode`] is prepared first. One further call gives it a network, and completes it:
//! `init` or `found` here, or one of the ways in `join`. [`NodeOutcome`] describes the result.
//!
//! The configuration is written last. So a node whose configuration exists is complete, and an
//! interrupted command can be run again. Nothing that existed before is deleted.
//!
//! May import: no other service.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::{config, file, secret, sign_state};
use hypernode_cli_support::text::output::print_stderr;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::{Endpoint, Family};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Network;
use hypernode_node::disk::settings::SettingsFile;
use hypernode_node::disk::{directory, draft};
use hypernode_node::http::api::SOCKET_PATH_MAX;
use hypernode_node::settings;
use hypernode_node::settings::contact::why_not_public;
use hypernode_node::settings::mailbox::MailboxChoice;
use hypernode_node::settings::value::parse_http_port;

use outcome::NodeOutcome;

pub mod cold_key;
mod invitation;
mod join;
pub mod outcome;
pub mod systemd;

/// The name of the data directory in a node's own directory.
pub const DATA_DIR_NAME: &str = "data";
/// A file beside the sign state, which holds the public key. It exists from the moment that a key
/// is made until the node is complete. Without it, a repeated command would assume that the key may
/// have signed, and the node would first listen for up to half an hour.
const UNUSED_KEY_MARKER_FILE: &str = "unused-key";

/// What the owner has chosen for a node, whatever its network is.
#[derive(Default)]
pub struct NodeOptions {
    /// The one directory for all files. Without it they are where an installed node has them.
    pub dir: Option<PathBuf>,
    pub listen: Option<Endpoint>,
    /// Where others reach the node.
    pub public: Option<Endpoint>,
    pub page: PagePort,
    pub contact: Option<Contact>,
    /// The PoW ledger that the node is to read.
    pub ledger: Option<PathBuf>,
}

/// A node that has its key and directories.
pub struct NewNode {
    pub config: PathBuf,
    pub key: PathBuf,
    data_dir: PathBuf,
    sign_state_dir: PathBuf,
    api_socket: PathBuf,
    pub public_key: PublicKey,
    /// Whether the key was there before.
    pub key_existed: bool,
    /// Whether the configuration was there before: the node is complete.
    pub config_existed: bool,
    pub options: NodeOptions,
}

/// Where a new node serves its page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum PagePort {
    #[default]
    Off,
    /// On loopback, unless the port is taken or the owner sets `http`.
    Local,
    /// At this value of `http`.
    Http(String),
}

impl PagePort {
    /// The page of a command whose option `--http` has this value.
    pub fn from_option(http: Option<&str>) -> PagePort {
        http.map_or(PagePort::Local, |http| PagePort::Http(http.to_owned()))
    }
}

impl NewNode {
    /// Like `prepare`, but fails if the node already has a configuration.
    pub fn prepare_unconfigured(options: NodeOptions) -> Result<NewNode, CommandError> {
        NewNode::refuse_if_configured(options.dir.as_deref())?;
        NewNode::prepare(options)
    }

    /// Fails if the node has a configuration. Makes no file.
    pub fn refuse_if_configured(dir: Option<&Path>) -> Result<(), CommandError> {
        let (config, _) = config_and_data_dir(dir)?;
        // If we may not look, `prepare` says what to do about that.
        if !config.exists() {
            return Ok(());
        }
        let start = systemd::start_command_text(&config);
        Err(CommandError::new(
            Exit::Failed,
            "exists",
            format!("{} exists already", config.display()),
        )
        .action(format!("this node has been made already; to start it: {start}")))
    }

    /// Makes key and directories.
    fn prepare(options: NodeOptions) -> Result<NewNode, CommandError> {
        let dir = options.dir.as_deref();
        let (config, data_dir) = config_and_data_dir(dir)?;
        let mut node = NewNode {
            config,
            key: place(dir, "key.pem", settings::KEY_FILE)?,
            data_dir,
            sign_state_dir: place(dir, "sign", settings::SIGN_DIR)?,
            api_socket: place(dir, "api.sock", settings::API_SOCKET)?,
            public_key: PublicKey([0; 32]),
            key_existed: false,
            config_existed: false,
            options,
        };

        let advice = "use sudo if hypernode is installed as a package; otherwise keep the node in \
                      a directory of your own: --dir ~/village";
        let with_advice = |failure: CommandError| match node.options.dir {
            Some(_) => failure,
            None => failure.action(advice),
        };

        node.config_existed = file::exists(&node.config).map_err(with_advice)?;
        if node.api_socket.as_os_str().len() > SOCKET_PATH_MAX {
            let message = format!("{} is too long for a Unix socket", node.api_socket.display());
            return Err(CommandError::new(Exit::Configuration, "api_socket", message)
                .action("choose a directory with a shorter path"));
        }

        let folders = [node.config.parent(), node.key.parent()].into_iter().flatten();
        for folder in folders.chain([node.data_dir.as_path(), &node.sign_state_dir]) {
            make_folder(folder).map_err(with_advice)?;
        }

        node.remove_unfinished_key();
        node.key_existed = file::exists(&node.key).map_err(with_advice)?;
        if !node.key_existed {
            let key = secret::generate()?;
            // The marker is written first, so that a power cut cannot leave the new key without it.
            if !node.config_existed {
                let mark = node.sign_state_dir.join(UNUSED_KEY_MARKER_FILE);
                let text = key.public().to_string();
                file::replace(&mark, text.as_bytes(), 0o644).map_err(with_advice)?;
            }
            secret::create(&node.key, &key).map_err(with_advice)?;
        }
        node.public_key = secret::read(&node.key)?.public();
        Ok(node)
    }

    /// Completes the node for the network in `file`, which is not copied.
    pub fn init(&self, network: &Network, file: &str) -> Result<NodeOutcome, CommandError> {
        let in_config = absolute(Path::new(file))?;
        self.finish(network, &in_config, default_listen(network, &self.public_key), &[])?;
        Ok(NodeOutcome::Initialised {
            network: file.to_owned(),
            config: self.config.clone(),
            key: self.key.clone(),
            key_kept: self.key_existed,
            public_key: self.public_key,
            address: network.address_of(&self.public_key),
            founder: self.is_founder(network),
        })
    }

    /// Completes the node as the founder `name` of a new network. The file of a draft may still be
    /// edited, which changes the network's id.
    pub fn found(
        &mut self,
        network: &Network,
        name: Name,
        is_draft: bool,
    ) -> Result<NodeOutcome, CommandError> {
        let file = self.write_network(network)?;
        if is_draft {
            self.defer_sign_state()?;
        }
        self.finish(network, &file, wildcard_endpoint(config::PORT), &[])?;
        Ok(NodeOutcome::Founded {
            network: network.name.clone(),
            id: network.id().to_string(),
            origin: network.clock.origin.0 / 1000,
            file,
            config: self.config.clone(),
            public_key: self.public_key,
            name,
        })
    }

    pub fn is_founder(&self, network: &Network) -> bool {
        network.founders.iter().any(|founder| founder.public_key == self.public_key)
    }

    pub fn network_file(&self) -> PathBuf {
        self.config.with_file_name("network.toml")
    }

    /// Saves the choice in the settings, since the page could not change it in the configuration.
    pub fn save_mailbox(&self, choice: &MailboxChoice) -> Result<(), CommandError> {
        let file = SettingsFile::in_dir(&self.data_dir);
        let written = file.read().and_then(|mut settings| {
            settings.mailbox = Some(choice.as_str().to_owned());
            file.write(&settings)
        });
        written.map_err(|error| file::write_failure(&self.data_dir, &error))
    }

    /// A power cut while the key was written can leave an empty file, which would stop every
    /// further attempt.
    fn remove_unfinished_key(&self) {
        let is_empty =
            std::fs::symlink_metadata(&self.key).is_ok_and(|metadata| metadata.len() == 0);
        if is_empty && self.sign_state_dir.join(UNUSED_KEY_MARKER_FILE).exists() {
            // If this fails, reading the key says what is wrong.
            let _ = std::fs::remove_file(&self.key);
        }
    }

    /// Writes the file of a network beside the configuration. Without a configuration no node uses
    /// a file that is there already, so it is moved aside.
    fn write_network(&self, network: &Network) -> Result<PathBuf, CommandError> {
        let path = self.network_file();
        if file::exists(&path)? {
            let aside =
                draft::move_aside(&path, &path.with_extension("old.toml")).map_err(|error| {
                    let message = format!("{} cannot be moved aside", path.display());
                    file::io_failure("file", message, &error)
                })?;
            print_stderr(format_args!("the old network file is {} now", aside.display()));
        }
        file::create(&path, &network.to_toml(), 0o644, "network file")?;
        Ok(path)
    }

    /// Writes the configuration, which completes the node. `network_path` is how the configuration
    /// names the network. `listen` is used unless the owner has chosen an address.
    fn finish(
        &self,
        network: &Network,
        network_path: &Path,
        listen: Endpoint,
        peers: &[HostPort],
    ) -> Result<(), CommandError> {
        let mark = std::fs::read_to_string(self.sign_state_dir.join(UNUSED_KEY_MARKER_FILE));
        if !self.key_existed || mark.is_ok_and(|key| key == self.public_key.to_string()) {
            sign_state::begin(&self.sign_state_dir, network, self.public_key)?;
        }
        self.mark_key_as_used()?;
        // Half a configuration would count as a complete node, so it appears all at once.
        file::check_creatable(&self.config, "configuration")?;
        let text = self.config_text(network_path, self.options.listen.unwrap_or(listen), peers);
        file::replace(&self.config, text.as_bytes(), 0o644)
    }

    /// Gives the node a key from a backup file. A key that was there before is moved aside.
    ///
    /// The sign state is written first, and is *missing*. So whatever is interrupted, and whichever
    /// release runs next, the key does not sign before it has learned what it has signed.
    fn install_used_key(&mut self, key: &SecretKey, network: &Network) -> Result<(), CommandError> {
        sign_state::mark_missing(&self.sign_state_dir, network, key.public())?;
        if self.key_existed && self.public_key != key.public() {
            draft::move_aside(&self.key, &self.key.with_extension("old.pem"))
                .map_err(|error| file::write_failure(&self.key, &error))?;
        }
        file::replace(&self.key, key.to_pem().as_bytes(), 0o600)?;
        self.public_key = key.public();
        self.defer_sign_state()
    }

    /// Leaves the sign state, which belongs to one network, to the node's first start. If that is
    /// after the network has begun, the node listens before it signs.
    fn defer_sign_state(&mut self) -> Result<(), CommandError> {
        self.key_existed = true;
        self.mark_key_as_used()
    }

    /// From now on the key counts as one that may have signed.
    fn mark_key_as_used(&self) -> Result<(), CommandError> {
        file::remove(&self.sign_state_dir.join(UNUSED_KEY_MARKER_FILE))
    }

    /// The configuration. Paths beside it are relative, so that the directory can be moved.
    fn config_text(&self, network_path: &Path, listen: Endpoint, peers: &[HostPort]) -> String {
        let NodeOptions { contact, ledger, public, page, .. } = &self.options;
        let folder = directory::folder_of(&self.config);
        let beside =
            |path: &Path| path.strip_prefix(folder).unwrap_or(path).to_string_lossy().into_owned();

        let mut values = vec![
            ("network", beside(network_path)),
            ("listen", listen.to_string()),
            ("key", beside(&self.key)),
            ("data_dir", beside(&self.data_dir)),
            ("sign_dir", beside(&self.sign_state_dir)),
            ("api_socket", beside(&self.api_socket)),
        ];

        if !peers.is_empty() {
            let peers: Vec<String> = peers.iter().map(HostPort::to_string).collect();
            values.push(("peers", peers.join(", ")));
        }
        values.extend(contact.as_ref().map(|contact| ("contact", contact.to_string())));
        values.extend(ledger.as_deref().map(|ledger| ("ledger", beside(ledger))));
        values.extend(public.map(|public| ("public", public.to_string())));
        match page {
            PagePort::Off => {}
            // Not `http`: scripts append that key to this file, and TOML allows each key once.
            PagePort::Local => values.push(("local_page", local_page(listen).to_string())),
            PagePort::Http(http) => values.push(("http", http.clone())),
        }

        let mut text = "# A hypernode (`hypernode run --config` this file).\n".to_owned();
        for (name, value) in values {
            let value = toml::Value::String(value);
            writeln!(text, "{name} = {value}").expect("a string takes all text");
        }
        text
    }
}

/// The configuration and the data directory of the node in `dir`, or of the installed one.
pub fn config_and_data_dir(dir: Option<&Path>) -> Result<(PathBuf, PathBuf), CommandError> {
    let config = place(dir, config::CONFIG_FILE_NAME, config::FILE)?;
    Ok((config, place(dir, DATA_DIR_NAME, settings::DATA_DIR)?))
}

/// The path of `name` in `dir`. Without a `dir`, it is `installed`, the path on an installed node.
fn place(dir: Option<&Path>, name: &str, installed: &str) -> Result<PathBuf, CommandError> {
    match dir {
        Some(dir) => absolute(&dir.join(name)),
        None => Ok(installed.into()),
    }
}

/// The address of the page of a node that listens at `listen`: 16969 for 6969. So nodes on one
/// machine get different ports, which are neither the popular 8080 nor those of outgoing
/// connections.
fn local_page(listen: Endpoint) -> Endpoint {
    let port = 10_000 + listen.port % 10_000;
    let port = if port == listen.port { port + 10_000 } else { port };
    Endpoint { ip: [127, 0, 0, 1].into(), port }
}

/// The warning for an owner whose contact gets messages from the own board only.
pub fn contact_warning(contact: &Contact) -> Option<String> {
    why_not_public(contact)
        .map(|why| format!("Nobody will tell you when this board vanishes: {why}."))
}

/// Where the node with this key listens by default. A founder takes the port in the network file.
fn default_listen(network: &Network, key: &PublicKey) -> Endpoint {
    let founder = network.founders.iter().find(|founder| founder.public_key == *key);
    match founder.and_then(|founder| founder.endpoint) {
        Some(endpoint) if endpoint.ip.is_loopback() => endpoint,
        // Behind a router the public address is not ours to listen on.
        Some(endpoint) => wildcard_endpoint(endpoint.port),
        None => wildcard_endpoint(config::PORT),
    }
}

/// The endpoint for listening on `port` at all addresses of the machine.
pub fn wildcard_endpoint(port: u16) -> Endpoint {
    Endpoint { ip: Family::V6.unspecified(), port }
}

/// A path that does not depend on the current directory.
pub fn absolute(path: &Path) -> Result<PathBuf, CommandError> {
    std::path::absolute(path).map_err(|error| {
        CommandError::new(
            Exit::Failed,
            "directory",
            format!("{} cannot be resolved", path.display()),
        )
        .with_cause(&error)
        .action("name it in full")
    })
}

fn make_folder(path: &Path) -> Result<(), CommandError> {
    directory::make(path).map_err(|error| {
        let message = format!("directory {} cannot be made", path.display());
        file::io_failure("directory", message, &error)
    })
}

/// Checks the value of an option `--http`.
pub fn parse_http_option(text: &str) -> Result<String, String> {
    parse_http_port(text.trim()).map(|_| text.trim().to_owned())
}
