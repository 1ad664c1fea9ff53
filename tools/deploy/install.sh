#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# sh install.sh [PACKAGE...]: makes a release a package source of this machine, upgrades the packages that it has, and
# installs the named ones.  The default is twinshore, if the machine has none of them.  Their dependencies come from the
# system's own sources.  It asks nothing, and no service is started or restarted.
#
# A release has this script at its top and in the directories apt and rpm.  A machine needs only the one for its system.
set -eu
export LC_ALL=C
lock_wait_s=600

fail() {
	echo "cannot install Twinshore: $*" >&2
	exit 1
}

os_release() {
	sed -n "s/^$1=//p" /etc/os-release | tr -d "\"'"
}

# Sets $kind to the directory for this system.  Either package manager can be installed on the other's systems too.
choose_repository() {
	case " $(os_release ID) $(os_release ID_LIKE) " in
	*" debian "* | *" ubuntu "*) kind=apt index=Release manager=apt-get ;;
	*) kind=rpm index=repodata/repomd.xml manager=dnf ;;
	esac
	command -v $manager >/dev/null ||
		fail "$system has no $manager; the packages are for Debian, Ubuntu and RHEL, so install from source"
	from=$here
	[ -e "$from/$index" ] || from=$here/$kind
	[ -e "$from/$index" ] ||
		fail "$system needs the directory $kind of a release, but $here neither is nor has one"
}

check_glibc() {
	glibc=$(getconf GNU_LIBC_VERSION)
	[ "$(printf '%s\n' 'glibc 2.34' "$glibc" | sort -V | head -n 1)" = 'glibc 2.34' ] ||
		fail "$system has $glibc; the packages need Debian 12, Ubuntu 22.04, RHEL 9 or later"
}

# The package manager reads the copy without privileges, also after the release directory is gone.
copy_repository() {
	[ "$from" != "$copy" ] || return 0
	rm -rf "$copy.new"
	mkdir -p "$copy.new"
	cp -R "$from"/* "$copy.new"
	chmod -R a+rX "$copy.new"
	rm -rf "$copy"
	mv "$copy.new" "$copy"
}

is_installed() {
	if [ $kind = rpm ]; then
		rpm --quiet --query "$1"
	else
		dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null | grep -Eqv 'not-installed|config-files'
	fi
}

# Whether an installed package is older than that of the release.
is_outdated() {
	if [ $kind = rpm ]; then
		has=$(rpm --query --queryformat '%{VERSION}-%{RELEASE}\n' "$1" | sort -V | tail -n 1)
		offered=$(rpm --query --package --nosignature --queryformat '%{VERSION}-%{RELEASE}\n' "$from/$1"-[0-9]*.rpm)
		[ "$(printf '%s\n' "$has" "$offered" | sort -V | tail -n 1)" != "$has" ]
	else
		has=$(dpkg-query -W -f '${Version}' "$1")
		dpkg --compare-versions "$has" lt "$(sed -n "/^Package: $1\$/,/^\$/s/^Version: //p" "$from/Packages")"
	fi
}

# check_upgraded WHERE: both package managers can succeed without upgrading a package that is pinned.
check_upgraded() {
	for package in $present; do
		! is_outdated "$package" || fail "$package stays at version $has; remove it from $1, and try again"
	done
}

# Repeats a command while another program holds a lock.  apt can wait only for that of dpkg, not for those of its lists
# and downloads, and dnf does not wait for rpm.  Only the message tells this failure from others.
when_unlocked() {
	waiting=''
	while status=0; do
		{ errors=$("$@" 2>&1 >&3 3>&-); } 3>&1 && break
		status=$?
		lock=$(printf '%s\n' "$errors" | grep -E -m 1 "Could not get lock|can't create transaction lock") || break
		[ "$(date +%s)" -lt "$lock_deadline" ] || fail "the package manager is still busy after $lock_wait_s s: $lock"
		[ -n "$waiting" ] || echo "Waiting for another package manager: $lock"
		waiting=yes
		sleep 2
	done
	[ -z "$errors" ] || printf '%s\n' "$errors" >&2
	return "$status"
}

# Sets $present to those of the offered packages that are installed, and $default to what to add if none is named.
find_installed() {
	present='' default=twinshore
	for package; do
		is_installed "$package" || continue
		present="$present $package"
		[ "$package" = twinshore-libs ] || default=''
	done
}

check_holds() {
	held=''
	for package in $present; do
		[ "$(dpkg-query -W -f '${db:Status-Want}' "$package")" = hold ] || continue
		! is_outdated "$package" || held="$held $package"
	done
	[ -z "$held" ] || fail "older packages are on hold; run 'apt-mark unhold$held', and try again"
}

apt_install() {
	# apt refuses to continue after an interrupted dpkg.  If that still runs, apt reports its lock.
	[ -z "$(ls /var/lib/dpkg/updates)" ] || dpkg --force-confold --configure --pending || true
	apt-get -q -y -o DPkg::Options::=--force-confold --no-remove install "$@"
}

# shellcheck disable=SC2046,SC2086 # package names have no spaces
install_with_apt() {
	suite=$(sed -n 's/^Codename: //p' "$from/Release")
	built=$(sed -n 's/^Architectures: //p' "$from/Release")
	[ "$built" = "$(dpkg --print-architecture)" ] ||
		fail "the packages are for $built, but this machine has $(dpkg --print-architecture)"
	# Only the packages that were built on Debian 12 serve other systems.
	[ "$suite" = bookworm ] || [ "$suite" = "$(os_release VERSION_CODENAME)" ] ||
		fail "the packages are only for $suite, but this machine has $system; make the release without --suite"
	find_installed $(sed -n 's/^Package: //p' "$from/Packages")
	check_holds
	copy_repository
	source=/etc/apt/sources.list.d/twinshore.sources trust="Trusted: yes"
	[ ! -e "$copy/key.asc" ] || trust="Signed-By: $copy/key.asc"
	printf 'Types: deb\nURIs: file:%s\nSuites: ./\n%s\n' "$copy" "$trust" >$source

	[ $# != 0 ] || set -- $default
	export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 # Ubuntu's needrestart would restart services
	# Only our own source must work.  If a dependency needs one that does not, the installation says so.
	when_unlocked apt-get -q --error-on=any --no-list-cleanup -o Dir::Etc::SourceList=$source \
		-o Dir::Etc::SourceParts=/dev/null update
	when_unlocked apt-get -q update || echo "Some package sources have failed; continuing with the others." >&2
	when_unlocked apt_install "$@" $present
	check_upgraded "the pins in /etc/apt/preferences and preferences.d"
}

run_dnf() {
	when_unlocked dnf -y --best --setopt=exit_on_lock=0 '--setopt=*.skip_if_unavailable=1' \
		--setopt=twinshore.skip_if_unavailable=0 "$@"
}

# shellcheck disable=SC2046,SC2086
install_with_dnf() {
	ls "$from"/*."$(uname -m)".rpm >/dev/null 2>&1 || fail "$from has no packages for $(uname -m)"
	copy_repository
	trust="gpgcheck=0"
	[ ! -e "$copy/key.asc" ] || trust=$(printf 'gpgcheck=1\nrepo_gpgcheck=1\ngpgkey=file://%s/key.asc' "$copy")
	mkdir -p /etc/yum.repos.d
	printf '[twinshore]\nname=Twinshore\nbaseurl=file://%s\nmetadata_expire=0\nskip_if_unavailable=0\n%s\n' \
		"$copy" "$trust" >/etc/yum.repos.d/twinshore.repo
	# In spite of metadata_expire=0, dnf trusts a cache whose date is not in the past, as after a step of the clock.
	run_dnf --refresh --repo=twinshore makecache

	find_installed $(rpm --query --package --nosignature --queryformat '%{NAME}\n' "$copy"/*.rpm)
	[ $# != 0 ] || set -- $default
	[ -z "$present" ] || run_dnf upgrade $present
	check_upgraded "dnf's version locks and excludes"
	[ $# = 0 ] || run_dnf install "$@"
}

advise_on_firewall() {
	is_installed twinshore && firewall-cmd --state >/dev/null 2>&1 || return 0
	firewall-cmd --query-service=twinshore >/dev/null 2>&1 && return
	echo "firewalld is running. To open Twinshore's ports in the default zone, run:"
	echo "  firewall-cmd --reload && firewall-cmd --permanent --add-service=twinshore && firewall-cmd --reload"
}

here=$(cd "$(dirname "$0")" && pwd -P)
system=$(os_release PRETTY_NAME)
[ "$(id -u)" = 0 ] || fail "this needs root"
choose_repository
check_glibc
copy=/usr/local/share/twinshore/$kind
lock_deadline=$(($(date +%s) + lock_wait_s))
umask 022
# Two runs would delete each other's copy.
mkdir -p "${copy%/*}"
(umask 077 && touch "$copy.lock")
exec 9<"$copy.lock"
flock -w $lock_wait_s 9 || fail "another install.sh is still running after $lock_wait_s s"
if [ $kind = apt ]; then
	(install_with_apt "$@") </dev/null 9<&-
else
	(install_with_dnf "$@") </dev/null 9<&-
fi
advise_on_firewall
