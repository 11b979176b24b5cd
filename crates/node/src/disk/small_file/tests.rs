//! Damages small files, and changes them as a program does that knows nothing of copies.

use super::*;

const TEXT: &[u8] = b"[1, 2]";
/// A file is emptied, halved, zeroed, or has one bit flipped so that it is still valid JSON.
const DAMAGES: [fn(&mut Vec<u8>); 4] =
    [Vec::clear, |it| it.truncate(it.len() / 2), |it| it.fill(0), |it| it[1] ^= 2];

fn parse(bytes: &[u8]) -> Option<Vec<u8>> {
    serde_json::from_slice(bytes).ok()
}

fn damage(path: &Path, how: fn(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    how(&mut bytes);
    fs::write(path, bytes).unwrap();
}

fn with_file(test: impl FnOnce(SmallFile<'_>)) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.json");
    SmallFile::at(&path).write(TEXT).unwrap();
    test(SmallFile::at(&path));
}

fn write_only_original(file: SmallFile<'_>, text: &[u8]) {
    directory::replace(file.path, |it| it.write_all(text)).unwrap();
}

#[test]
fn original_and_copy_repair_each_other() {
    for how in DAMAGES {
        with_file(|file| {
            for path in [file.path, &file.copy_path(), file.path] {
                damage(path, how);
                assert_eq!(file.read(parse).unwrap(), Contents::Valid(vec![1, 2]));
                assert_eq!(parse(&fs::read(file.path).unwrap()), Some(vec![1, 2]));
                fs::remove_file(DamageOutcome::Repaired.remains_of(file.path)).unwrap();
            }
        });
    }
}

#[test]
fn file_without_checksum_outranks_the_copy_and_gets_a_new_one() {
    with_file(|file| {
        write_only_original(file, b"[3]");
        assert_eq!(file.read(parse).unwrap(), Contents::Valid(vec![3]));
        assert!(!DamageOutcome::Repaired.remains_of(file.path).exists());
        damage(file.path, Vec::clear);
        assert_eq!(file.read(parse).unwrap(), Contents::Valid(vec![3]));
    });
}

#[test]
fn copy_never_brings_back_what_was_replaced_or_deleted() {
    let changes: [fn(SmallFile<'_>); 2] =
        [|it| write_only_original(it, b"[3]"), |it| it.overwrite(b"[3]".to_vec()).unwrap()];
    for change in changes {
        with_file(|file| {
            change(file);
            damage(file.path, Vec::clear);
            assert_eq!(file.read(parse).unwrap(), Contents::Lost);
        });
    }
    with_file(|file| {
        fs::remove_file(file.path).unwrap();
        assert_eq!(file.read(parse).unwrap(), Contents::Missing);
        assert!(
            fs::read(DamageOutcome::Lost.remains_of(file.path))
                .unwrap()
                .windows(6)
                .any(|it| it == TEXT)
        );
    });
}

#[test]
fn settings_come_back_after_they_have_vanished_but_not_after_we_have_deleted_them() {
    with_file(|file| {
        let file = file.restored_if_missing();
        fs::remove_file(file.path).unwrap();
        assert_eq!(file.read(parse).unwrap(), Contents::Valid(vec![1, 2]));
        assert!(file.path.exists() && DamageOutcome::Repaired.remains_of(file.path).exists());
        file.delete().unwrap();
        assert_eq!(file.read(parse).unwrap(), Contents::Missing);
        assert!(!file.has_left_traces());
    });
}
