//! What a board knows of a coin's wallet, so that it can give its holder commands without blanks.
//!
//! The coins that have a name are in a table here. For any other, the network file gives options
//! in `register_with`, such as `--ticker VTC --rpc-port 5888`. That key is used because release
//! 0.8.0 refuses a file or a join line with a new one.

use super::Network;
use crate::types::pow::Coin;

/// What amounts are counted in if the coin has no known ticker.
pub const UNNAMED_UNIT: &str = "coins";

const TICKER_CHARS_MAX: usize = 10;
const FOLDER_CHARS_MAX: usize = 32;

/// The ticker and the console of each coin that has a name. The wallet tool knows their ports and
/// folders.
const NAMED: [(&str, &str, Console); 4] = [
    ("bitcoin", "BTC", Console::StoredLocks),
    ("litecoin", "LTC", Console::ManyWallets),
    ("dogecoin", "DOGE", Console::OneWallet),
    ("dash", "DASH", Console::StoredLocks),
];

/// What is known of one of Bitcoin's relatives.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CoinProfile<'a> {
    pub ticker: Option<&'a str>,
    pub console: Option<Console>,
    /// Set only by an option.
    pub rpc_port: Option<u16>,
    /// The name of the wallet's data folder, as Windows has it. Set only by an option.
    pub folder: Option<&'a str>,
}

/// What the console of the coin's desktop wallet can do. Each kind can do more than the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Console {
    /// Bitcoin 0.14 to 0.16, such as Dogecoin.
    OneWallet,
    /// Bitcoin 0.17 to 22, such as Litecoin: several wallets can be open.
    ManyWallets,
    /// Bitcoin 23 and later: a lock on a coin outlasts a restart.
    StoredLocks,
}

/// Why the options in `register_with` cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProfileError {
    #[error("expected only --ticker, --rpc-port, --folder and --console, each with a value")]
    UnknownOption,
    #[error("--ticker takes 1 to {TICKER_CHARS_MAX} letters or digits, such as VTC")]
    Ticker,
    #[error("--rpc-port takes a number from 1 to 65535")]
    Port,
    #[error("--folder takes a name of letters and digits, such as Vertcoin, and no path")]
    Folder,
    #[error("--console takes one-wallet, many-wallets or stored-locks")]
    Console,
    #[error("these options describe one of Bitcoin's relatives, so the network must name its coin")]
    NoCoin,
}

impl<'a> CoinProfile<'a> {
    /// What the table and the options say. Options that cannot be read are ignored, since a running
    /// network may have any text there.
    pub fn of(network: &'a Network) -> CoinProfile<'a> {
        let name = Coin::of(network).map(Coin::to_string).unwrap_or_default();
        let mut profile = CoinProfile::read_options(network).unwrap_or_default();
        if let Some((_, ticker, console)) = NAMED.into_iter().find(|(known, ..)| *known == name) {
            profile.ticker.get_or_insert(ticker);
            profile.console.get_or_insert(console);
        }
        profile
    }

    /// What the options alone say. That is nothing if `register_with` is a program's command.
    pub fn read_options(network: &'a Network) -> Result<CoinProfile<'a>, ProfileError> {
        let mut profile = CoinProfile::default();
        let Some(options) = network.register_command().filter(|text| is_options(text)) else {
            return Ok(profile);
        };
        if Coin::of(network).is_none() {
            return Err(ProfileError::NoCoin);
        }

        let mut words = options.split([' ', '=']).filter(|word| !word.is_empty());
        while let Some(option) = words.next() {
            let value = words.next().ok_or(ProfileError::UnknownOption)?;
            profile.set(option, value)?;
        }
        Ok(profile)
    }

    /// What amounts are counted in.
    pub fn unit(&self) -> &'a str {
        self.ticker.unwrap_or(UNNAMED_UNIT)
    }

    /// The values become part of commands that holders paste, so each must be a plain word.
    fn set(&mut self, option: &str, value: &'a str) -> Result<(), ProfileError> {
        match option {
            "--ticker" if is_word(value, TICKER_CHARS_MAX) => self.ticker = Some(value),
            "--ticker" => return Err(ProfileError::Ticker),
            "--folder" if is_word(value, FOLDER_CHARS_MAX) => self.folder = Some(value),
            "--folder" => return Err(ProfileError::Folder),
            "--rpc-port" => {
                let port = value.parse().ok().filter(|port| *port > 0);
                self.rpc_port = Some(port.ok_or(ProfileError::Port)?);
            }
            "--console" => self.console = Some(parse_console(value)?),
            _ => return Err(ProfileError::UnknownOption),
        }
        Ok(())
    }
}

/// Whether the value of `register_with` is a list of options, and no command.
pub(super) fn is_options(text: &str) -> bool {
    text.starts_with("--")
}

fn is_word(text: &str, chars_max: usize) -> bool {
    text.len() <= chars_max && text.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

fn parse_console(text: &str) -> Result<Console, ProfileError> {
    match text {
        "one-wallet" => Ok(Console::OneWallet),
        "many-wallets" => Ok(Console::ManyWallets),
        "stored-locks" => Ok(Console::StoredLocks),
        _ => Err(ProfileError::Console),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(coin: &str, register_with: &str) -> Network {
        let mut network = Network::main();
        if let Ok(coin) = coin.parse::<Coin>() {
            coin.put_into(&mut network);
        }
        if !register_with.is_empty() {
            network.set_register_command(register_with).unwrap();
        }
        network
    }

    #[test]
    fn named_coin_has_its_ticker_and_any_other_is_counted_in_coins() {
        let coins = ["bitcoin", "litecoin", "dogecoin", "dash", "111,58,rltc", ""];

        let units = coins.map(|coin| CoinProfile::of(&network(coin, "")).unit().to_owned());

        assert_eq!(units, ["BTC", "LTC", "DOGE", "DASH", "coins", "coins"]);
    }

    #[test]
    fn options_describe_a_fork_and_outrank_the_table() {
        let options = "--ticker VTC  --rpc-port=5888 --folder Vertcoin --console stored-locks";
        let expected = CoinProfile {
            ticker: Some("VTC"),
            console: Some(Console::StoredLocks),
            rpc_port: Some(5888),
            folder: Some("Vertcoin"),
        };

        assert_eq!(CoinProfile::of(&network("71,5,vtc", options)), expected);
        assert_eq!(CoinProfile::of(&network("litecoin", options)), expected);
    }

    #[test]
    fn value_that_is_no_plain_word_never_reaches_a_command() {
        for (options, error) in [
            ("--folder ../.ssh", ProfileError::Folder),
            ("--ticker V;rm", ProfileError::Ticker),
            ("--rpc-port 0", ProfileError::Port),
            ("--console new", ProfileError::Console),
            ("--ticker VTC --folder", ProfileError::UnknownOption),
            ("--tikcer VTC", ProfileError::UnknownOption),
        ] {
            let network = network("71,5,vtc", options);
            assert_eq!(CoinProfile::read_options(&network), Err(error));
            assert_eq!(CoinProfile::of(&network), CoinProfile::default());
        }
    }

    #[test]
    fn command_of_a_program_is_no_fault_and_options_need_a_coin() {
        let with_command = network("litecoin", "tool register --rpc HOST");
        let without_coin = network("", "--ticker BIS");

        assert_eq!(CoinProfile::read_options(&with_command), Ok(CoinProfile::default()));
        assert_eq!(CoinProfile::read_options(&without_coin), Err(ProfileError::NoCoin));
    }
}
