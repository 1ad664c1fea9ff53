# SPDX-License-Identifier: Apache-2.0
"""The driver in the test VM, whose kernel has nbd. The sites run on the host, and so does the client."""
import glob
import os
import shutil

from csi_client import ADDONS, Client
from csi_driver import program, write_config
from cluster import Failed
import machine

HOST = "10.0.2.2"  # the host's loopback address, as QEMU presents it to the guest
PROGRAMS = ("mkfs.xfs", "xfs_growfs", "socat", "strace")
ROLES = {"plugin": "--node --node-name guest --endpoint /run/csi.sock --addons /run/addons.sock",
         "supervisor": "--supervisor"}


class Guest(Client):
    """`share` is a host directory that the guest sees under the same path.

    If `controller` is given, it gets all calls except the node's. That spares the emulated CPU.
    """

    def __init__(self, pool, share=None, options="", controller=None, encrypts=False):
        self.controller, self.encrypts = controller, encrypts
        self.pool, self.share, self.options, self.machine, self.port = pool, share, options, None, pool.port + 30
        super().__init__(f"127.0.0.1:{self.port}")
        self.addons = Client(f"127.0.0.1:{self.port + 1}", *ADDONS)

    def __enter__(self):
        packages, root = machine.kernel(), self.pool.path("guest", "root")
        os.makedirs(f"{root}/bin")
        for name in (program(self.pool.build), *PROGRAMS, *(["cryptsetup"] if self.encrypts else [])):
            if not shutil.which(name):
                raise machine.Skipped(f"missing: {name}")
            machine.put(root, shutil.which(name))
        shutil.copytree(f"{self.pool.dir}/certs", f"{root}/etc/twinshore")
        os.symlink("/proc/mounts", f"{root}/etc/mtab")
        write_config(f"{root}/etc/twinshore/csi.yaml", [self.pool.entry("/etc/twinshore")])
        modules = ("xfs", "9pnet_virtio", "9p") if self.share else ("xfs",)
        if self.encrypts:
            modules += ("dm_crypt", "ecb", "xts")
            for library in glob.glob("/lib/*/libgcc_s.so.1"):  # for the threads of libargon2
                os.makedirs(root + os.path.dirname(library), exist_ok=True)
                shutil.copy(library, root + library)
        initrd = machine.initramfs(packages, root, self.pool.bin("twinshore"), modules)
        shutil.rmtree(f"{root}/lib")
        sharing = ("-virtfs", f"local,path={self.share},mount_tag=host,security_model=none") if self.share else ()
        self.machine = machine.Machine(packages, initrd, False, ("-cpu", "qemu64", *sharing),
                                       "".join(f",hostfwd=tcp:127.0.0.1:{self.port + i}-:{10000 + i}" for i in (0, 1)))
        self.machine.wait("up", 300)
        self.sh("dmesg -n 1; socat TCP-LISTEN:10000,fork,nodelay UNIX:/run/csi.sock 2> /dev/null & "
                "socat TCP-LISTEN:10001,fork,nodelay UNIX:/run/addons.sock 2> /dev/null &")
        if self.share:
            self.sh(f"mkdir -p '{self.share}' && mount -t 9p -o trans=virtio host '{self.share}'")
        self.start("supervisor")
        self.start("plugin")
        return self

    def __exit__(self, failure, *_):
        try:
            if failure and issubclass(failure, Failed):
                print(self.sh("dmesg | tail -n 8 | tr -d [; tail -n 20 /run/csi.log").replace("|", "\n"))
        finally:
            self.machine.end()

    def begin(self, method, **fields):
        if method not in self.methods:
            return self.addons.begin(method, **fields)
        if self.controller and not method.startswith(("Node", "Probe")):
            return self.controller.begin(method, **fields)
        return super().begin(method, **fields)

    def run(self, line):
        """The exit status of a shell command, and its output with '|' between the lines."""
        self.machine.send("run", f"({line}) > /run/out 2>&1; echo \"@ result $? $(tr '\\n' '|' < /run/out)\"")
        status, _, output = self.machine.wait("result", 300).partition(" ")
        return int(status), output.strip("|")

    def sh(self, line):
        status, output = self.run(line)
        if status != 0:
            raise Failed(f"{line}: exit {status}: {output}")
        return output

    def start(self, role):
        options = f"{ROLES[role]} {self.options if role == 'plugin' else ''}"
        self.sh(f"twinshore-csi {options} >> /run/csi.log 2>&1 & echo $! > /run/{role}.pid")
        if role == "plugin":
            self.sh("until grep -q csi.sock /proc/net/unix; do sleep 0.1; done")
            self.wait_ready()
            self.addons.reconnect()

    def kill(self, role):
        self.sh(f"p=$(cat /run/{role}.pid); kill -9 $p; while [ -e /proc/$p/exe ]; do sleep 0.05; done")
