# shellcheck shell=bash
# What `run` and `tools` share. Both read this file in the root of the repository.
# `.ci/run labs` reads it in Bash 3 too.

say() { printf '\n== %s (after %d min %02d s)\n' "$*" $((SECONDS / 60)) $((SECONDS % 60)); }

skip() {
    echo "skipped: $*" | tee -a "$out/ci-skips.log"
    [ -z "${CI:-}" ]
}

# Scripts and tests that lack a program print "skipped: WHY" or "skipped, because WHY", and pass.
skip_line='\bskipped(: |, because )'
refuse_skips() {
    local found
    if [ -n "${CI:-}" ] && found=$(grep -aE "$skip_line" "$1"); then
        printf 'CI is set, so no check may be left out:\n%s\n' "$found"
        return 1
    fi
}

mkdir -p "${CARGO_TARGET_DIR:-target}"
out=$(cd "${CARGO_TARGET_DIR:-target}" && pwd)

# Each package is built once, so there is nothing to keep for a next build.
export CARGO_INCREMENTAL=0

# Installs a package of conda-forge in a folder of its own. Usage: PROGRAM PACKAGE VERSION
from_conda() {
    [ -x "$out/conda/$2-$3/bin/$1" ] ||
        micromamba create --quiet --yes --prefix "$out/conda/$2-$3" --channel conda-forge "$2=$3"
}

update_apt() {
    if [ -z "${is_apt_updated:-}" ]; then apt-get update && is_apt_updated=1; fi
}

# Installs a package of Debian if its program is missing. That needs root, so a failure is left to
# the check that lacks the program. Usage: PROGRAM PACKAGE
from_apt() {
    if command -v "$1" >/dev/null || ! command -v apt-get >/dev/null; then return; fi
    {
        update_apt
        apt-get install -y --no-install-recommends "$2"
    } >/dev/null 2>&1 || echo "apt-get could not install $2"
}

install_for_servers() {
    from_apt redis-cli redis-tools
    from_apt openssl openssl
    from_apt mkfs.ext4 e2fsprogs
    if command -v apt-get >/dev/null && ! command -v redis-server >/dev/null; then
        mkdir -p "$out/redis"
        (
            update_apt
            # Unpacked instead of installed, because Debian starts the service.
            cd "$out/redis" && apt-get download redis-server redis-tools
            for package in *.deb; do dpkg -x "$package" .; done
        ) >/dev/null 2>&1 || true
        # It needs the libraries that come with redis-tools, and only root can install these.
        if "$out/redis/usr/bin/redis-server" --version >/dev/null 2>&1; then
            PATH="$PATH:$out/redis/usr/bin"
        fi
    fi
    redis-server --version || skip "the tests with a real Redis, since it could not be installed"
}

install_new_redis() {
    if from_conda redis-server redis-server 8.8; then
        export NEW_REDIS_SERVER="$out/conda/redis-server-8.8/bin/redis-server"
    fi
}

install_browser() { [ -n "${LAB_CHROMIUM:-}" ] || from_apt chromium chromium; }

# shellcheck disable=SC2034 # The scripts that read this file use them.
newest_go=1.26 oldest_go=1.24

# Checks that a lab's skeleton compiles without warnings, and that its tests fail with a text.
# Usage: LAB FILTER TEXT
skeleton() {
    local lab=$1 filter=$2 expected=$3 log="$out/ci-$1.log"
    # The tests fail at once, so optimisation would only cost time. With the same settings, all
    # skeletons share one build of their dependencies.
    local settings=(
        '--config=profile.dev.package."*".debug-assertions=false'
        --config=profile.dev.package.{bincode,harness,labgob,labrpc,raft,rand_xoshiro,serde_core}.opt-level=0
    )
    if (cd "docs/labs/$lab" && CARGO_PROFILE_DEV_OPT_LEVEL=0 CARGO_TARGET_DIR="$out/labs" \
        cargo test --locked "${settings[@]}" "$filter" >"$log" 2>&1); then
        echo "$lab passes its tests, and should not"
        return 1
    fi
    if grep -q '^warning' "$log" || ! grep -q "$expected" "$log"; then cat "$log"; return 1; fi
}

# Runs these checks of cargo-deny.
deny() {
    if ! from_conda cargo-deny cargo-deny 0.19; then
        skip "micromamba could not install cargo-deny"
        return
    fi
    "$out/conda/cargo-deny-0.19/bin/cargo-deny" --workspace --locked \
        check --config .ci/deny.toml "$@"
}

# Sets `browser` to cargo's options for the tests in a browser. Commands with the same options
# share a build.
# shellcheck disable=SC2034 # The scripts that read this file use it.
find_browser() {
    browser=()
    if command -v chromium >/dev/null || [ -n "${LAB_CHROMIUM:-}" ]; then browser=(--features browser); fi
}

# The benchmarks have no tests. Their libraries turn on a feature with which cargo would compile
# the default packages a second time. `.ci/run designs` tests the packages `designs` and `scenarios`,
# in release.
# shellcheck disable=SC2034 # The scripts that read this file use it.
workspace=(--workspace --exclude benches --exclude designs --exclude scenarios)
