# Sourced by boards/deb and boards/deb-evm: what both of Debian's packages need.
# shellcheck shell=bash disable=SC2154 # $target and $options of the caller
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"
export LC_ALL=C

# Pinned, because it decides the bytes of a package.
version=3.8.0
tool=$cache/cargo-deb-$version
revision=${HYPERNODE_DEB_REVISION:-1}

# cargo-deb with its own xz, so that the same bytes come out on every machine.
install_cargo_deb() {
    [ ! -x "$tool/bin/cargo-deb" ] || return 0
    mkdir -p "$cache"
    (
        flock 9
        [ ! -x "$tool/bin/cargo-deb" ] || exit 0
        say "installing cargo-deb $version in $tool (two minutes, once)"
        cargo install --quiet --locked cargo-deb --version "$version" --features static-lzma --root "$tool" >&2 ||
            die "could not install cargo-deb $version" "it needs cargo, a C compiler, and crates.io or a mirror of it"
    ) 9>"$cache/cargo-deb.lock"
}

# The crates in a program, with the texts that their licenses want to see beside it.
licenses() {
    local crate manifest manifests
    manifests=$(cargo metadata --manifest-path "$repo/Cargo.toml" --locked --format-version 1 |
        grep -o '"manifest_path":"[^"]*"' | cut -d '"' -f 4)
    cargo tree --manifest-path "$repo/Cargo.toml" --package "$1" --locked --edges normal,no-proc-macro --prefix none "${target[@]}" "${features[@]}" |
        awk '$1 !~ /^hypernode/ { print $1 "-" substr($2, 2) }' | sort -u | while read -r crate; do
        manifest=$(grep "/$crate/Cargo.toml\$" <<<"$manifests")
        printf '\n==== %s, %s\n\n' "$crate" "$(sed -n 's/^license = "\(.*\)"/\1/p' "$manifest")"
        find "${manifest%/*}" -maxdepth 4 -type f \( -iname 'licen[cs]e*' -o -iname 'copyright*' -o -iname 'notice*' \) \
            -print0 | sort -z | xargs -0 -r cat
    done
}

# Prints the compilers that have built the program, as lines of Debian's changelog. boards/release compare reads them.
# Those of the other boards are left out, so that a new one of them does not change this package.
built_with() {
    local root others
    if [ ${#target[@]} -eq 0 ]; then
        echo "  * Built outside the toolchain root, for one machine alone."
        return
    fi
    root=$("$repo/boards/toolchain" | tail -n 1)
    case $gcc in
    aarch64-*) others='arm-linux|armhf|riscv64' ;;
    arm-*) others='aarch64|arm64|riscv64' ;;
    riscv64-*) others='aarch64|arm64|arm-linux|armhf' ;;
    x86_64-*) others='aarch64|arm64|arm-linux|armhf|riscv64' ;;
    esac
    echo "  * Built on $(dpkg --print-architecture)"
    grep -vE "$others" "$root/compilers" | sed 's/^/  * Built with /'
}

# Puts a program and its papers into $made, which the manifests name: begin_package NAME BINARY. One package at a time.
begin_package() {
    local release maintainer compilers
    install_cargo_deb
    SOURCE_DATE_EPOCH=$(source_date)
    export SOURCE_DATE_EPOCH
    release=$(source_version)-$revision
    maintainer=$(sed -n 's/^maintainer = "\(.*\)"/\1/p' "$repo/Cargo.toml")
    compilers=$(built_with)
    made=$repo/target/boards/deb
    mkdir -p "$made"
    exec 9>"$repo/target/boards/deb.lock"
    flock 9
    cp "$2" "$made/$1"
    licenses "$1" | gzip -9n >"$made/licenses.gz"
    gzip -9n <"$repo/CHANGELOG.md" >"$made/changelog.gz"
    gzip -9n >"$made/changelog.Debian.gz" <<END
$1 ($release) stable; urgency=medium

  * Made of the source of this date. What is new in it: changelog.gz.
$compilers

 -- $maintainer  $(date -u -R -d "@$SOURCE_DATE_EPOCH")
END
}

# Makes the package of a name, and sets $deb to its path and $size.
finish_package() {
    deb=$("$tool/bin/cargo-deb" --manifest-path "$repo/Cargo.toml" --package "$1" --no-build --no-strip --locked --quiet \
        --deb-revision "$revision" --output "$repo/target/boards/" "${target[@]}" "${options[@]}" | tail -n 1)
    [ -f "$deb" ] || die "cargo-deb made no package"
    # What Debian thinks of it. Overrides with their reasons are in the package.
    "$repo/boards/enter" lintian --allow-root --fail-on error,warning "/target/${deb##*/}" >&2 ||
        die "lintian finds fault with ${deb##*/}" "what it means: boards/enter lintian --allow-root --info /target/${deb##*/}"
    size=$(stat -c %s "$deb")
    say "${deb##*/}: $size bytes"
}
