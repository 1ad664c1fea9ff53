# SPDX-License-Identifier: Apache-2.0
"""Images of a site's machine: its stores, the files next to them and its quorum directory."""
import shutil
import tempfile
from pathlib import Path

from cluster import wait_for


def _state(c, site):
    return [p for p in Path(c.path(site, "")).iterdir() if p.name not in ("log", "config") and not p.is_socket()]


def take_image(c, site):
    """The site must not be running."""
    image = Path(tempfile.mkdtemp(prefix=f"image-{site}-", dir=c.dir))
    c.cleanup.callback(shutil.rmtree, image, ignore_errors=True)
    c.sh(["cp", "-a", "--sparse=always", *map(str, _state(c, site)), str(image)])
    return image


def restore_image(c, site, image):
    """Replace the machine, and empty its quorum directory as the manual says. The caller starts it."""
    c.reboot(site)
    c.sh(["rm", "-r", *map(str, _state(c, site))])
    c.sh(["cp", "-a", *(str(p) for p in image.iterdir() if p.name != "quorum"), c.path(site, "")])


def readmit(c, site, at):
    """Let a voter with an empty quorum directory rejoin."""
    wait_for(f"{site} is a member again", 90, lambda: c.run(at, "quorum", "replace", site)[0] == 0)
