#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The part of `twinshore machine` that runs on a machine, and the install.sh of `twinshore init`.  The command appends
# its variables and the call of one function.  Each function can be repeated after an interruption at any line, and
# none erases a store.  Besides the shell they need only systemd, coreutils, util-linux, grep and sed.
# shellcheck disable=SC1003,SC2015,SC2154,SC2317,SC3013
set -eu
umask 022
PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin
export LC_ALL=C
etc=/etc/twinshore
site_file_kinds='taken authority sites settings crl events protect'
error_mark='@error ' hint_mark='@hint ' from_init='' from_directory=''

# fail CAUSE [HINT]
fail() {
	printf '%s%s\n' "$error_mark" "$(printf %s "$1" | tr '\n' ' ')" >&2
	[ -z "${2:-}" ] || printf '%s%s\n' "$hint_mark" "$2" >&2
	exit 1
}

# must COMMAND...: fails with the end of the command's output.
must() {
	said=$("$@" 2>&1 </dev/null) || fail "$(printf '%s\n' "${said:-$1 failed}" | tail -n 4)" "Correct that, and repeat this command."
}

# fact KEY: passes standard input to the command.
fact() {
	sed "s/^/@$1 /"
	echo
}

enter_work_directory() {
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	trap 'exit 1' HUP INT PIPE TERM
	cd "$work"
}

receive_files() {
	enter_work_directory
	while read -r bytes file; do
		[ "$bytes" != end ] || return 0
		mkdir -p "$(dirname "$file")"
		head -c "$bytes" >"$file"
	done
	fail "the connection was lost"
}

use_own_directory() {
	error_mark='cannot install: ' hint_mark='  ' from_directory=yes
	cd "$(dirname "$0")"
}

have() {
	command -v "$1" >/dev/null
}

same_file() {
	[ -e "$1" ] && [ -e "$2" ] && [ "$(cat "$1")" = "$(cat "$2")" ]
}

# stage FILE DESTINATION MODE: a replaced file keeps its owner and mode.
stage() {
	mkdir -p "$(dirname "$2")"
	install -m 600 "$1" "$2.new"
	if [ -e "$2" ]; then
		chown --reference="$2" "$2.new"
		chmod --reference="$2" "$2.new"
	else
		[ "$3" != 640 ] || chgrp "$(service_user)" "$2.new"
		chmod "$3" "$2.new"
	fi
	sync "$2.new"
}

put() {
	stage "$@"
	mv "$2.new" "$2"
}

set_aside() {
	[ ! -e "$1" ] || mv --backup=numbered -T "$1" "$1.replaced"
}

service_user() {
	if id twinshore >/dev/null 2>&1; then echo twinshore; else echo root; fi
}

config_file() {
	case $service in
	twinshored) echo $etc/twinshored.yaml ;;
	twinshore-witness) echo $etc/witness.yaml ;;
	*)
		own=${XDG_CONFIG_HOME:-$HOME/.config}/twinshore/client.yaml
		if [ -n "${admin:-}" ] && [ -e "$own" ]; then echo "$own"; else echo $etc/client.yaml; fi
		;;
	esac
}

version_of() {
	"$1" --version 2>/dev/null | sed -n '1s/^[^ ]* \([0-9][^ ]*\).*/\1/p'
}

probe() {
	date +%s | fact time
	version_of "${service:-twinshore}" | fact version
	uname -n | sed 's/\..*//' | fact hostname
	config_file | fact file
	[ ! -e "$(config_file)" ] || fact config <"$(config_file)"
	[ "$service" != twinshored ] || twinshored --check 2>/dev/null | sed -n 's/^ *prefix:/prefix:/p' | fact prefix
}

from_home() {
	case $1 in \~/*) echo "$HOME/${1#??}" ;; *) echo "$1" ;; esac
}

read_certificates() {
	[ ! -e "$(from_home "$ca")" ] || fact ca <"$(from_home "$ca")"
	[ ! -e "$(from_home "$cert")" ] || fact cert <"$(from_home "$cert")"
}

# The key proves that the machine holds the certificate.  An interrupted replace_pair has moved only the key.
read_certificate_holder() {
	[ -e "$key.new" ] || [ ! -e "$cert.new" ] || cert=$cert.new
	{
		sed -n '/|--/{s/.* //; h}; /32 host LOCAL/{g; p}' /proc/net/fib_trie
		[ ! -e /proc/net/if_inet6 ] || cut -d ' ' -f 1 /proc/net/if_inet6
	} | tr '\n' ' ' | fact addresses
	for file in "$etc"/*.key; do basename "$file" .key; done | tr '\n' ' ' | fact servers
	fact cert <"$cert"
	[ ! -e "$key" ] || fact key <"$key"
}

run_command() {
	eval "set -- $words"
	twinshore --json --client-config /dev/null --admin "${socket:-/run/twinshore/admin.sock}" "$@" 2>/dev/null | fact json
}

install_release() {
	installer=release/install.sh
	[ -e $installer ] || installer=release/apt/install.sh
	# shellcheck disable=SC2086
	must sh $installer $package
	printf '%s\n' "$said" | sed -n '/^firewalld is running/,$p' | tr '\n' ' ' | fact advice
	found=$(version_of "${service:-twinshore}")
	[ "$found" = "$version" ] || fail "${service:-twinshore} has version ${found:-none} instead of $version" \
		"Remove any installation from source, which hides the packages."
}

check_address() {
	advice="Correct the address, or the login that --ssh names."
	[ "$host" = "$main_host" ] || advice="Configure that address, or name the one that replaces it with --address $host=NEW."
	case $host in
	*:*) grep -qs "^$host_hex " /proc/net/if_inet6 ;;
	127.*) ;;
	*[!0-9.]*) getent ahosts "$host" >/dev/null || fail "the name $host does not resolve there" ;;
	*) grep -A 2 -x -- " *|-- $host" /proc/net/fib_trie | sed -n '2,${/|--/q;p}' | grep -q '/32 host LOCAL' ;;
	esac || fail "the machine does not have the address $host" "$advice"
}

check_ports() {
	for port in $ports; do
		if grep -Eqs "^ *[0-9]+: [0-9A-F]+:$(printf %04X "$port") [0-9A-F:]+ 0A " /proc/net/tcp /proc/net/tcp6; then
			fail "port $port is in use" "Stop the program that uses it, or add another port to the address."
		fi
	done
}

is_store() {
	twinshore store inspect "$1" superblock >/dev/null 2>&1 </dev/null
}

has_magic() {
	head -c 8 "$1" 2>/dev/null | grep -qF '!TWSSUP1'
}

# has_zeroes PATH OFFSET BYTES: what cannot be read does not count.
has_zeroes() {
	[ "$(dd if="$1" bs=1M iflag=skip_bytes,count_bytes skip="$2" count="$3" status=none | tr -cd '\0' | wc -c)" = "$3" ]
}

# The test of `store format`, for a machine that may not have that command yet.  The command repeats it before it
# writes, and also reads the places of the superblocks.
is_blank() {
	if [ -b "$1" ]; then size=$(blockdev --getsize64 "$1"); else size=$(stat -L -c %s "$1"); fi
	end_bytes=$((8 << 20))
	[ "$size" -ge $((64 << 20)) ] ||
		fail "$1 is smaller than 64 MiB, and is never erased" "Remove or enlarge it, or name another with --store."
	has_zeroes "$1" 0 $end_bytes && has_zeroes "$1" $((size / 4096 * 4096 - end_bytes)) $end_bytes
}

# refuse_content PATH WHAT [ALTERNATIVE]
refuse_content() {
	erase="run: twinshore store format --force '$(printf %s "$1" | sed "s/'/'\\\\''/g")'"
	have twinshore || erase="install Twinshore and $erase"
	fail "$1 contains $2, which is never erased" "Name another with --store.${3:+ $3} To erase it, log in there and $erase"
}

# A store has incarnation 0 until it is first opened for writing.  A successor may keep the store of its predecessor,
# and then needs only the differences.
check_content() {
	if superblock=$(twinshore store inspect "$1" superblock 2>&1 </dev/null); then
		[ -n "$replacing$resuming" ] || printf %s "$superblock" | grep -qw 'incarnation=0' ||
			refuse_content "$1" "a Twinshore store that has been used" \
				"To keep its groups, add it to 'stores' later, and run 'twinshore group adopt'."
	elif has_magic "$1"; then
		# Without the packages, the check follows their installation.
		! have twinshore || fail "$(printf %s "$superblock" | tail -n 2)" "Correct that, or name another with --store."
	elif ! is_blank "$1"; then
		# The store of a predecessor can have lost its first superblock.
		[ -n "$replacing" ] && ! have twinshore && ! blkid -p "$1" >/dev/null 2>&1 ||
			refuse_content "$1" "other data"
	fi
}

# A new store must not land on the system disk because the data disk is not mounted yet.
check_mounts() {
	while read -r mount && read -r store; do
		[ -s "$store" ] || mountpoint -q "$mount" ||
			fail "$store was on a filesystem of its own, and nothing is mounted at $mount" \
				"Mount the data disk there, also in /etc/fstab, or name the place of the store with --store."
	done <<-END
		$mounts
	END
}

# inspect_stores PART...: a store that cannot be read is an error, because it may still have the data.
inspect_stores() {
	while read -r _ store; do
		[ -n "$store" ] || continue
		found=null
		if ! have twinshore; then
			[ ! -b "$store" ] && [ ! -s "$store" ] || echo yes | fact unread
		elif is_store "$store"; then
			found=$(twinshore --json store inspect "$store" "$@" 2>/dev/null </dev/null) ||
				fail "the store $store cannot be read" "Run 'twinshore store check' on it there, or name only the others with --store."
		fi
		printf '{"path": "%s", "content": %s},\n' "$store" "$found" | fact json
	done <<-END
		$stores
	END
}

list_stores() {
	if systemctl is-active --quiet "$service"; then echo yes | fact running; else inspect_stores superblock; fi
}

# An interrupted run may have started the successor on the stores that it had checked.
list_copies() {
	if ! systemctl is-active --quiet "$service"; then
		inspect_stores superblock floors groups
	elif same_file cert.pem "$etc/$name.pem" && same_file config.yaml "$(config_file)"; then
		echo yes | fact running
	else
		fail "$service is using its stores" "Stop it, and repeat this command."
	fi
}

check_stores() {
	check_mounts
	needed=0
	while read -r bytes store; do
		[ -n "$store" ] || continue
		[ "$bytes" != 0 ] || [ -b "$store" ] || fail "$store is not a block device" "Name another with --store."
		if [ -b "$store" ] || [ -s "$store" ]; then
			[ ! -d "$store" ] || fail "$store is a directory" "Name a file in it with --store."
			check_content "$store"
		elif [ -L "$store" ]; then
			fail "$store is a link to a missing or empty file" "Mount its disk, or name the file itself with --store."
		else
			dir=$store
			until [ -d "$dir" ]; do dir=$(dirname "$dir"); done
			[ "$(stat -c %d "$dir")" = "${device:-}" ] || needed=0
			device=$(stat -c %d "$dir")
			needed=$((needed + bytes))
			free=$(($(stat -f -c '%a * %S' "$dir") + $(stat -c '%b * %B' "$store.unformatted" 2>/dev/null || echo 0)))
			[ "$free" -ge $needed ] ||
				fail "$dir has $((free >> 20)) MiB free, and the store needs $((needed >> 20)) MiB" \
					"Pass a smaller --store-size, or another --store."
		fi
	done <<-END
		$stores
	END
}

# The files of the other members have our name too, in their lists.
config_is_ours() {
	start="^[\"']?name"
	[ "$service" != twinshored ] || start="^([^#]*[ {,])?[\"']?site"
	grep -Eq "${start}[\"']?: *[\"']?${name}[\"']? *([,}#]|\$)" "$(config_file)"
}

# The new certificate marks the machine as ours: what is there besides it, an interrupted run has left.
check_server() {
	resuming=''
	! same_file cert.pem "$etc/$name.pem" || resuming=yes
	have systemctl || fail "the machine has no systemd"
	if [ -e $etc/ca.pem ] && ! grep -qF "$(sed -n 2p own-ca.pem)" $etc/ca.pem; then
		fail "$etc/ca.pem belongs to another cluster" "Uninstall that cluster's files first."
	fi
	if [ -e "$(config_file)" ] && [ -z "$resuming" ]; then
		[ -n "$replacing" ] && config_is_ours ||
			fail "$(config_file) exists" "If the machine has left its cluster, delete that file and the store."
	fi
	while read -r host host_hex; do
		[ -z "$host" ] || check_address
	done <<-END
		$hosts
	END
	while read -r file; do
		case $file in '' | "$etc/ca.pem" | "$etc/$name.pem" | "$etc/$name.key") continue ;; esac
		[ -e "$file" ] || fail "$file, which it needs for etcd, does not exist" "Put it there, and repeat this command."
	done <<-END
		$credentials
	END
	# The member's own daemon holds the ports and the stores.
	! systemctl is-active --quiet "$service" || [ -z "$replacing$resuming" ] || return 0
	check_ports
	check_stores
}

# On a new system, the service user can have another number than the one that owns a surviving store.
adopt_store() {
	former=$(stat -L -c %u "$store")
	[ "$former" = 0 ] || chown --from="$former" "$user:" "$dir"
	for file in "$store".* "$state"; do
		[ ! -e "$file" ] || chown -R -h --from="$former" "$user:" "$file"
	done
}

# The unit provides only /var/lib/twinshore.
create_state_directories() {
	while read -r dir; do
		case $dir/ in / | /dev/* | /var/lib/twinshore/*) continue ;; esac
		[ -d "$dir" ] || install -d -m 700 -o "$user" -g "$user" "$dir"
		writable="$writable \"$dir\""
	done <<-END
		$state_dirs
		${site_files%/*}
	END
}

create_stores() {
	user=$(service_user) writable=''
	while read -r bytes store; do
		[ -n "$store" ] || continue
		if [ "$bytes" = 0 ] || [ -b "$store" ]; then
			is_store "$store" || must twinshore store format "$store"
			continue
		fi
		dir=$(dirname "$store")
		[ -d "$dir" ] || install -d -m 700 -o "$user" -g "$user" "$dir"
		[ ! -s "$store" ] || adopt_store
		runuser -u "$user" -- test -w "$dir" </dev/null ||
			fail "$dir is not writable by the user $user" "Change its owner, and repeat this command."
		if [ ! -s "$store" ]; then
			rm -f "$store.unformatted"
			must twinshore store format "$store.unformatted" --size "$bytes"
			mv "$store.unformatted" "$store"
		elif ! is_store "$store"; then
			must twinshore store format "$store"
		fi
		chown "$user:" "$store"
		case $store in /var/lib/twinshore/*) ;; *) writable="$writable \"-$dir\"" ;; esac
	done <<-END
		$stores
	END
	create_state_directories
	[ -n "$writable" ] || return 0
	printf '[Service]\nReadWritePaths=%s\n' "${writable# }" >store.conf
	put store.conf "/etc/systemd/system/$service.service.d/${drop_in:-store}.conf" 644
	must systemctl daemon-reload
}

# listed_as PATH: its name among the lines of $listed.
listed_as() {
	printf '%s\n' "$listed" | while read -r other; do
		[ ! "$other" -ef "$1" ] || printf '%s\n' "$other"
	done | head -n 1
}

# The link of a physical volume comes from the content, which a store replaces.
stable_name() {
	case $1 in /dev/mapper/* | /dev/disk/by-id/*) ;; *)
		for link in /dev/disk/by-id/*; do
			case $link in */lvm-pv-uuid-* | *[\\%\"\ ]*) continue ;; esac
			[ ! "$link" -ef "$1" ] || {
				set -- "$link"
				break
			}
		done
		;;
	esac
	printf '%s\n' "$1"
}

name_device() {
	found=$(listed_as "$path")
	[ ! -b "$path" ] || printf '%s\n' "${found:-$(stable_name "$path")}" | fact name
}

# link_stores CERTIFICATE
# A directory is written without a look at the machine's disks, so their links are put into config.yaml here.  A comment
# keeps each typed name for machine_devices.c, and for a repetition, by when that name can lead to another disk.
link_stores() {
	linked=''
	while read -r bytes store; do
		[ -n "$store" ] || continue
		link=$store
		if same_file "$1" "$etc/$name.pem" && [ -e "$(config_file)" ]; then
			link=$(grep -F "# Typed as $store=" "$(config_file)" | cut -d = -f 2-)
		elif [ -b "$store" ]; then
			link=$(stable_name "$store")
		fi
		if [ "${link:-$store}" != "$store" ]; then
			sed -i -E "/^#/!s%([[ '\",])$store([]'\", ]|\$)%\1$link\2%" config.yaml
			! grep -qF "$link" config.yaml || {
				grep -qxF "# Typed as $store=$link" config.yaml || printf '\n# Typed as %s\n' "$store=$link" >>config.yaml
				store=$link
			}
		fi
		linked="$linked$bytes $store
"
	done <<-END
		$stores
	END
	stores=$linked
}

# refuse_unlisted_store PATH ALTERNATIVE
refuse_unlisted_store() {
	{ [ -b "$1" ] || [ -f "$1" ]; } && [ -z "$(listed_as "$1")" ] && has_magic "$1" || return 0
	found=$(twinshore store inspect "$1" groups 2>/dev/null </dev/null | sed -n 's/.* group=\([^ ]*\).*/\1/p' | head -n 3 | paste -s -d ' ')
	[ -z "$found" ] || fail "it misses its store $missing, and $1 has a store with groups such as $found" \
		"If that disk has a new name, put $(stable_name "$1") in place of $missing in $(config_file) there, and restart twinshored. $2"
}

# The kernel renames a disk only among those of its driver.  A link can change too, and does not tell the driver.
find_missing_store() {
	refuse_unlisted_store "$new" "Otherwise name a blank disk with --store."
	case $missing in /dev/disk/*) stacked='' ;; *) stacked='md loop' ;; esac
	for driver in sd vd xvd nvme $stacked; do
		case $force$missing in "/dev/$driver"* | /dev/disk/*) ;; *) continue ;; esac
		for disk in "/dev/$driver"*; do
			refuse_unlisted_store "$disk" "If it is another disk, add --force."
		done
	done
}

check_new_store() {
	replacing='' resuming='' mounts=''
	check_stores
	read -r bytes store <<-END
		$stores
	END
	if [ -b "$store" ]; then blockdev --getsize64 "$store"; elif [ -s "$store" ]; then stat -L -c %s "$store"; else echo "$bytes"; fi | fact size
}

create_new_store() {
	state='' state_dirs='' site_files='' drop_in=store-$(printf %s "${stores#* }" | cksum | cut -d ' ' -f 1)
	check_new_store
	create_stores
	[ -z "$writable" ] || echo yes | fact sandbox
}

has_registry() {
	[ -e "$1.taken" ] || [ -e "$1.authority" ]
}

is_device() {
	case $1 in /dev/shm/*) false ;; /dev/*) ;; *) false ;; esac
}

# is_on_old_disk DIRECTORY: unless that is the system's disk, which stays.
is_on_old_disk() {
	! is_device "$old" && disk=$(stat -L -c %d "$(dirname "$old")" 2>/dev/null) &&
		[ "$disk" != "$(stat -L -c %d /var/lib)" ] && [ "$disk" = "$(stat -L -c %d "$1" 2>/dev/null)" ]
}

# As the daemon does, which cannot be asked while its disk is dead.
locate_site_files() {
	marked=''
	while [ -z "$site_files" ] && read -r store && [ -n "$store" ]; do
		if is_device "$store"; then prefix=$own; else prefix=$store; fi
		! has_registry "$prefix" || site_files=$store
		[ -n "$marked" ] || marked=$(readlink "$store.site") || true
	done <<-END
		$stores
	END
	site_files=${site_files:-${marked:-$old}}
	printf %s "$site_files" | fact found
	[ -z "$state" ] || [ -n "$(ls -A "$state" 2>/dev/null)" ] || echo yes | fact state_lost
	! is_on_old_disk "${own%/*}" && ! is_on_old_disk "$state" || echo yes | fact state_on_disk
	! is_device "$site_files" || return 0
	! is_on_old_disk "$(dirname "$site_files")" || echo yes | fact on_disk
	cat "$site_files.taken" >/dev/null 2>&1 || echo yes | fact lost
}

# The unit would not start with a directory in its sandbox whose disk is dead or gone.
release_old_directory() {
	dir=$(dirname "$old")
	! grep -qF "$dir" config.yaml || return 0
	for file in "/etc/systemd/system/$service.service.d"/store*.conf; do
		[ -e "$file" ] || continue
		sed "s/ *\"-\?$(printf %s "$dir" | sed 's/[][\\.*^$/]/\\&/g')\"//; /^ReadWritePaths= *\$/d" "$file" >edited
		same_file edited "$file" && continue
		put edited "$file" 644
		must systemctl daemon-reload
	done
}

# The originals stay.  Of a dead disk we take what can still be read.
copy_site_files() {
	for kind in $site_file_kinds; do
		[ "$from" != "$to" ] || break
		set_aside "$to.$kind"
		[ ! -e "$from.$kind" ] || cp -a "$from.$kind" "$to.$kind" || {
			rm -rf "$to.$kind"
			[ -n "$lost" ] || return 1
		}
	done
	sync -f "${to%/*}"
}

set_stores() {
	reconfigure config.yaml "$(config_file)"
	release_old_directory
}

# A lost connection must not leave the daemon stopped, because the next command would take its stores for dead.
set_stores_and_restart() {
	must "$service" --check --config config.yaml
	trap '' HUP PIPE
	if [ -n "$from" ]; then
		must systemctl stop "$service"
		said=$(copy_site_files 2>&1) || {
			systemctl start --no-block "$service"
			fail "$said" "Correct that, and repeat this command."
		}
	fi
	put config.yaml "$(config_file)" 644
	release_old_directory
	restart_service
}

# The roster that a site has saved, and its part of the quorum, belong to one membership.
forget_membership() {
	[ -z "$state" ] || [ -z "$(ls -A "$state" 2>/dev/null)" ] || {
		old=$(mktemp -d "$state.replaced.XXXXXX")
		for file in "$state"/*; do
			case $stores in *" $file"*) ;; *) [ ! -e "$file" ] || mv "$file" "$old" ;; esac
		done
	}
	set_aside "/var/lib/twinshore/$name.sites"
	while read -r _ store; do
		[ -z "$store" ] || set_aside "$store.sites"
		# The site's files may have been lost with another disk.
		[ ! -L "$store.site" ] || [ -e "$(readlink "$store.site").taken" ] || [ -e "$(readlink "$store.site").authority" ] || rm "$store.site"
	done <<-END
		$stores
	END
}

# A founder's stores are unused, so these files are those of an earlier cluster, whose groups and settings would return.
forget_cluster() {
	while read -r _ store; do
		[ -n "$store" ] || continue
		if is_device "$store"; then prefix=/var/lib/twinshore/$name; else prefix=$store; fi
		for kind in $site_file_kinds; do set_aside "$prefix.$kind"; done
		(state=${prefix%/*}/quorum && forget_membership)
	done <<-END
		$stores
	END
}

install_server() {
	have "$service" || fail "$service is not installed" "Install the package twinshore first."
	[ -z "$from_directory" ] || [ -n "$from_init" ] || link_stores cert.pem
	check_server
	if [ -z "$resuming" ] || ! same_file config.yaml "$(config_file)"; then
		! systemctl is-active --quiet "$service" || must systemctl stop "$service"
		check_stores
	fi
	if [ -z "$resuming" ]; then
		[ -z "${founding:-}" ] || forget_cluster
		[ -n "$from_init" ] || forget_membership
		set_aside "$(config_file)"
		put key.pem "$etc/$name.key" 640
		put cert.pem "$etc/$name.pem" 644
	fi
	# A witness on the same machine may have its revocation list in this file.
	[ "$service" = twinshored ] && [ -e $etc/witness.yaml ] && [ -e $etc/ca.pem ] || put ca.pem $etc/ca.pem 644
	[ ! -e ca-crl.pem ] || put ca-crl.pem $etc/ca-crl.pem 644
	put config.yaml "$(config_file)" 644
	must "$service" --check
	systemctl is-active --quiet "$service" || create_stores
	must systemctl enable "$service"
	# The command itself waits until the member has joined.
	if [ -n "$from_init" ]; then must systemctl start "$service"; else must systemctl start --no-block "$service"; fi
}

show_log() {
	journalctl --quiet --no-pager --output cat --lines 2 --unit "$service" 2>/dev/null | tr '\n' ' ' | fact log
}

withdraw_server() {
	show_log
	must systemctl disable --now "$service"
	forget_membership
}

retire_server() {
	must systemctl disable --now "$service"
	set_aside "$(config_file)"
}

check_client() {
	dir=$etc/client
	if [ -e $dir/ca-cert.pem ] && ! grep -qF "$(sed -n 2p own-ca.pem)" $dir/ca-cert.pem; then
		fail "$dir belongs to another cluster" "Use --output, and pass that directory to 'attach --tls-certs'."
	fi
}

client_state() {
	{ cat "$dir"/*.pem && sort $etc/client.yaml; } 2>/dev/null | cksum
}

install_client() {
	check_client
	before=$(client_state)
	[ -e $dir/ca-cert.pem ] || put own-ca.pem $dir/ca-cert.pem 600
	[ ! -e ca-crl.pem ] || put ca-crl.pem $dir/ca-crl.pem 600
	key=$dir/client-key.pem cert=$dir/client-cert.pem
	[ ! -e key.pem ] || replace_pair
	set_client_key nbd_certs client
	set_client_sites
	[ "$(client_state)" != "$before" ] || echo yes | fact same
}

# set_client_key KEY VALUE
set_client_key() {
	{
		[ ! -e $etc/client.yaml ] ||
			sed '1s/^\xEF\xBB\xBF//; /^[^ \t\r#-]/h; x; /^["'\'']\?'"$1"'\b/{x; d}; x; /^\.\.\.\s*$/d; $a\' $etc/client.yaml
		printf '%s: %s\n' "$1" "$2"
	} >client.yaml
	put client.yaml $etc/client.yaml 644
}

set_client_sites() {
	set_client_key nbd_sites "[$sites]"
}

# take FILE NAME DESTINATION: a file of `init` is from the first day, so it must not replace another.
take() {
	[ ! -e "$3" ] || same_file "$origin/$1" "$3" || fail "$3: a different file exists"
	cp "$origin/$1" "$2"
}

use_init_directory() {
	use_own_directory
	origin=$PWD from_init=yes
	enter_work_directory
}

# The administrator may have edited the configuration, and a reinstalled machine may still have its store.
install_init_server() {
	hosts='' ports='' mounts='' state='' state_dirs='' site_files='' credentials='' replacing=yes
	cp "$origin/$(basename "$(config_file)")" config.yaml
	link_stores "$origin/$name.pem"
	[ ! -e "$(config_file)" ] || same_file config.yaml "$(config_file)" || fail "$(config_file): a different file exists"
	take ca.pem ca.pem $etc/ca.pem
	take "$name.pem" cert.pem "$etc/$name.pem"
	take "$name.key" key.pem "$etc/$name.key"
	[ ! -e "$origin/ca-crl.pem" ] || [ -e $etc/ca-crl.pem ] || cp "$origin/ca-crl.pem" .
	cp ca.pem own-ca.pem
	install_server
}

install_init_client() {
	take ca-cert.pem own-ca.pem $etc/client/ca-cert.pem
	take client-cert.pem cert.pem $etc/client/client-cert.pem
	take client-key.pem key.pem $etc/client/client-key.pem
	sites=$(sed -n 's/^nbd_sites: *\[\(.*\)\].*/\1/p' "$origin/client.yaml")
	[ -n "$sites" ] || fail "client.yaml has no line 'nbd_sites: [ADDRESS, ...]'"
	! grep -s '^nbd_' $etc/client.yaml | grep -qvxF -e 'nbd_certs: client' -e "nbd_sites: [$sites]" ||
		fail "$etc/client.yaml has other nbd_sites or nbd_certs"
	install_client
}

# A site of this cluster gets no addresses, so that commands about "this site" use its socket.
install_init_admin() {
	dir=${XDG_CONFIG_HOME:-$HOME/.config}/twinshore
	cd "$origin"
	[ ! -e "$dir/client.yaml" ] || same_file ca-cert.pem "$dir/ca-cert.pem" ||
		fail "$dir/client.yaml belongs to another cluster" "Set TWINSHORE_CLIENT_CONFIG=$origin/client.yaml instead."
	install -D -m 600 -t "$dir" client.yaml ca-cert.pem client-cert.pem client-key.pem
	if [ -e $etc/twinshored.yaml ] && same_file ca-cert.pem $etc/ca.pem; then
		sed -i '/^addresses:/d; /^  - /d' "$dir/client.yaml"
	fi
}

replace_pair() {
	mode=600
	[ -z "$service" ] || mode=640
	stage key.pem "$key" $mode
	stage cert.pem "$cert" $mode
	chmod a+r "$cert.new" # a site on this machine reports it
	mv "$key.new" "$key"
	mv "$cert.new" "$cert"
}

install_certificate() {
	key=$(from_home "$key") cert=$(from_home "$cert")
	[ -e "$key" ] && [ -e "$cert" ] || fail "$key or $cert does not exist" "Copy the two files over the old ones yourself."
	key=$(realpath "$key") cert=$(realpath "$cert")
	replace_pair
	[ -z "$service" ] || must "$service" --check
}

# reconfigure FILE DESTINATION: the old content returns if the daemon would not start with the new one.
reconfigure() {
	[ ! -e "$2" ] || cp "$2" before
	put "$1" "$2" 644
	if ! said=$("$service" --check 2>&1); then
		[ ! -e before ] || put before "$2" 644
		fail "$said"
	fi
	! systemctl is-active --quiet "$service" || must systemctl reload "$service"
}

install_revocations() {
	if [ -n "$service" ]; then reconfigure list "$path"; else put list "$path" 600; fi
}

# A file of lists must not be empty.  That of a witness stays, because a site on its machine may use it too.
remove_revocations() {
	if [ -z "$service" ]; then
		rm -f "$path"
		return
	fi
	sed '/^  *crl: /d' "$(config_file)" >edited
	! same_file edited "$(config_file)" ||
		fail "its tls.crl is not on a line of its own" "Delete that key, reload, and repeat this command."
	reconfigure edited "$(config_file)"
}

add_revocations() {
	path=$("$service" --check | sed -n "s/^  \(ca\|crl\): '\(.*\)'\$/\2/p" | tail -n 1)
	[ -n "$path" ] || fail "$service has no valid configuration with TLS"
	cat "$path" ca-crl.pem >list
	install_revocations
}

# Only the layout that twinshore writes is edited.
allow_client() {
	sed "/^  allow: *\(#.*\)\{0,1\}\$/{n; s/^    - /    - '$client'\n&/}" "$(config_file)" >edited
	! same_file edited "$(config_file)" ||
		fail "its nbd.allow is not a list with one item per line" "Add $client to that list, reload, and repeat this command."
	reconfigure edited "$(config_file)"
}

# The hold space has the section's name.  The quorum overrides quorum.members, whose change would ask for a restart.
move_peer() {
	entry="name: *[\"']?${peer}[\"']? *,([^}]*,)? *"
	sed -E "/^[a-z]/h; x; /^quorum:/{x; b}; x
		s/(${entry}quorum_address: *)[^,}]*/\1'$quorum_address'/
		s/(${entry}address: *)[^,}]*/\1'$address'/" "$(config_file)" >edited
	reconfigure edited "$(config_file)"
}

reload_service() {
	must systemctl reload "$service"
}

# A process runs an old version if an installation has replaced its program.
is_outdated() {
	[ "$(stat -L -c %d:%i "/proc/$1/exe")" != "$(stat -L -c %d:%i "$(command -v "$2")")" ]
}

check_upgrade() {
	must "$service" --check
	pid=$(systemctl show --property MainPID --value "$service")
	[ "$pid" != 0 ] || echo yes | fact stopped
	[ "$pid" != 0 ] && ! is_outdated "$pid" "$service" || echo yes | fact outdated
}

restart_service() {
	must systemctl restart "$service"
}

list_services() {
	for file in "$etc"/services/*.json; do
		[ ! -e "$file" ] || printf '%s,\n' "$(cat "$file")" | fact json
	done
}

describe_boot() {
	fact boot </proc/sys/kernel/random/boot_id
	list_services
	! have twinshore || twinshore attached --json | fact attached
}

# During the boot, a disk can still appear.
look_for_stores() {
	case $(systemctl is-system-running) in initializing | starting) return 0 ;; esac
	while read -r store; do
		! has_magic "$store" || return 0
	done <<-END
		$stores
	END
	echo yes | fact none
}

# With tee in between, a lost connection does not interrupt the package manager.
run_patch() {
	{ DEBIAN_FRONTEND=noninteractive sh -ec "$patch" </dev/null 2>&1 || : >"$work/failed"; } | tee -p "$work/output"
	[ ! -e "$work/failed" ]
}

reboot_machine() {
	[ "$(cat /proc/sys/kernel/random/boot_id)" != "$boot" ] || must systemctl --no-block reboot
}

running_version() {
	pid=$(systemctl show --property MainPID --value "$1")
	[ "$pid" = 0 ] || version_of "/proc/$pid/exe"
}

list_versions() {
	[ -z "$service" ] || running_version "$service" | fact daemon
	for file in "$etc"/services/*.json; do
		[ -e "$file" ] || continue
		unit=twinshore-service@$(basename "$file" .json).service
		printf '{"unit": "%s", "version": "%s"},\n' "$unit" "$(running_version "$unit")" | fact json
	done
}

list_runners() {
	for file in "$etc"/services/*.json; do
		[ -e "$file" ] || continue
		instance=$(basename "$file" .json)
		pid=$(systemctl show --property MainPID --value "twinshore-service@$instance.service")
		[ "$pid" = 0 ] || ! is_outdated "$pid" twinshore ||
			printf '{"instance": "%s", "definition": %s},\n' "$instance" "$(cat "$file")" | fact json
	done
}

list_attachments() {
	attached=$(twinshore attached --json)
	printf '%s\n' "$attached" | fact json
	for pid in $(printf '%s\n' "$attached" | grep -o '"pid": *[1-9][0-9]*' | tr -dc '0-9\n'); do
		[ ! -e "/proc/$pid/exe" ] || ! is_outdated "$pid" twinshore || version_of "/proc/$pid/exe" | fact "$pid"
	done
}
