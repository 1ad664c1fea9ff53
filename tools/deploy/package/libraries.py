#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The shared libraries that the portable packages may use, and the steps of debian/rules that depend on them.

Programs that are built on Debian 12 run on other systems if each library is in one of two lists. SYSTEM has those that
every supported system supplies, with its own security updates and trust stores. BUNDLED has small ones whose names or
versions differ between systems. twinshore-libs has copies of these in a directory that the programs' RUNPATH names.
"""
import argparse
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Iterator, NamedTuple

PRIVATE_DIRECTORY = "/usr/lib/twinshore"


class Supplied(NamedTuple):
    packages: str  # of Debian and Ubuntu, as alternatives
    oldest: str  # the lowest release in Ubuntu 22.04 and RHEL 9.0
    prefix: str | None  # of its symbol versions, if all systems have them


GLIBC = Supplied("libc6", "2.34", "GLIBC")
OPENSSL = Supplied("libssl3 libssl3t64", "3.0.0", "OPENSSL")
SYSTEM = {
    "ld-linux-aarch64.so.1": GLIBC,
    "ld-linux-x86-64.so.2": GLIBC,
    "libblkid.so.1": Supplied("libblkid1", "2.37", "BLKID"),
    "libc.so.6": GLIBC,
    "libcrypto.so.3": OPENSSL,
    "libcurl.so.4": Supplied("libcurl4 libcurl4t64", "7.76", None),
    "libexpat.so.1": Supplied("libexpat1", "2.2.10", None),
    "libgnutls.so.30": Supplied("libgnutls30 libgnutls30t64", "3.7.3", "GNUTLS"),
    "libm.so.6": GLIBC,
    "libmount.so.1": Supplied("libmount1", "2.37", "MOUNT"),
    "libnbd.so.0": Supplied("libnbd0", "1.10", "LIBNBD"),
    "libnghttp2.so.14": Supplied("libnghttp2-14", "1.43", None),
    "libssl.so.3": OPENSSL,
    "libzstd.so.1": Supplied("libzstd1", "1.4.8", None),
}
# With their packages in Debian 12.
BUNDLED = {
    "libaio.so.1": "libaio1",
    "libfuse3.so.3": "libfuse3-3",
    "libisal.so.2": "libisal2",
    "libjansson.so.4": "libjansson4",
    "libmicrohttpd.so.12": "libmicrohttpd12",
    "libmnl.so.0": "libmnl0",
    "libprotobuf-c.so.1": "libprotobuf-c1",
    "liburing.so.2": "liburing2",
    "libxxhash.so.0": "libxxhash0",
    "libyaml-0.so.2": "libyaml-0-2",
}
# Users of libtwinshore link it too, so there it must be the system's. This release has the symbol versions that we use.
PROTOBUF = "libprotobuf-c.so.1", Supplied("libprotobuf-c1", "1.3.3", "LIBPROTOBUF_C")


def output(*words: object, text: str | None = None) -> str:
    return subprocess.run(list(map(str, words)), input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


def installed(package: str, fields: str) -> str:
    return output("dpkg-query", "--show", f"--showformat={fields}\\n", package).splitlines()[0]


def path_of(soname: str) -> Path:
    return Path(output("cc", f"-print-file-name={soname}").strip()).resolve(strict=True)


def write_curl_stub(directory: Path) -> None:
    """A libcurl to link against, without the symbol versions that only Debian and its relatives have."""
    symbols = output("nm", "--dynamic", "--defined-only", path_of("libcurl.so.4"))
    source = "".join(f"void {name}(void) {{}}\n" for name in re.findall(r" T (curl_\w+)", symbols))
    directory.mkdir(parents=True, exist_ok=True)
    output("cc", "-shared", "-fPIC", "-Wl,-soname,libcurl.so.4", "-o", directory / "libcurl.so", "-xc", "-",
           text=source)
    version, flags = (output("pkg-config", option, "libcurl").strip() for option in ("--modversion", "--cflags"))
    (directory / "libcurl.pc").write_text(f"Name: libcurl\nDescription: stub\nVersion: {version}\nCflags: {flags}\n"
                                          f"Libs: -L{directory.resolve()} -lcurl\n")


def bundle(root: Path) -> None:
    for soname, package in BUNDLED.items():
        for source, target in ((path_of(soname), f".{PRIVATE_DIRECTORY}/{soname}"),
                               (Path(f"/usr/share/doc/{package}/copyright"),
                                f"usr/share/doc/twinshore-libs/{package}/copyright")):
            (root / target).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(source, root / target)


def dependency(library: Supplied) -> str:
    return " | ".join(f"{package} (>= {library.oldest})" for package in library.packages.split())


def shlibs(version: str | None) -> Iterator[str]:
    """Lines for dpkg-shlibdeps. `version` is that of twinshore-libs, or None for libtwinshore, which cannot use it."""
    needs = {soname: dependency(library) for soname, library in (*SYSTEM.items(), PROTOBUF)}
    for soname, package in BUNDLED.items() if version else ():
        release = installed(package, "${source:Upstream-Version}")
        needs[soname] = f"{package} (>= {release}) | twinshore-libs (>= {version})"
    return (f"{soname.replace('.so.', ' ')} {packages}" for soname, packages in needs.items())


def numbers(version: str) -> list[int]:
    return [int(part) for part in re.findall(r"\d+", version)]


def is_supplied(symbol_version: str, library: Supplied) -> bool:
    found = re.fullmatch(rf"{library.prefix}_([\d._]+)", symbol_version)
    return found is not None and numbers(found[1]) <= numbers(library.oldest)


def problems(file: Path) -> Iterator[str]:
    """Why a program or library would not load on one of the supported systems."""
    elf = output("readelf", "--wide", "--dynamic", "--version-info", "--dyn-syms", file)
    is_public = file.name.startswith("libtwinshore")
    system = dict([*SYSTEM.items(), PROTOBUF]) if is_public else SYSTEM
    search_path = "".join(re.findall(r"\((?:RUNPATH|RPATH)\).*\[(.*)\]", elf))
    if search_path not in ("", PRIVATE_DIRECTORY) or (search_path and is_public):
        yield f"searches {search_path} for libraries"
    for soname in sorted(set(re.findall(r"\(NEEDED\).*\[(.*)\]", elf)) - set(system)):
        if soname not in BUNDLED:
            yield f"needs {soname}, which is in neither list of {Path(__file__).name}"
        elif search_path != PRIVATE_DIRECTORY:  # a program's RUNPATH does not apply to the needs of its libraries
            yield f"needs {soname}, but has no RUNPATH to find its copy"
    for soname, needs in re.findall(r"File: (\S+) +Cnt: \d+\n((?:.*Name: .*\n)+)", elf):
        for version in re.findall(r"Name: (\S+)", needs):
            if soname in system and not is_supplied(version, system[soname]):
                symbols = ", ".join(re.findall(rf"(\w+)@{re.escape(version)} ", elf)[:3])
                yield f"needs {version} of {soname}, which not all systems have, for {symbols}"


def is_elf(path: Path) -> bool:
    if path.is_symlink() or not path.is_file():
        return False
    with path.open("rb") as file:
        return file.read(4) == b"\x7fELF"


def check(roots: list[Path]) -> str | None:
    files = [path for root in roots for path in (root, *sorted(root.rglob("*"))) if is_elf(path)]
    found = [f"{file} {problem}" for file in files for problem in problems(file)]
    return "\n".join(found) or None if files else "cannot check the libraries: no program was found"


def main() -> str | None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n\n")[0])
    steps = parser.add_subparsers(dest="step", required=True)
    steps.add_parser("stub", help="write libcurl.so and libcurl.pc to link against").add_argument("path", type=Path)
    steps.add_parser("bundle", help="copy the bundled libraries below a root").add_argument("path", type=Path)
    steps.add_parser("shlibs", help="print the dependencies for dpkg-shlibdeps").add_argument("version", nargs="?")
    steps.add_parser("sources", help="print the source packages of the bundled libraries")
    steps.add_parser("check", help="fail if a file is not portable").add_argument("paths", type=Path, nargs="+")
    args = parser.parse_args()
    if args.step == "stub":
        write_curl_stub(args.path)
    elif args.step == "bundle":
        bundle(args.path)
    elif args.step == "shlibs":
        print(*shlibs(args.version), sep="\n")
    elif args.step == "sources":
        print(", ".join(installed(name, "${source:Package} (= ${source:Version})") for name in BUNDLED.values()))
    else:
        return check(args.paths)
    return None


if __name__ == "__main__":
    sys.exit(main())
