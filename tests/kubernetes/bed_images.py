# SPDX-License-Identifier: Apache-2.0
"""The packages, boot files and container images of the Kubernetes test bed.

Kubernetes, etcd and Helm come from conda-forge; containerd, runc and the kernel from Debian. They are unpacked into
a cache directory and never installed. The cache is $TS_KUBERNETES_CACHE, or build/kubernetes.
"""
import fcntl
import glob
import hashlib
import io
import json
import os
import re
import shutil
import sys
import tarfile
import tempfile
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
sys.path += [f"{ROOT}/tests/{name}" for name in ("vm", "process/lib", "csi")]
from machine import Skipped, kernel, put, sh  # noqa: E402

CACHE = os.environ.get("TS_KUBERNETES_CACHE", f"{ROOT}/build/kubernetes")
KUBELET = {"kubelet": "kubernetes-node=1.34"}
HELM = {"helm": "kubernetes-helm"}
CLUSTER = {**KUBELET, **HELM, "kube-apiserver": "kubernetes-server=1.34", "kubectl": "kubernetes-client=1.34",
           "etcd": "etcd"}
DEBIAN = ("containerd", "runc", "containernetworking-plugins")
MODULES = ("virtio_pci", "virtio_net", "virtio_blk", "crc32c_generic", "ext4", "xfs", "overlay", "bridge", "veth",
           "loop", "nbd", "dm_crypt", "ecb", "xts")
BUSYBOX = "localhost/busybox:test"


class Missing(Skipped, unittest.SkipTest):
    """Skips a test program, and a test of pytest too."""


def tool(name):
    return f"{CACHE}/env/bin/{name}"


def install(packages):
    """`packages` maps programs to the conda-forge packages that contain them."""
    os.makedirs(CACHE, exist_ok=True)
    with open(f"{CACHE}/lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        missing = [package for name, package in packages.items() if not os.path.exists(tool(name))]
        if missing and not shutil.which("micromamba"):
            raise Missing("missing: micromamba")
        if missing:
            verb = "install" if os.path.exists(f"{CACHE}/env/conda-meta") else "create"
            sh(["micromamba", verb, "-y", "-r", f"{CACHE}/mamba", "-p", f"{CACHE}/env", "-c", "conda-forge", *missing],
               timeout=900)


def write(path, content, mode=0o600):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as f:
        f.write(content if isinstance(content, str) else json.dumps(content))
    os.chmod(path, mode)
    return path


def busybox_root(root, programs=()):
    for directory in ("bin", "proc", "sys", "dev", "run", "tmp", "mnt", "etc"):
        os.makedirs(f"{root}/{directory}")
    for program in ("busybox", *programs):
        if not shutil.which(program):
            raise Skipped(f"missing: {program}")
        put(root, shutil.which(program))
    for applet in set(sh(["busybox", "--list"]).split()) - set(os.listdir(f"{root}/bin")):
        os.symlink("busybox", f"{root}/bin/{applet}")


def image(path, name, programs=(), files=None):
    """Write an image archive of busybox, `programs`, and `files`, which maps paths in the image to paths here.

    It is not compressed, because the guest's CPU is slow.
    """
    layer = io.BytesIO()
    with tempfile.TemporaryDirectory() as root, tarfile.open(fileobj=layer, mode="w") as tar:
        os.chmod(root, 0o755)
        busybox_root(root, programs)
        tar.add(root, ".")
        for inside, here in (files or {}).items():
            tar.add(here, f".{inside}")
    config = {"architecture": "amd64", "os": "linux", "config": {"Env": ["PATH=/bin"], "Cmd": ["sleep", "1000000"]},
              "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer.getvalue()).hexdigest()]}}
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    with tarfile.open(path, "w") as tar:
        for member, data in (("layer.tar", layer.getvalue()), ("config.json", json.dumps(config).encode()),
                             ("manifest.json", json.dumps(manifest).encode())):
            info = tarfile.TarInfo(member)
            info.size = len(data)
            tar.addfile(info, io.BytesIO(data))
    return path


def build_initramfs(root):
    """It only switches to the disk, because runc cannot pivot_root out of an initramfs."""
    packages = kernel()
    busybox_root(root)
    version = os.listdir(f"{packages}/lib/modules")[0]
    needed = sh(["modprobe", "-d", packages, "-S", version, "--show-depends", "-a", *MODULES])
    init = "#!/bin/sh\nmount -t devtmpfs dev /dev\n"
    for module in dict.fromkeys(re.findall(r"insmod (\S+)", needed)):
        shutil.copy(module, root)
        init += f"insmod /{os.path.basename(module)}\n"
    write(f"{root}/init", init + "mount -t ext4 /dev/vda /mnt\nexec switch_root /mnt /bin/node-init\n", 0o755)
    sh(["sh", "-c", 'find . | cpio -o -H newc --quiet > "$0"', f"{root}.cpio"], cwd=root)
    os.rename(f"{root}.cpio", f"{CACHE}/initramfs")


def build_disk(root):
    runtime = ["bin/containerd", "bin/containerd-shim-runc-v2", "bin/ctr", "sbin/runc"]
    # kubelet needs options that only the util-linux versions of mount and losetup have.
    busybox_root(root, [*(f"{CACHE}/debs/usr/{name}" for name in runtime), "mount", "umount", "losetup",
                        tool("kubelet"), f"{HERE}/node-init"])
    os.makedirs(f"{root}/opt/cni/bin")
    for plugin in ("bridge", "host-local", "loopback"):
        put(root, f"{CACHE}/debs/usr/lib/cni/{plugin}", f"../opt/cni/bin/{plugin}")
    sh(["mke2fs", "-q", "-F", "-t", "ext4", "-d", root, f"{root}.img", "3G"])
    os.rename(f"{root}.img", f"{CACHE}/node.img")


def prepare():
    """Download what is missing (about 2 GiB on disk) and build the nodes' disk."""
    install(CLUSTER)
    with tempfile.TemporaryDirectory(dir=CACHE) as work:
        if not os.path.exists(f"{CACHE}/debs"):
            sh(["apt-get", "download", *DEBIAN], cwd=work)
            for package in glob.glob(f"{work}/*.deb"):
                sh(["dpkg", "-x", package, f"{work}/debs"])
            os.rename(f"{work}/debs", f"{CACHE}/debs")
        build_initramfs(f"{work}/boot")
        build_disk(f"{work}/disk")
