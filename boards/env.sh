# Sourced by the scripts beside it: where things are, how to speak, how to get a mount namespace of our own, where
# Debian's packages come from.
# shellcheck shell=bash disable=SC2034,SC2154 # what is used elsewhere, and $log of the caller
set -euo pipefail

case ${1:-} in -h | --help) exec sed -n '2,/^[^#]/s/^# \?//p' "$0" ;; esac

repo=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
script=$(realpath --relative-to="$repo" "$0")
PATH=$PATH:/usr/sbin:/sbin # chroot is there, and a Debian user has not got it
# SIDE_PRODUCTS=no makes a coin's build: the masternode without monitors, store and simulator.
features=()
[ "${SIDE_PRODUCTS:-}" != no ] || features=(--no-default-features)

cache=${HYPERNODE_TOOLCHAIN:-${XDG_CACHE_HOME:-$HOME/.cache}/hypernode/toolchain}
suite=trixie
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
# boards/coin and the tests name a file with keys of their own.
publishers=${HYPERNODE_PUBLISHERS:-$repo/config/publishers.toml}
# The oldest release that may update directly to this one. An update must be able to go back, and to work with the peers that
# have not updated yet, so raise this together with OLDEST_PEER.
oldest_release=0.8.0

say() { printf '%s: %s\n' "$script" "$*" >&2; }
die() {
    local line
    for line in "$@"; do say "$line"; done
    exit 1
}

# Ends unless these commands are there: COMMAND, or COMMAND:PACKAGE if the names differ.
needs() {
    local tool
    for tool in "$@"; do
        type "${tool%:*}" >/dev/null 2>&1 || die "there is no ${tool%:*} here" "run: sudo apt install ${tool#*:}"
    done
}

# Runs one of the checks in boards/guards.py, which keep cards from losing their publishers.
guard() {
    python3 -c 'import tomllib' 2>/dev/null || die "this needs Python 3.11 or later" "run: sudo apt install python3"
    needs dpkg-deb:dpkg
    PYTHONUTF8=1 python3 -B "$repo/boards/guards.py" "$script" "$@"
}

# What is to be known of an architecture: Rust's name and the compiler's, and the qemu that runs it here if one is needed.
architectures='arm64|armhf|riscv64|amd64'
architecture() {
    case $1 in
    arm64) triple=aarch64-unknown-linux-gnu gcc=aarch64-linux-gnu qemu=(qemu-aarch64) ;;
    armhf) triple=armv7-unknown-linux-gnueabihf gcc=arm-linux-gnueabihf qemu=(qemu-arm) ;;
    riscv64) triple=riscv64gc-unknown-linux-gnu gcc=riscv64-linux-gnu qemu=(qemu-riscv64) ;;
    amd64) triple=x86_64-unknown-linux-gnu gcc=x86_64-linux-gnu qemu=() ;;
    *) die "usage: $script $architectures" ;;
    esac
}

# Prints the architecture of a card image, or fails if there is no image for that board.
card_boards='rpi|orangepi-pc|orangepi-zero3'
board_architecture() {
    case $1 in
    rpi | orangepi-zero3) echo arm64 ;;
    orangepi-pc) echo armhf ;;
    *) return 1 ;;
    esac
}

source_version() { sed -n '0,/^version = /s/^version = "\(.*\)"/\1/p' "$repo/Cargo.toml"; }
required_rust() { sed -n 's/^rust-version = "\(.*\)"/\1/p' "$repo/Cargo.toml"; }
# Prints the version of Rust in a toolchain root, such as 1.99.1.
rust_in() { sed -n 's/^rustc \([0-9.]*\).*/\1/p' "$1/compilers"; }
is_older() { ! printf '%s\n' "$2" "$1" | sort --version-sort --check=quiet; }

# The date that binaries and packages bear: of the last commit, so that the same source gives the same bytes.
source_date() {
    if [ -n "${SOURCE_DATE_EPOCH:-}" ]; then
        printf '%s\n' "$SOURCE_DATE_EPOCH"
    else
        git -C "$repo" log -1 --format=%ct 2>/dev/null || die "git does not say when this source was committed" \
            "set SOURCE_DATE_EPOCH to its date, in seconds since 1970"
    fi
}

# Ends with the tail of $log, which the caller has set.
failed() {
    tail -n 15 "$log" | sed 's/^/    /' >&2
    die "$@" "the whole log: $log"
}

# Runs a command where every mount disappears with it, whatever way it ends. Without root, in a user
# namespace in which we are root and the sub-ids of /etc/subuid are everybody else.
private() {
    if [ "$(id -u)" = 0 ]; then
        unshare --mount -- "$@"
    else
        unshare --map-root-user --map-auto --mount -- "$@"
    fi
}

# Prints $HYPERNODE_DEBIAN_MIRROR, or the first of apt's own sources which is a Debian with our suite, asked for through
# apt with its proxies. What apt says goes to $log. `find_mirror SUITE OTHERWISE` looks for another suite.
find_mirror() {
    local uri file name=${1:-$suite}
    if [ -n "${HYPERNODE_DEBIAN_MIRROR:-}" ]; then
        echo "${2:-$HYPERNODE_DEBIAN_MIRROR}"
        return
    fi
    file=$cache/InRelease
    # shellcheck disable=SC2016 # apt fills the format in
    for uri in $(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 2>/dev/null | sort -u); do
        if /usr/lib/apt/apt-helper download-file "${uri%/}/dists/$name/InRelease" "$file" >>"$log" 2>&1 &&
            grep -qx 'Origin: Debian' "$file" && grep -qx "Codename: $name" "$file"; then
            rm -f "$file"
            echo "${uri%/}"
            return
        fi
    done
    rm -f "$file"
    echo "${2:-http://deb.debian.org/debian}"
}

# mmdebstrap does not read the host's apt.conf: what says how to reach a mirror is added to its options.
reaches_mirror() {
    local line
    local -n into=$1
    while IFS= read -r line; do
        into+=(--aptopt="$line")
    done < <(apt-config dump 2>/dev/null | grep -E '^Acquire::(https?|Retries|ForceIPv|Check-)')
}
