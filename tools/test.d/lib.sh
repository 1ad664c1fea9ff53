# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
# Helpers for the steps of tools/test; see README.md here.
set -uo pipefail

total_passed=0 total_failed=0 total_skipped=0

count() {
	total_passed=$((total_passed + $1))
	total_failed=$((total_failed + $2))
	total_skipped=$((total_skipped + $3))
}

# $1 checks, described by $2, are left to --full.  They count as skipped, which CI allows.
defer() {
	[ "$1" -gt 0 ] || return 0
	echo "DEFERRED $1 $2"
	count 0 0 "$1"
}

counts() {
	printf 'passed %d failed %d skipped %d\n' "$total_passed" "$total_failed" "$total_skipped"
}

# Keep temporary stores in memory if there is space, so that parallel tests do not stall each
# other's flushes.  --full uses the disk.  The logs of failed tests are moved to $TS_LOGS/kept.
use_memory_tmpdir() {
	local free_kib
	free_kib=$(df -Pk /dev/shm | awk 'NR == 2 { print $4 }')
	[ "$TS_FULL" = 0 ] && [ "${free_kib:-0}" -ge $((10 << 20)) ] || return 0
	export TS_FORMAT_OPTIONS=--sparse # allocating them would take a fifth of the CPU time
	use_tmpdir /dev/shm
}

# Keep temporary stores in a new directory below $1.
use_tmpdir() {
	TMPDIR=$(mktemp -d "$1/ts.XXXX") || exit
	export TMPDIR
	chmod 755 "$TMPDIR"
	trap remove_tmpdir EXIT
}

remove_tmpdir() {
	mkdir -p "$TS_LOGS/kept"
	(cd "$TMPDIR" && find . -type f -name '*log' ! -name quorum.log -exec cp --parents -t "$TS_LOGS/kept" {} +)
	rm -rf "$TMPDIR" "/dev/shm/twinshore${TMPDIR//\//-}"-*
}

# Build the programs without the tests: $1 compiler, $2 directory, then options of meson setup.
# The array `targets` limits the build to those programs.  Huge pages spare clang many page faults.
targets=()
build_programs() {
	local compiler=$1 build=$2
	shift 2
	if ! command -v "$compiler" >/dev/null; then
		echo "SKIPPED $compiler 1"
		count 0 0 1
		return 1
	fi
	if command -v ccache >/dev/null; then compiler="ccache $compiler"; fi
	if { [ -f "$build/build.ninja" ] || CC=$compiler meson setup "$build" -Dwerror=true "$@"; } &&
		GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=0x400000 ninja -j "$(nproc)" -C "$build" "${targets[@]}"; then
		return 0
	fi
	echo "FAIL cannot build $build"
	count 0 1 0
	return 1
}

# Run a program that ends with a line "N passed, N failed, N skipped" (and FAILED before, with reasons).
program() {
	local out rc=0
	out=$(mktemp "$TS_LOGS/program.XXXXXX")
	"$@" >"$out" 2>&1 || rc=$?
	cat "$out"
	if [[ $(tail -n 1 "$out") =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed,\ ([0-9]+)\ skipped$ ]]; then
		count "${BASH_REMATCH[1]}" "${BASH_REMATCH[2]}" "${BASH_REMATCH[3]}"
		[ "$rc" = 0 ] || [ "${BASH_REMATCH[2]}" -gt 0 ] || count 0 1 0
	else
		echo "FAIL $1 (exit $rc)"
		count 0 1 0
	fi
	rm -f "$out"
}

# Run suite $2 of build $1 (further arguments go to meson test) and count.  A suite without tests
# fails.  With TS_QUICK=1 the tests that are in suite long, too, are left out; those in
# suite full run only with TS_FULL=1.
suite() {
	local build=$1 name=$2 base result
	shift 2
	if [ -z "$build" ]; then
		return 0
	fi
	base=$name-$(basename "$build")
	if [ "${TS_LANE:-}" = computes ]; then
		set -- --wrapper "$TS_ROOT/tools/test.d/aside" --logbase "$base" "$@"
		base=$base-aside # meson's name for the logs then
	else
		set -- --logbase "$base" "$@"
	fi
	rm -f "$build/meson-logs/$base.json"
	if [ "${TS_QUICK:-0}" = 1 ]; then
		set -- --no-suite long "$@"
	fi
	[ "$TS_FULL" = 1 ] || set -- --no-suite full "$@"
	meson test -C "$build" --no-rebuild --suite "$name" \
		--print-errorlogs "$@" </dev/null
	if [ ! -f "$build/meson-logs/$base.json" ]; then
		echo "FAIL no test of suite $name ran in $(basename "$build")"
		count 0 1 0
		return 0
	fi
	cp "$build/meson-logs/$base".* "$TS_LOGS/" 2>/dev/null
	result=$("$TS_ROOT/tools/test.d/count.py" "$build/meson-logs/$base.json") || result=""
	# The names of what failed, then the counts.
	sed '$d' <<<"$result"
	# shellcheck disable=SC2046
	count $(tail -n 1 <<<"${result:-0 1 0}")
	result=$(meson test -C "$build" --no-rebuild --list --suite "$name" | wc -l)
	defer $((result - $(wc -l <"$build/meson-logs/$base.json"))) "tests of suite $name"
}
