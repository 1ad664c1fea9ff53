# SPDX-License-Identifier: Apache-2.0
"""The kernels that the guests can boot.

Debian removes old packages from its archive, so an entry selects from those that apt offers now.  On Debian 12,
the early ones of 6.12 are in the backports, which tools/deps enables.
"""
import re
import subprocess

# name: (min or max, the first version, the version after the last)
KERNELS = {
    "oldest": (min, (0,), (99,)),
    "6.1": (max, (6, 1), (6, 2)),
    "6.12-early": (min, (6, 12), (6, 13)),
    "6.12-freezing": (max, (6, 12), (6, 12, 96)),  # a write to queue/io_timeout waits for all requests
    "newest": (max, (0,), (99,)),
}


def apt_cache(*words):
    return subprocess.run(["apt-cache", *words], capture_output=True, text=True, check=False).stdout


def version_of(package):
    return tuple(map(int, re.findall(r"\d+", package.removesuffix("-amd64"))))


def package_of(name):
    """Without a name, the distribution's default kernel.  None if there is no such package."""
    if name is None:
        return next(iter(re.findall(r"Depends: (linux-image-\S+)", apt_cache("depends", "linux-image-amd64"))), None)
    choose, begin, end = KERNELS[name]
    offered = re.findall(r"(?m)^linux-image-\d+\.\d+\.\d+(?:-\d+|\+[\w.+]+)-amd64$",
                         apt_cache("pkgnames", "linux-image-"))
    return choose((p for p in offered if begin <= version_of(p) < end), key=version_of, default=None)
