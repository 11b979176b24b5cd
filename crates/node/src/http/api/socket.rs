//! Makes the Unix socket of the API.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};

use async_net::unix::UnixListener;
use rustix::fs::Mode;
use rustix::net::{self, AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use smol::Async;

use crate::disk::file_permissions;

/// Longest path of a Unix socket, in bytes: the kernel has 108, one of them a zero.
pub const SOCKET_PATH_MAX: usize = 107;
/// Only the node's user and group may use the socket.
const SOCKET_MODE: u32 = 0o660;
/// The most connections that may wait to be accepted.
const BACKLOG: i32 = 256;

/// Why the API's socket could not be created.
#[derive(Debug, thiserror::Error)]
pub enum SocketError {
    /// A socket's path has at most 107 bytes.
    #[error(
        "the path of the API's socket is longer than {SOCKET_PATH_MAX} bytes: {}",
        path.display()
    )]
    TooLong { path: PathBuf },
    /// The path exists, and is not a socket.
    #[error("{} is there and is no socket", path.display())]
    NoSocket { path: PathBuf },
    /// Another process listens on the socket.
    #[error("another node answers on {}", path.display())]
    InUse { path: PathBuf },
    #[error("cannot make the API's socket {}: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
}

/// Creates the API's socket. The caller has locked the data directory, so an existing socket on
/// which nobody listens is a leftover, and is replaced.
pub fn bind(path: &Path) -> Result<UnixListener, SocketError> {
    let failed = |error| SocketError::Io { path: path.to_owned(), error };
    if path.as_os_str().len() > SOCKET_PATH_MAX {
        return Err(SocketError::TooLong { path: path.to_owned() });
    }
    match std::fs::symlink_metadata(path) {
        Ok(metadata) if !metadata.file_type().is_socket() => {
            return Err(SocketError::NoSocket { path: path.to_owned() });
        }
        Ok(_) if std::os::unix::net::UnixStream::connect(path).is_ok() => {
            return Err(SocketError::InUse { path: path.to_owned() });
        }
        Ok(_) => std::fs::remove_file(path).map_err(failed)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(failed(error)),
    }
    let listener = create_socket(path).map_err(failed)?;
    Async::new(listener).map(UnixListener::from).map_err(failed)
}

/// Creates a socket that other users cannot open at any moment. The mode is set before the socket
/// gets its name, which avoids changing the umask that all threads share.
fn create_socket(path: &Path) -> io::Result<std::os::unix::net::UnixListener> {
    let flags = SocketFlags::CLOEXEC;
    let address = SocketAddrUnix::new(path)?;
    let socket = net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    rustix::fs::fchmod(&socket, Mode::from_raw_mode(SOCKET_MODE))?;
    net::bind(&socket, &address)?;
    // The umask may have taken rights away.
    std::fs::set_permissions(path, Permissions::from_mode(SOCKET_MODE))?;
    file_permissions::give_name(path);
    net::listen(&socket, BACKLOG)?;
    Ok(socket.into())
}
