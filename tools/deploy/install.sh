#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# sh install.sh [PACKAGE...]: makes this directory a package source of the machine, upgrades the packages that it has,
# and installs the named ones.  The default is twinshore, if the machine has none of them.  Their dependencies come from
# Debian.  No service is started or restarted.
set -eu

here=$(cd "$(dirname "$0")" && pwd -P)
copy=/usr/local/share/twinshore/apt # apt reads it without privileges, also after this directory is gone

fail() {
	echo "cannot install Twinshore: $*" >&2
	exit 1
}

[ "$(id -u)" = 0 ] || fail "this needs root"
[ -e "$here/Release" ] || fail "$here is not the directory apt of a release"
built="$(sed -n 's/^Codename: //p' "$here/Release") $(sed -n 's/^Architectures: //p' "$here/Release")"
running="$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release) $(dpkg --print-architecture)"
[ "$built" = "$running" ] || fail "the packages are for $built, but this machine has $running"

umask 022
if [ "$here" != $copy ]; then
	rm -rf $copy
	mkdir -p $copy
	cp "$here"/* $copy
	chmod a+r $copy/*
fi
trust="Trusted: yes"
[ ! -e $copy/key.asc ] || trust="Signed-By: $copy/key.asc"
printf 'Types: deb\nURIs: file:%s\nSuites: ./\n%s\n' $copy "$trust" >/etc/apt/sources.list.d/twinshore.sources

offered=$(sed -n 's/^Package: //p' $copy/Packages)
for package in $offered; do
	case $(dpkg-query -W -f '${db:Status-Want}' "$package" 2>/dev/null) in
	install*) set -- "$@" "$package" ;;
	esac
done
[ $# != 0 ] || set -- twinshore
export DEBIAN_FRONTEND=noninteractive
apt-get -q update
apt-get -q -y install "$@"
