//! The file with the holder's book of payouts. It is outside the database, which may be replaced.

use std::io;
use std::path::Path;

use hypernode_core::types::hash::Hash;
use hypernode_rewards::book::PayoutBook;

use super::json_file;
use super::small_file::SmallFile;

/// The file's name in the data directory.
pub(crate) const FILE: &str = "payouts.json";
/// Holds the book of a backup until the node has merged it into its own book, which may be newer.
const RESTORED_FILE: &str = "payouts-restored.json";

/// The book as it is on the disk. `None` if it has never been written.
pub fn read(data_dir: &Path) -> io::Result<Option<PayoutBook>> {
    let book: PayoutBook = json_file::read_or_restore(&data_dir.join(FILE))?;
    Ok(book.network_id.is_some().then_some(book))
}

pub(crate) fn write(data_dir: &Path, book: &PayoutBook) -> io::Result<()> {
    json_file::replace(&data_dir.join(FILE), book)
}

/// Leaves the book of a backup for the node's next start.
pub fn write_restored(data_dir: &Path, book: Option<&PayoutBook>) -> io::Result<()> {
    let path = data_dir.join(RESTORED_FILE);
    match book {
        Some(book) => json_file::write(&path, book),
        None => SmallFile::at(&path).delete(),
    }
}

/// The book of this network, with all that a restored backup adds. The book of an earlier network
/// is kept under another name, since its holder may still need it for a tax return.
pub(crate) fn open(data_dir: &Path, network_id: Hash) -> io::Result<PayoutBook> {
    let mut book = read(data_dir)?.unwrap_or_default();
    if let Some(other) = book.network_id
        && other != network_id
    {
        json_file::replace(&data_dir.join(format!("payouts-{other}.json")), &book)?;
        book = json_file::read(&data_dir.join(format!("payouts-{network_id}.json")))?;
    }
    book.network_id = Some(network_id);

    let restored: PayoutBook = json_file::read(&data_dir.join(RESTORED_FILE))?;
    if restored.network_id == Some(network_id) {
        book.add_restored(restored);
        write(data_dir, &book)?;
        write_restored(data_dir, None)?;
    }
    Ok(book)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn book(network: u8, address: &str) -> PayoutBook {
        let texts = serde_json::json!({ address: "text" });
        let json = serde_json::json!({"network_id": Hash([network; 32]), "address_texts": texts});
        serde_json::from_str(&json.to_string()).unwrap()
    }

    #[test]
    fn book_of_a_backup_is_added_once_and_only_on_its_network() {
        let dir = tempfile::tempdir().unwrap();
        write_restored(dir.path(), Some(&book(1, "a"))).unwrap();

        assert_ne!(open(dir.path(), Hash([2; 32])).unwrap(), book(2, "a"));
        assert_eq!(open(dir.path(), Hash([1; 32])).unwrap(), book(1, "a"));
        assert!(!dir.path().join(RESTORED_FILE).exists());
        assert_eq!(read(dir.path()).unwrap(), Some(book(1, "a")));
    }

    #[test]
    fn book_outlives_a_time_on_another_network() {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), &book(1, "a")).unwrap();

        open(dir.path(), Hash([2; 32])).unwrap();
        write(dir.path(), &book(2, "b")).unwrap();
        assert_eq!(open(dir.path(), Hash([1; 32])).unwrap(), book(1, "a"));
    }
}
