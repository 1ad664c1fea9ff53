# SPDX-License-Identifier: Apache-2.0
"""Tests that are programs with a command line of their own. Each row is one case: its name, markers and command."""
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from cluster import BUILD, ROOT
from marks import needs_root

FAILOVER = "tests/process/failover/failover_test.py BUILD"
OPERATIONS = "tests/process/operations_test.py BUILD"
ADVICE = "tests/process/monitoring/advice_model_test.py BUILD"
OBEDIENT = "tests/process/monitoring/obedient_test.py BUILD"
PROTECTION = "tests/process/backup/protection_model_test.py BUILD"
HISTORY = "tests/process/backup/history_model_test.py BUILD"
RECOVERY = "tests/process/backup/recovery_model_test.py BUILD"
INVENTORY = "tests/process/admin/inventory_test.py BUILD"
KEPT_SPACE = "tests/process/stores/kept_space_test.py BUILD"
SERVICE = "tests/process/services/service_model_test.py BUILD"
KERNEL = "tests/vm/kernel_test.py BUILD"
DEFAULT_DEVICE = "tests/vm/default_device_test.py BUILD"
FULL_STORE = "tests/vm/full_store_test.py BUILD"
SID = "tests/process/lib/distro_clients.py sid"
SID_GUEST = f"env TS_VM_KERNEL=newest {SID}"  # older kernels cannot mount what its mkfs.xfs makes
PROGRAMS = [
    ("lint", "lint", "tools/dev/lint --build BUILD"),
    ("model", "model", "tests/model/check"),
    ("machine-short", "install root", "tests/install/machine_short_test.py BUILD"),
    ("service-systemd", "install root alone", "tests/vm/stop_test.py BUILD bind_mount"),
    ("csi-node", "", "tests/csi/node_test.py BUILD"),
    ("csi-encryption-short", "", "tests/csi/encryption_test.py BUILD a_filesystem_is_encrypted_expanded_and_trimmed"),
    ("kernel-6.12-freezing", "may_skip", f"{KERNEL} 6.12-freezing"),  # only Debian 12's backports have it
    ("default-device", "",
     f"{DEFAULT_DEVICE} --only wake_ups,disk_requests,slow_writes,saved_modes:upgraded,rival_writer:direct,"
     "rewind:direct,growth_during_wait:default,detach_without_helper:direct"),
    ("full-store", "", f"{FULL_STORE} 6.1 --wait 0 --only wait"),
    ("failover", "root", f"{FAILOVER} --rounds 12"),
    ("many-100", "", "tests/process/failover/many_test.py BUILD --groups 100"),
    ("operations", "", f"{OPERATIONS} --seeds 1 --steps 30"),
    ("failover-short", "quick disk asan tsan", f"{FAILOVER} --rounds 2 --kinds kill,switch"),
    ("admin", "quick",
     "tests/process/admin/admin_test BUILD/engine/daemon/node/twinshored BUILD/tools/cmd/ctl/twinshore"),
    ("images", "", "tests/images/images_test.py BUILD"),
    ("csi-chart", "", "tests/csi/chart_test.py BUILD"),
    ("csi-descriptor", "", "tests/csi/descriptor_test.py BUILD"),
    ("protection-model", "", f"{PROTECTION} --steps 7"),
    ("recovery-model", "", f"{RECOVERY} --events move,fail_over_after_a_backup_by_hand,drill,old_image,create_again"),
    ("advice", "", f"{ADVICE} --seeds 3"),
    ("inventory", "", f"{INVENTORY} --seeds 1"),
    ("kept-space", "", f"{KEPT_SPACE} --seeds 1 --steps 2"),
    ("service-model", "root", f"{SERVICE} --events freeze,restart_site,move"),
    ("install", "install", "tests/install/install_test.py BUILD built"),
    ("clients", "clients", "tests/process/attach/clients_test.py BUILD"),
    ("power-cut-20", "power-cut may_skip", "tests/process/stores/power_cut_test.py BUILD --points 20"),

    ("lint-deep", "lint full", "tools/dev/lint --build BUILD --deep"),
    ("install-source", "install full", "tests/install/install_test.py BUILD source"),
    ("power-cut-40", "power-cut may_skip full", "tests/process/stores/power_cut_test.py BUILD --points 40"),
    ("switchover", "full", f"{FAILOVER} --rounds 6 --kinds switch,switch,takeover"),
    ("chaos", "full", "tests/process/lib/chaos.py --build BUILD --rounds 4 --seed 3"),
    ("csi-serve", "full", "tests/csi/serve_test.py BUILD"),
    ("csi-encryption", "vm", "tests/csi/encryption_test.py BUILD"),
    ("operations-stores", "full asan tsan", f"{OPERATIONS} --seeds 3 --steps 30 --stores 2"),
    *((f"protection-model-{seed}", "full", f"{PROTECTION} --seeds {seed}..{seed} --steps 22") for seed in (2, 3, 4)),
    *((f"recovery-model-{seed}", "full", f"{RECOVERY} --seeds {seed} --steps {steps}")
      for seed, steps in ((1, 23), (2, 26))),
    ("history-model", "full", f"{HISTORY} --seeds 1..8"),
    *((f"operations-{seed}", "operations", f"{OPERATIONS} --seeds {seed}") for seed in range(2, 10)),
    *((f"inventory-{seed}", "operations", f"{INVENTORY} --seeds {seed}") for seed in range(2, 10)),
    *((f"kept-space-{seed}", "operations", f"{KEPT_SPACE} --seeds {seed}") for seed in range(2, 10)),
    *((f"service-model-{seed}", "operations root", f"{SERVICE} --seeds {seed}") for seed in range(2, 10)),
    *((f"operations-pool-{seed}", "operations", f"{OPERATIONS} --pool --steps 25 --seeds {seed}") for seed in (1, 2)),
    *((f"advice-{seed}", "operations", f"{ADVICE} --seeds {seed}") for seed in (2, 4, 9, 14)),
    *((f"obedient-{seed}", "operations", f"{OBEDIENT} --seeds {seed}") for seed in range(1, 9)),
    ("kernel-large-file", "timing", f"{KERNEL} 6.1 --only mount"),
    ("many-200", "timing", "tests/process/failover/many_test.py BUILD --groups 200"),
    ("package", "package", "tests/install/install_test.py BUILD package"),
    ("release", "package", "tests/install/release_test.py BUILD"),
    # These use the directory that "release" has made.
    *((f"release-{scene}", "package", f"tests/install/acceptance_test.py BUILD --only {scene}")
      for scene in ("packages", "install", "upgrade")),
    ("release-trixie", "package", "tests/install/acceptance_test.py BUILD --only install --suite trixie"),
    ("release-portable", "package", "tests/install/portable_test.py BUILD"),
    ("machine-tutorials", "package", "tests/install/machine_test.py BUILD"),
    ("machine-tutorials-trixie", "package", "tests/install/machine_test.py BUILD --suite trixie"),
    *((f"machine-short-{suite}", "install root full", f"tests/install/machine_short_test.py BUILD --suite {suite}")
      for suite in ("trixie", "sid")),
    ("machine-upgrade", "package", "tests/install/package_upgrade_test.py BUILD"),
    ("machine-reboots", "install root full timed", "tests/install/machine_routine_test.py BUILD --only reboots"),
    *((f"machine-{scene}", "install root full", f"tests/install/machine_routine_test.py BUILD --only {scene}")
      for scene in ("config", "disks", "first_disk")),
    *((f"live-guest-{scene}-{suite}", "package",
       f"tests/install/live_guest_test.py BUILD --only {scene} --suite {suite}")
      for scene in ("tutorial", "failures", "uefi", "faults") for suite in ("bookworm", "trixie")),
    ("live-guest-locality", "package", "tests/install/live_guest_test.py BUILD --only locality --suite trixie"),
    ("machine-loss", "install root full", "tests/install/machine_loss_test.py BUILD"),
    ("machine-seeds", "install root full", "tests/install/machine_model_test.py BUILD --seeds 1..3"),
    ("raft-fallback", "install full", "tests/install/raft_fallback_test.py BUILD"),
    ("vm", "vm", "tests/vm/vm_test.py BUILD"),
    *((f"kernel-{name}", "vm", f"{KERNEL} {name}")
      for name in ("oldest", "6.1", "6.12-early", "6.12-late", "newest")),
    *((f"full-store-{name}", "vm", f"{FULL_STORE} {name}") for name in ("6.1", "6.12-freezing")),
    ("vm-identity", "vm", "tests/vm/identity_test.py BUILD"),
    ("vm-boot-mount", "vm", "tests/vm/boot_mount_test.py BUILD"),
    ("vm-service", "vm", "tests/vm/service_test.py BUILD"),
    ("vm-nfs", "vm", "tests/vm/nfs_test.py BUILD"),
    ("vm-stop", "vm", "tests/vm/stop_test.py BUILD"),
    ("vm-lvm", "vm", "tests/vm/lvm_test.py BUILD"),
    *((f"vm-default-device-{name}", "vm", f"{DEFAULT_DEVICE} --kernel {name}")
      for name in ("6.1", "6.12-freezing", "newest")),
    ("vm-direct", "vm", "tests/vm/direct.py BUILD"),
    ("vm-local-path", "vm", "tests/vm/local_path.py BUILD"),
    ("vm-power-cut", "vm", "tests/vm/power_cut_test.py BUILD"),
    ("sid-kernel", "vm", f"{SID_GUEST} {KERNEL} newest"),
    ("sid-nbd-client", "vm", f"{SID_GUEST} {FULL_STORE} newest --wait 0 --only wait"),
    ("sid-cryptsetup", "vm",
     f"{SID_GUEST} tests/csi/encryption_test.py BUILD a_filesystem_is_encrypted_expanded_and_trimmed"),
    ("sid-etcd", "full", f"{SID} python3 -m pytest tests/process/quorum -k test_etcd"),
    ("sid-prometheus", "full", f"{SID} python3 -m pytest tests/process/monitoring -k test_monitoring.py"),
    ("sid-alerts", "full", f"{SID} python3 -m pytest tests/process/monitoring -k alerts.py"),
    ("pgbench", "pgbench", "tests/vm/pgbench_test.py BUILD"),
    ("applications", "applications", "tests/kubernetes/app_test.py BUILD"),
    ("kubernetes", "kubernetes", "tests/kubernetes/cluster_test.py BUILD external"),
    ("kubernetes-sites", "kubernetes", "tests/kubernetes/cluster_test.py BUILD internal"),
    ("returning-node", "kubernetes", "tests/kubernetes/returning_node_test.py BUILD"),
    ("node-failover", "pool", "tests/kubernetes/node_failover_test.py BUILD"),
    ("fast-failover", "pool", "tests/kubernetes/fast_failover_test.py BUILD"),
    ("fast-kubelet", "kubernetes", "tests/kubernetes/fast_kubelet_test.py BUILD"),
    ("pool", "pool", "tests/kubernetes/pool_test.py BUILD"),
    ("pairing", "pool", "tests/kubernetes/pairing_test.py BUILD"),
    ("objects", "pool", "tests/kubernetes/objects_test.py BUILD"),
    ("recovery", "recovery", "tests/kubernetes/recovery_test.py BUILD metro"),
    ("recovery-distant", "recovery", "tests/kubernetes/recovery_test.py BUILD distant"),
    ("systemd", "distro", "tests/distro/systemd_test.py BUILD"),
    ("readme", "distro", "tests/distro/readme_test.py BUILD"),
    ("arm64", "distro", "tests/distro/arm64_test.py BUILD"),
]


@pytest.mark.parametrize("command", [
    pytest.param(command, id=name,
                 marks=[needs_root() if mark == "root" else getattr(pytest.mark, mark) for mark in marks.split()])
    for name, marks, command in PROGRAMS])
@pytest.mark.timeout(3600)
def test_program(run_program, request, command):
    computes = any(map(request.node.get_closest_marker, ("lint", "model")))
    run_program(*["nice"] * computes, *(word.replace("BUILD", BUILD) for word in command.split()))


def test_the_demonstration_of_quickstart_loses_no_write():
    """Its exit status also judges the speed of the machine."""
    p = subprocess.run([sys.executable, ROOT / "tests/process/lib/demo.py", BUILD], stdout=subprocess.PIPE, text=True)
    assert re.search(r"writes lost +0\n", p.stdout) and (p.returncode == 0 or "too few writes" in p.stdout), p.stdout


def test_every_program_has_a_row():
    found = {path for path in ROOT.glob("tests/**/*_test.py")
             if path.relative_to(ROOT).parts[1] not in ("unit", "tidy")}
    assert not found - {ROOT / command.split()[0] for _, _, command in PROGRAMS}


@pytest.mark.asan
def test_only_a_build_with_tests_has_seeded_bugs():
    seeded = b"seeded bug: " in Path(BUILD, "engine/daemon/node/twinshored").read_bytes()
    assert seeded == Path(BUILD, "tests/sim").exists()


@pytest.mark.fuzz
@pytest.mark.parametrize("name", sorted(path.stem for path in ROOT.glob("tests/fuzz/*_fuzz.c")))
def test_fuzzer_runs_from_its_corpus(run_program, name, tmp_path):
    if not Path(BUILD, "tests/fuzz", name).exists():
        pytest.skip("needs a build with -Dfuzz=true")
    shutil.copytree(ROOT / "tests/fuzz/corpus" / name, tmp_path / name)
    run_program(f"{BUILD}/tests/fuzz/{name}", "-seed=1", "-max_total_time=5", "-timeout=10",
                f"-artifact_prefix={BUILD}/{name}-", tmp_path / name)
