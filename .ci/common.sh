# shellcheck shell=bash
# What `run` and `tools` share. Both read this file in the root of the repository.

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

# Runs functions at the same time, each up to its first failure, and then prints their output. Many steps use one core,
# or wait for real servers.
together() {
    local lane status=0
    local -A pids
    for lane; do
        "$lane" >"$out/ci-$lane.log" 2>&1 &
        pids[$lane]=$!
    done
    for lane; do
        local log="$out/ci-$lane.log" skips=
        if wait "${pids[$lane]}" && skips=$(refuse_skips "$log"); then
            cat "$log"
        else
            echo "$skips" >>"$log"
            status=1 pids[$lane]=failed
        fi
    done
    for lane; do
        if [ "${pids[$lane]}" = failed ]; then cat "$out/ci-$lane.log"; fi
    done
    return "$status"
}

# Installs a package of conda-forge in a folder of its own. Usage: PROGRAM PACKAGE VERSION
from_conda() {
    [ -x "$out/conda/$2-$3/bin/$1" ] ||
        micromamba create --quiet --yes --prefix "$out/conda/$2-$3" --channel conda-forge "$2=$3"
}

# Sets `browser` to cargo's options for the tests in a browser. Commands with the same options
# share a build.
# shellcheck disable=SC2034 # The scripts that read this file use it.
find_browser() {
    browser=()
    if command -v chromium >/dev/null || [ -n "${LAB_CHROMIUM:-}" ]; then browser=(--features browser); fi
}

# The benchmarks have no tests. Their libraries turn on a feature with which cargo would compile
# the default packages a second time.
# shellcheck disable=SC2034 # The scripts that read this file use it.
workspace=(--workspace --exclude benches)
