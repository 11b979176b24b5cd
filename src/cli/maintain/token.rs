//! `token new|accept|list|revoke`: the tokens with which programs use the node's HTTP port.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::text::advice::NO_HTTP_PORT_ADVICE;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_cli_support::text::table::Table;
use hypernode_node::api_types::{self, NewToken, TokenRequest, TokensDocument};
use hypernode_node::disk::file_permissions;
use hypernode_node::disk::tokens::{TokenError, TokenFile};
use hypernode_node::host::clock::SystemClock;
use hypernode_node::settings::SettingKey;
use hypernode_units::date;

/// Make, list or revoke the tokens with which programs use the node's HTTP port.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "token")]
pub(crate) struct Token {
    #[argh(subcommand)]
    pub action: Action,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub(crate) enum Action {
    New(New),
    Accept(Accept),
    List(List),
    Revoke(Revoke),
}

/// Make a token and print it, this once. Send it as `Authorization: Bearer TOKEN`, or set
/// HYPERNODE_TOKEN for commands.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "new")]
pub(crate) struct New {
    /// let it write records and the key-value store, too
    #[argh(switch)]
    pub write_data: bool,

    /// let it write those, and also vote and invite in this member's name
    #[argh(switch)]
    pub write: bool,

    /// what it is for, such as backup-script
    #[argh(positional)]
    pub name: String,
}

/// Let a token that another member has made work at this node, too.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "accept")]
pub(crate) struct Accept {
    /// let it write records and the key-value store in this member's name
    #[argh(switch)]
    pub write_data: bool,

    /// its name at this node
    #[argh(positional)]
    pub name: String,

    /// the hash that `token new` has printed, or the token itself
    #[argh(positional)]
    pub hash: String,
}

/// List the tokens by name.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "list")]
pub(crate) struct List {}

/// End a token at once. Members that share it must each revoke it.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "revoke")]
pub(crate) struct Revoke {
    /// its name
    #[argh(positional)]
    pub name: String,
}

/// Access to a node's tokens: through its API, or directly in their file.
pub(crate) enum TokenStore {
    Node(ApiClient),
    /// The token file, which is used while the node is stopped.
    File(TokenFile, Box<Layers>),
}

impl Token {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let store = TokenStore::via_api_or_file(global)?;

        match &self.action {
            Action::New(new) => new.run(&store, global, out)?,
            Action::Accept(Accept { name, hash, write_data, .. }) => {
                let rights = rights(&store.accept(name, hash, *write_data)?);
                if global.json {
                    out.json("tokens", &store.list()?)?;
                } else {
                    out.line(format_args!("The token {name} may {rights} at this node."))?;
                }
            }
            Action::List(_) if global.json => out.json("tokens", &store.list()?)?,
            Action::List(_) => print(&store.list()?, out)?,
            Action::Revoke(Revoke { name, .. }) => {
                store.revoke(name)?;
                if global.json {
                    out.json("tokens", &store.list()?)?;
                } else {
                    out.line(format_args!("The token {name} is revoked."))?;
                }
            }
        }
        Ok(Exit::Done)
    }
}

impl New {
    fn run(
        &self,
        store: &TokenStore,
        global: &GlobalOptions,
        out: &mut Output,
    ) -> Result<(), CommandError> {
        let New { name, write, write_data } = self;
        if *write && *write_data {
            return Err(CommandError::usage("--write and --write-data exclude each other")
                .action("give --write-data, unless the token is to vote"));
        }
        if global.json {
            return out.json("token", &store.add(name, *write, *write_data)?);
        }

        let has_port = store.list()?.http.is_some() || has_etcd_port(global);
        let made = store.add(name, *write, *write_data)?;

        if !has_port {
            print_stderr(format_args!("this node has no HTTP port yet: {NO_HTTP_PORT_ADVICE}"));
        }
        // `token accept` cannot grant the right to vote, so a token with --write gets no such hint.
        if !write {
            let flag = if *write_data { " --write-data" } else { "" };
            let hash = TokenFile::digest(&made.token);
            print_stderr(format_args!(
                "to use it at other members too, ask their owners to run: hypernode token accept {name} {hash}{flag}"
            ));
        }

        let rights = rights(&made.known);
        print_stderr(format_args!(
            "the token {name} may {rights}. Keep it secret; it is shown only now:"
        ));
        out.line(made.token)
    }
}

impl TokenStore {
    /// Uses the API if the node is running, and the file otherwise.
    pub(crate) fn via_api_or_file(global: &GlobalOptions) -> Result<TokenStore, CommandError> {
        let node = global.client()?;
        node.require_local()?;
        if global.api.is_none()
            && node.version().is_err_and(|failure| failure.has_code("not_running"))
        {
            let layers = Layers::read(global.config())?;
            return Ok(TokenStore::File(TokenFile::in_dir(&layers.data_dir()), Box::new(layers)));
        }
        Ok(TokenStore::Node(node))
    }

    /// All tokens, and the port.
    pub(crate) fn list(&self) -> Result<TokensDocument, CommandError> {
        match self {
            TokenStore::Node(api) => api.fetch_json("/v1/tokens"),
            TokenStore::File(tokens, layers) => {
                let http = layers.http()?.map(|port| port.at);
                let hashes = tokens.hashes().map_err(|error| failure(&error))?;
                let tokens = tokens.list().map_err(|error| failure(&error))?;
                Ok(TokensDocument { tokens, hashes, http })
            }
        }
    }

    /// Creates a token, and returns it with its secret.
    pub(crate) fn add(
        &self,
        name: &str,
        write: bool,
        write_data: bool,
    ) -> Result<NewToken, CommandError> {
        let name = name.to_owned();
        match self {
            TokenStore::Node(api) => {
                api::parse(&api.post("/v1/tokens", &TokenRequest::New { name, write, write_data })?)
            }
            TokenStore::File(tokens, _) => {
                let created = SystemClock::start().now().wall;
                let known = api_types::Token { name, write, write_data, created };
                Ok(NewToken {
                    token: tokens.add(known.clone()).map_err(|error| failure(&error))?,
                    known,
                })
            }
        }
    }

    fn accept(
        &self,
        name: &str,
        hash: &str,
        write_data: bool,
    ) -> Result<api_types::Token, CommandError> {
        let name = name.to_owned();
        let created = SystemClock::start().now().wall;
        let known = api_types::Token { name: name.clone(), write: false, write_data, created };
        match self {
            TokenStore::Node(api) => {
                let request = TokenRequest::Accept { name, token: hash.to_owned(), write_data };
                api.post("/v1/tokens", &request)?;
            }
            TokenStore::File(tokens, _) => {
                tokens.accept(known.clone(), hash).map_err(|error| failure(&error))?;
            }
        }
        Ok(known)
    }

    pub(crate) fn revoke(&self, name: &str) -> Result<(), CommandError> {
        match self {
            TokenStore::Node(api) => {
                api.post("/v1/tokens", &TokenRequest::Revoke { name: name.to_owned() }).map(drop)
            }
            TokenStore::File(tokens, _) => {
                tokens.revoke(name).map(drop).map_err(|error| failure(&error))
            }
        }
    }
}

fn has_etcd_port(global: &GlobalOptions) -> bool {
    let layers = Layers::read(global.config());
    layers
        .and_then(|layers| {
            layers.value(SettingKey::Etcd, |settings| settings.etcd_listen.is_some())
        })
        .unwrap_or(false)
}

fn rights(token: &api_types::Token) -> &'static str {
    if token.write {
        "read and write, vote and invite"
    } else if token.write_data {
        "read and write data"
    } else {
        "read"
    }
}

fn print(list: &TokensDocument, out: &mut Output) -> Result<(), CommandError> {
    if list.tokens.is_empty() {
        print_stderr("there are no tokens: `hypernode token new NAME` makes one");
        return Ok(());
    }
    let mut table = Table::new(&["name", "may", "made", "hash begins"]);
    for token in &list.tokens {
        table.add_row(vec![
            token.name.clone(),
            rights(token).to_owned(),
            date::format_to_second(token.created),
            list.hashes.get(&token.name).map_or("-".to_owned(), |hash| format!("{hash:.12}")),
        ]);
    }
    out.table(&table)
}

fn failure(error: &TokenError) -> CommandError {
    let exit = match error {
        TokenError::BadName | TokenError::BadHash => Exit::Usage,
        TokenError::Io(_, error) if file_permissions::is_denied(error) => Exit::Permission,
        TokenError::Io(..) => Exit::Storage,
        TokenError::Taken(_)
        | TokenError::Duplicate(_)
        | TokenError::Unknown(_)
        | TokenError::TooMany => Exit::Failed,
    };
    CommandError::new(exit, error.code(), error.to_string()).action(error.advice())
}
