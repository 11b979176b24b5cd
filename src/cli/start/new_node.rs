//! Makes the files of a node: key, directories, configuration.
//!
//! The configuration comes last. So a node whose configuration exists is complete, and whoever is
//! interrupted gives the same command again. Nothing that existed before is deleted.

use std::fmt::Write;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::{Endpoint, Family};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;

use super::launch;
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::{config, file, secret, sign_state};
use crate::base::text::output::{Output, escape_path, print_stderr};
use crate::shell::disk::{directory, draft};
use crate::shell::http::api::SOCKET_PATH_MAX;
use crate::shell::http::contact::why_not_public;

/// A file beside the sign state, from the making of a key until its node is complete. It holds the
/// public key. Without it, a command that is given again would take the key for one that may have
/// signed, and the node would first listen for up to half an hour.
const UNUSED_KEY_MARKER_FILE: &str = "unused-key";

/// A node with a key and directories, and without a configuration so far.
pub(crate) struct NewNode {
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
}

impl NewNode {
    /// Like `prepare`, but fails if the node already has a configuration.
    pub(crate) fn prepare_unconfigured(dir: Option<&Path>) -> Result<NewNode, Failure> {
        let node = NewNode::prepare(dir)?;
        if node.config_existed {
            let message = format!("{} exists already", node.config.display());
            let start = launch::start_command_text(&node.config);
            return Err(Failure::new(Exit::Failed, "exists", message)
                .action(format!("this node has been made already; to start it: {start}")));
        }
        Ok(node)
    }

    /// Makes key and directories, all in `dir`, or where an installed node has them.
    pub(crate) fn prepare(dir: Option<&Path>) -> Result<NewNode, Failure> {
        let place = |name: &str, installed: &str| match dir {
            Some(dir) => absolute(&dir.join(name)),
            None => Ok(PathBuf::from(installed)),
        };
        let mut node = NewNode {
            config: place(config::CONFIG_FILE_NAME, config::FILE)?,
            key: place("key.pem", config::KEY_FILE)?,
            data_dir: place("data", config::DATA_DIR)?,
            sign_state_dir: place("sign", config::SIGN_DIR)?,
            api_socket: place("api.sock", config::API_SOCKET)?,
            public_key: PublicKey([0; 32]),
            key_existed: false,
            config_existed: false,
        };
        let with_advice = |failure: Failure| {
            match dir {
            Some(_) => failure,
            None => failure.action(
                "use sudo if hypernode is installed as a package; otherwise keep the node in a directory of your own: \
                 --dir ~/village",
            ),
        }
        };
        node.config_existed = file::exists(&node.config).map_err(with_advice)?;
        if node.api_socket.as_os_str().len() > SOCKET_PATH_MAX {
            let message = format!("{} is too long for a Unix socket", node.api_socket.display());
            return Err(Failure::new(Exit::Configuration, "api_socket", message)
                .action("choose a directory with a shorter path"));
        }
        let folders = [node.config.parent(), node.key.parent()].into_iter().flatten();
        for folder in folders.chain([node.data_dir.as_path(), &node.sign_state_dir]) {
            make_folder(folder).map_err(with_advice)?;
        }
        node.key_existed = file::exists(&node.key).map_err(with_advice)?;
        if !node.key_existed {
            secret::create(&node.key, &secret::generate()?).map_err(with_advice)?;
        }
        node.public_key = secret::read(&node.key)?.public();
        if !node.key_existed && !node.config_existed {
            let mark = node.sign_state_dir.join(UNUSED_KEY_MARKER_FILE);
            file::replace(&mark, node.public_key.to_string().as_bytes(), 0o644)?;
        }
        Ok(node)
    }

    /// Writes the file of a network beside the configuration. Without a configuration no node uses
    /// a file that is there already, so it is moved aside.
    pub(crate) fn write_network(&self, network: &Network) -> Result<PathBuf, Failure> {
        let path = directory::folder_of(&self.config).join("network.toml");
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

    /// Writes the configuration, and with it the node is complete. `choice` is how the
    /// configuration names the network.
    pub(crate) fn finish(
        &self,
        network: &Network,
        choice: &str,
        listen: Endpoint,
        peers: &[HostPort],
        contact: Option<&Contact>,
    ) -> Result<(), Failure> {
        let mark = std::fs::read_to_string(self.sign_state_dir.join(UNUSED_KEY_MARKER_FILE));
        if !self.key_existed || mark.is_ok_and(|key| key == self.public_key.to_string()) {
            sign_state::begin(&self.sign_state_dir, network, self.public_key)?;
        }
        self.mark_key_as_used()?;
        file::create(
            &self.config,
            &self.config_text(choice, listen, peers, contact),
            0o644,
            "configuration",
        )
    }

    /// From now on the key counts as one that may have signed.
    pub(super) fn mark_key_as_used(&self) -> Result<(), Failure> {
        let mark = self.sign_state_dir.join(UNUSED_KEY_MARKER_FILE);
        match std::fs::remove_file(&mark) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(file::io_failure(
                "file",
                format!("{} cannot be deleted", escape_path(&mark)),
                &error,
            )),
            _ => Ok(()),
        }
    }

    /// Warns the owner of a new node who has no contact, or one that other members do not write to.
    pub(crate) fn warn_about_contact(
        &self,
        contact: Option<&Contact>,
        out: &mut Output,
    ) -> Result<(), Failure> {
        if contact.is_some() || self.config_existed {
            return warn_if_contact_is_not_public(contact, out);
        }
        let config = escape_path(&self.config);
        out.line(format_args!(
            "Nobody will tell you when this node fails until you set `contact` in {config}."
        ))
    }

    /// The configuration. Paths beside it are relative, so that the directory can be moved.
    fn config_text(
        &self,
        choice: &str,
        listen: Endpoint,
        peers: &[HostPort],
        contact: Option<&Contact>,
    ) -> String {
        let folder = directory::folder_of(&self.config);
        let beside =
            |path: &Path| path.strip_prefix(folder).unwrap_or(path).to_string_lossy().into_owned();
        let mut values = vec![
            ("network", beside(Path::new(choice))),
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
        values.extend(contact.map(|contact| ("contact", contact.to_string())));
        let mut text = "# A hypernode (`hypernode run --config` this file).\n".to_owned();
        for (name, value) in values {
            let value = toml::Value::String(value);
            writeln!(text, "{name} = {value}").expect("a string takes all text");
        }
        text
    }
}

/// Warns an owner whose contact gets messages from the own board only.
pub(crate) fn warn_if_contact_is_not_public(
    contact: Option<&Contact>,
    out: &mut Output,
) -> Result<(), Failure> {
    let Some(why) = contact.and_then(why_not_public) else { return Ok(()) };
    out.line(format_args!("Nobody will tell you when this board vanishes: {why}."))
}

/// The endpoint for listening on `port` at all addresses of the machine.
pub(crate) fn wildcard_endpoint(port: u16) -> Endpoint {
    Endpoint { ip: Family::V6.unspecified(), port }
}

/// A path that does not depend on the current directory.
pub(crate) fn absolute(path: &Path) -> Result<PathBuf, Failure> {
    std::path::absolute(path).map_err(|error| {
        Failure::new(Exit::Failed, "directory", format!("{} cannot be resolved", path.display()))
            .with_cause(&error)
            .action("name it in full")
    })
}

fn make_folder(path: &Path) -> Result<(), Failure> {
    directory::make(path).map_err(|error| {
        let message = format!("directory {} cannot be made", path.display());
        file::io_failure("directory", message, &error)
    })
}
