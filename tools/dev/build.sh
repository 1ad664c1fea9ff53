# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
# What tools/quickstart and tools/chaos begin with; sourced in the project's folder.  Sets $build.
build=build/quickstart
log=build/quickstart.log
step() { printf '\n== %s\n' "$*"; }
run() { # what command...
	local what=$1
	shift
	if ! "$@" >>"$log" 2>&1; then
		printf '%s: %s failed; the end of %s:\n' "${0##*/}" "$what" "$log" >&2
		tail -n 20 "$log" >&2
		exit 1
	fi
}
build_product() {
	mkdir -p build
	: >"$log"
	step "installing the build dependencies (the log is $log)"
	run "installing the dependencies" tools/deps
	step "building (the log is $log)"
	[ -f "$build/build.ninja" ] || run "meson setup" meson setup "$build"
	run "building" ninja -C "$build"
}
