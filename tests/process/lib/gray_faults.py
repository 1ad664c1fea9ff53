# SPDX-License-Identifier: Apache-2.0
"""Faults that leave a machine running: a disk that holds writes, and a network that loses packets. They need root."""
import contextlib
import os
import threading

from cluster import Cluster, size_bytes


class FreezableCluster(Cluster):
    """The file "store" of each site is on an ext4 filesystem of its own, which holds all writes while it is frozen."""

    def format_store(self, path, size):
        if not path.endswith("store"):
            super().format_store(path, size)
            return
        image, mount = f"{path}.image", f"{path}.mount"
        self.sh(["mkfs.ext4", "-q", "-b", "4096", image, f"{size_bytes(size) * 3 // 2 >> 10}k"])
        os.mkdir(mount)
        self.sh(["mount", "-o", "loop", image, mount])
        self.cleanup.callback(self.sh, ["umount", "--lazy", mount])
        os.unlink(image)
        super().format_store(f"{mount}/store", size)
        os.symlink(f"{mount}/store", path)

    @contextlib.contextmanager
    def paused_disk(self, site):
        self.sh(["fsfreeze", "--freeze", self.path(site, "store.mount")])
        try:
            yield
        finally:
            self.sh(["fsfreeze", "--unfreeze", self.path(site, "store.mount")])

    @contextlib.contextmanager
    def stalling_disk(self, site, seconds=1.5):
        """The disk holds writes for that long, again and again."""
        done = threading.Event()

        def stall():
            while not done.wait(0.05):
                with self.paused_disk(site):
                    done.wait(seconds)
        thread = threading.Thread(target=stall)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()


@contextlib.contextmanager
def lossy_card(c, member, percent, directions=("iifname", "oifname")):
    """The switch drops that share of the packets from and to a member. The cluster needs netns=True."""
    nft = ["ip", "netns", "exec", f"tsh{c.tag}", "nft"]
    rules = "".join(f"{way} p{c.all.index(member)} ether type ip numgen random mod 100 < {percent} drop; "
                    for way in directions)
    c.sh([*nft, f"table bridge {member} {{ chain loss {{ type filter hook forward priority 0; {rules}}}; }}"])
    try:
        yield
    finally:
        c.sh([*nft, f"delete table bridge {member}"])


def set_mtu(c, member, card, switch):
    """Segmentation offload is turned off, because its packets would pass any MTU."""
    c.sh(["ip", "-n", c.ns(member), "link", "set", "eth0", "mtu", str(card), "gso_max_segs", "1"])
    c.sh(["ip", "-n", f"tsh{c.tag}", "link", "set", f"p{c.all.index(member)}", "mtu", str(switch)])
