# Sourced by the checks: how they get their tools, announce steps, and run them side by side.
# shellcheck shell=bash
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# CI works in a new clone. With a target directory that outlives it, dependencies are built only once.
if [ -n "${CI:-}" ] && [ ! -e target ]; then
    kept=${XDG_CACHE_HOME:-$HOME/.cache}/hypernode/target
    mkdir -p "$kept"
    ln -s "$kept" target
fi

step() { printf '\n== %s (after %d s)\n' "$*" "$SECONDS"; }

# skip_script 'WHAT IS MISSING; WHAT TO DO' ends a script that cannot run here. That is a failure unless .ci/skip allows it.
skip_script() {
    .ci/skip "$1" || exit 1
    exit 0
}

# needs_tools COMMAND:PACKAGE... skips the script unless these commands are there.
needs_tools() {
    local name
    for name in "$@"; do
        type "${name%:*}" >/dev/null 2>&1 || skip_script "$0 needs ${name%:*}; install Debian's package ${name#*:}"
    done
}

needs_namespaces() {
    unshare --net --pid --mount-proc --fork true 2>/dev/null ||
        skip_script "$0 cannot make namespaces; run it as root. A container also needs --privileged"
}

# Runs a command in a network that leads nowhere.
offline() { unshare --net sh -ec 'ip link set lo up; exec "$@"' offline "$@"; }

# Installs Debian's packages for the commands that are missing: COMMAND, or COMMAND:PACKAGE if the names differ.
# Scripts that run side by side could not share apt.
install_missing() {
    local name missing=()
    for name in "$@"; do type "${name%:*}" >/dev/null 2>&1 || missing+=("${name#*:}"); done
    [ ${#missing[@]} -gt 0 ] || return 0
    if [ "$(id -u)" = 0 ]; then
        apt-get -q update >/dev/null
        apt-get -q -y -o DPkg::Lock::Timeout=300 install --no-install-recommends "${missing[@]}" >/dev/null
    elif ! dpkg --status "${missing[@]}" >/dev/null 2>&1; then
        .ci/skip "$0 lacks tools; run it as root, or install Debian's packages ${missing[*]}"
    fi
}

# python_tools NAME PACKAGE==VERSION... prints the directory of a virtual environment with these packages, which is kept.
python_tools() {
    local tools
    tools=${XDG_CACHE_HOME:-$HOME/.cache}/hypernode/$1-$(cksum <<<"${*:2}" | cut -d ' ' -f 1)
    if [ ! -e "$tools/ready" ]; then
        # Debian's Python comes without venv.
        python3 -m venv --clear "$tools" ||
            { apt-get -q update && apt-get -q -y install python3-venv && python3 -m venv --clear "$tools"; } || return
        "$tools/bin/pip" install --quiet --disable-pip-version-check "${@:2}" || return
        touch "$tools/ready"
    fi >&2
    echo "$tools"
}

# conda_tool NAME VERSION prints the path of a program: the one on the PATH, or else conda-forge's, which is kept.
conda_tool() {
    local tools=${XDG_CACHE_HOME:-$HOME/.cache}/hypernode/$1-$2
    type -P "$1" && return
    if [ ! -x "$tools/bin/$1" ]; then
        type micromamba >/dev/null 2>&1 || { echo "install $1 or micromamba" >&2 && return 1; }
        micromamba create --quiet --yes --prefix "$tools" --channel conda-forge "$1=$2" >&2 || return
    fi
    echo "$tools/bin/$1"
}

# run_conda_tool NAME VERSION ARGUMENT... runs such a program, or skips the script if it cannot be had.
run_conda_tool() {
    local program
    program=$(conda_tool "$1" "$2") || skip_script "$0 needs $1; install it, or micromamba"
    "$program" "${@:3}"
}

# Runs each argument as a line of shell, all at once, and then shows what each has said. Fails if one has failed,
# or has taken longer than TIME_LIMIT.
side_by_side() (
    local logs at failed=0 jobs=() lines=("$@")
    logs=$(mktemp -d)
    # A run that is ended from outside still shows what the lines have said.
    trap 'kill "${jobs[@]}" 2>/dev/null || true; wait' INT TERM
    for at in "${!lines[@]}"; do
        timeout "${TIME_LIMIT:-30m}" bash -ec "${lines[at]}"$'\necho "took $SECONDS s"' >"$logs/$at" 2>&1 &
        jobs+=($!)
    done
    for at in "${!lines[@]}"; do
        wait "${jobs[at]}" || { failed=1; echo "FAILED: ${lines[at]}" >>"$logs/$at"; }
        printf -- '-- %s\n' "${lines[at]}"
        cat "$logs/$at"
    done
    rm -r "$logs"
    return "$failed"
)
