# SPDX-License-Identifier: Apache-2.0
# repositories.py defines the macros that start with "ts_", and supplies the files, which are those of the Debian packages.
# The scriptlets do what the maintainer scripts in debian/ do.

# The programs are stripped already, and must stay the same as in the Debian packages.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _binary_filedigest_algorithm 8
%global _binary_payload w6.gzdio

# rpm derives the dependencies from the names and symbol versions of libraries.  The bundled ones are private.
%global __provides_exclude_from ^/usr/lib/twinshore/
%global __requires_exclude_from ^/usr/(share/doc|lib64/pkgconfig)/
%global __requires_exclude ^(%{ts_bundled})[(]

%global reload_units [ ! -d /run/systemd/system ] || systemctl daemon-reload || :
%global daemons twinshored.service twinshore-witness.service
%global about Twinshore replicates block volumes between sites and serves them over NBD.

Name: twinshore
Version: %{ts_version}
Release: %{ts_release}
Summary: Replicated block storage over NBD - daemon and witness
License: Apache-2.0 AND MIT AND LGPL-3.0-only WITH LGPL-3.0-linking-exception
Requires: twinshore-client = %{version}-%{release}, tzdata
Requires(post): systemd
%description
%{about}
This package contains the site daemon, the quorum witness and the manual.

%package client
Summary: Replicated block storage over NBD - command-line tool
Requires: twinshore-libs = %{version}-%{release}, ca-certificates, psmisc
Recommends: kmod, systemd-udev
%description client
%{about}
This package contains the tool that administers sites and attaches volumes.

%package libs
Summary: Replicated block storage over NBD - bundled libraries
License: BSD-2-Clause AND BSD-3-Clause AND LGPL-2.1-only AND LGPL-2.1-or-later AND MIT
%description libs
%{about}
This package contains private copies of small libraries from Debian 12.

%package -n libtwinshore%{version}
Summary: Replicated block storage over NBD - client library
Requires: protobuf-c%{?_isa} >= 1.3.3
%description -n libtwinshore%{version}
%{about}
This package contains the C library for the admin API.

%package -n libtwinshore-stable1
Summary: Replicated block storage over NBD - typed client library
Requires: protobuf-c%{?_isa} >= 1.3.3
%description -n libtwinshore-stable1
%{about}
This package contains the part of the C library whose ABI is stable.

%package -n libtwinshore-dev
Summary: Replicated block storage over NBD - development files
Requires: libtwinshore%{version} = %{version}-%{release}, libtwinshore-stable1 = %{version}-%{release}, protobuf-c-devel
Provides: libtwinshore-devel = %{version}-%{release}
%description -n libtwinshore-dev
%{about}
This package contains the headers of the client library.

%install
mkdir -p %{buildroot}
cp -a %{ts_stage}/root/. %{buildroot}

%post
systemd-sysusers twinshore.conf
systemd-tmpfiles --create twinshore.conf || :
%{reload_units}
# A site whose NBD port has no rule admits no remote client.  The check names the line to add.
twinshored --check 2>&1 >/dev/null | grep 'no remote NBD client' || :

# The argument is the number of versions that will remain, so an upgrade stops nothing.
%preun
if [ "$1" = 0 ]; then
	[ ! -d /run/systemd/system ] || systemctl stop %{daemons} || :
	systemctl --no-reload disable %{daemons} || :
fi

%postun
%{reload_units}

%post client
%{reload_units}

%postun client
%{reload_units}

%files -f %{ts_stage}/twinshore.files
%files client -f %{ts_stage}/twinshore-client.files
%files libs -f %{ts_stage}/twinshore-libs.files
%files -n libtwinshore%{version} -f %{ts_stage}/libtwinshore%{version}.files
%files -n libtwinshore-stable1 -f %{ts_stage}/libtwinshore-stable1.files
%files -n libtwinshore-dev -f %{ts_stage}/libtwinshore-dev.files
