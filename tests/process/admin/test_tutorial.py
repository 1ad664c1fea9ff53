# SPDX-License-Identifier: Apache-2.0
"""Run the commands of the tutorials in docs/start, and those of docs/operate/maintenance.md, as printed.

Each case runs in private network, mount and PID namespaces. The scripts in tutorial/ stand in for ssh, scp, sudo
and systemctl. The pages check their own data with qemu-io, and this test checks the roles that `status` printed.
A socket stands in for the kernel's device, which tests/vm/boot_mount_test.py covers.
"""
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from cluster import BUILD
from scenes import expect

HERE = Path(__file__).resolve().parent
MACHINES, ONE_MACHINE = (HERE / "../../../docs/start/metro-pair.md").read_text().split("## Try it on one machine")
UNSHARE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
# The working directory can be in /dev/shm.
PRIVATE_MOUNTS = """
    mount -t tmpfs tmpfs /run
    mount -t tmpfs tmpfs /dev/shm
    mkdir -p "$MACHINES"
    mount --no-canonicalize --bind . "$MACHINES"
    cd "$MACHINES"
"""


@pytest.fixture(autouse=True)
def namespaces():
    if subprocess.run([*UNSHARE, "true"], check=False).returncode != 0:
        pytest.skip("cannot create namespaces")


def commands(text):
    return "".join(re.findall(r"```sh\n(.*?)```", text, re.S))


def section(heading):
    return commands(MACHINES.split(f"\n## {heading}\n")[1].split("\n## ")[0])


RELEASE = "mkdir -p release/apt; touch release/install.sh release/apt/twinshore_0.1.0_all.deb\n"  # none is needed
SETUP = ("unset TWINSHORE_CLIENT_CONFIG XDG_CONFIG_HOME; export HOME=$MACHINES/home\n"
         + RELEASE + section("Set up the cluster") + section("Check the setup"))
ATTACH = """
    mount -t tmpfs tmpfs /srv; mkdir /srv/db
    twinshore attach pg/db --socket /run/db.sock
    qemu-io -f raw -c 'write -P 0x11 0 1M' 'nbd+unix:///pg/db?socket=/run/db.sock'
"""
READ = "qemu-io -f raw -c 'read -P 0x11 0 1M' 'nbd+unix:///pg/db?socket=/run/db.sock'\n"


def run(script):
    """Run a script that must succeed at every step, and return its output."""
    with tempfile.TemporaryDirectory(prefix="ts-tutorial-") as work:
        shutil.copytree(HERE / "tutorial", f"{work}/bin")
        for program in ("engine/daemon/node/twinshored", "engine/daemon/node/twinshore-witness",
                        "tools/cmd/ctl/twinshore"):
            shutil.copy(Path(BUILD, program), f"{work}/bin")
        env = dict(os.environ, PATH=f"{work}/bin:{os.environ['PATH']}", MACHINES=work)
        p = subprocess.run(["timeout", "-s", "KILL", "280", *UNSHARE, "bash", "-exc",
                            PRIVATE_MOUNTS + script],
                           cwd=work, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        logs = "".join(f"\n{log}:\n{log.read_text()[-1500:]}" for log in Path(work).glob("*/*/log"))
        expect("every command succeeds", p.returncode == 0, p.stdout[-4000:] + logs)
        return p.stdout


def expect_failover_and_failback(output):
    primaries = re.findall(r"^pg +\w+ +[\w-]+ +(\w+)", output, re.M)
    expect("the primary moves to west and back", primaries == ["west", "east"], output)
    expect("doctor verifies the peer over TLS", re.search(r"^ok +certificate .* of west ", output, re.M), output)
    expect("doctor finds no open access", re.search(r"^ok +access ", output, re.M), output)


def test_three_machines():
    setup = section("Set up the cluster") + section("Mount a filesystem")
    expect("a mounted filesystem takes at most eight commands", len(setup.splitlines()) <= 8, setup)
    strangers = """
        twinshore pki client cluster/ca stranger
        mkdir anonymous stranger
        cp cluster/ca/ca.pem anonymous/ca-cert.pem
        cp cluster/ca/ca.pem stranger/ca-cert.pem
        cp cluster/ca/stranger.pem stranger/client-cert.pem
        cp cluster/ca/stranger.key stranger/client-key.pem
        nbdinfo --size nbd://10.0.0.1/pg/db && exit 1
        nbdinfo --size nbds://10.0.0.1/pg/db?tls-certificates=anonymous && exit 1
        nbdinfo --size nbds://10.0.0.1/pg/db?tls-certificates=stranger && exit 1
        nbdinfo --size nbds://10.0.0.1/pg/db?tls-certificates=cluster/client
        ssh 10.0.0.1 nbdinfo --size nbd+unix:///pg/db?socket=/run/twinshore/nbd.sock
        twinshore --admin 10.0.0.1 --admin-cert /etc/twinshore/client/client-cert.pem \\
            --admin-key /etc/twinshore/client/client-key.pem status && exit 1
        ssh 10.0.0.1 twinshore doctor
        ssh 10.0.2.1 twinshore doctor
        ssh 10.0.1.1 twinshore snapshot create pg && exit 1
        scp -r cluster/admin 10.0.1.1:
        ssh 10.0.1.1 sh admin/install.sh
        ssh 10.0.1.1 twinshore snapshot create pg
        ssh 10.0.1.1 twinshore group delete pg --force && exit 1
        test "$(ls /dev/shm/twinshore-var-lib-twinshore-store.* | wc -l)" = 2  # same path, different stores
    """
    undelete = section("Keep deleted volumes") + """
        twinshore group create later --sync west
        twinshore volume create later/v --size 4MiB
        twinshore volume delete later/v
        twinshore volume undelete later/v
    """
    expect_failover_and_failback(run("machines 10.0.0.1 10.0.1.1 10.0.2.1\n" + SETUP + ATTACH + section("Fail over")
                                     .replace("twinshore status", READ + "twinshore status")
                                     + section("Fail back") + READ + strangers + undelete))


def test_two_zones():
    machines = " ".join(f"10.0.{zone}.{n}" for zone in (0, 1) for n in (1, 2, 3))
    output = run(f"machines {machines} 10.0.2.1\n" + SETUP
                 + commands((HERE / "../../../docs/start/two-zones.md").read_text()))
    last = output.rsplit("+ twinshore status --cluster", 1)[1]
    up = sorted(re.findall(r"^(\w+) .* up ", last, re.M))
    expect("four sites remain", up == ["east2", "east3", "west2", "west3"], last)


def test_a_distant_site():
    run("machines 10.0.0.1 10.0.1.1 10.0.2.1 10.9.0.1\n" + SETUP + ATTACH
        + commands((HERE / "../../../docs/start/async-dr.md").read_text()) + """
        twinshore snapshot create pg@s
        ssh 10.9.0.1 twinshore wait pg --for snapshot=s --timeout 1m
        ssh 10.9.0.1 "qemu-io -rf raw -c 'read -P 0x11 0 1M' nbd+unix:///pg/db@s?socket=/run/twinshore/nbd.sock"
        ssh 10.9.0.1 twinshore wait logs --for exists --timeout 1m
        twinshore group set pg --remove south
    """)


def test_the_holders_of_a_guest():
    """The workstation is the first host. tests/vm/test_libvirt.py has libvirt and the second one."""
    page = (HERE / "../../../docs/start/libvirt.md").read_text()
    *start, add, release, detach = re.findall(r"(?m)^ {4,}((?:twinshore|token=|install) ?.*\n)", page)
    write = "qemu-io -f raw -c 'write 0 4k' nbd+unix:///vms/web?socket=/run/twinshore-vms/web.sock"
    run("machines 10.0.0.1 10.0.1.1 10.0.2.1\ngroupadd --force libvirt-qemu\n" + SETUP + "".join(start)
        + f"{add}{write}\n{release}{write} && exit 1\n{detach}")


def on_the_pair(script):
    """Run a script between a write through the tutorial's attachment and a read from it."""
    return run("""
        machines 10.0.0.1 10.0.1.1 10.0.2.1 10.0.3.1
        ln -s 10.0.0.1 east; ln -s 10.0.1.1 west; ln -s 10.0.2.1 witness
    """ + SETUP + ATTACH + script + "twinshore wait pg --for in-sync --timeout 1m\n" + READ)


@pytest.mark.full
def test_rolling_restart_and_power_down():
    on_the_pair(commands((HERE / "../../../docs/operate/maintenance.md").read_text()))


@pytest.mark.full
def test_the_ca_is_replaced_and_a_distant_site_joins():
    on_the_pair("""
        trust() {
            for machine in east west witness; do cat "$@" | ssh $machine 'cat > /etc/twinshore/ca.pem'; done
            cat "$@" | tee ~/.config/twinshore/ca-cert.pem > /etc/twinshore/client/ca-cert.pem
            for site in east west; do ssh $site systemctl reload twinshored; done
            ssh witness systemctl reload twinshore-witness
        }
        reconnect() {
            for site in east west; do
                ssh $site systemctl restart twinshored
                twinshore wait pg --for sites-up --for in-sync --timeout 1m
                qemu-io -f raw -c 'write 1M 4k' 'nbd+unix:///pg/db?socket=/run/db.sock'
            done
        }
        twinshore pki init new
        trust cluster/ca/ca.pem new/ca.pem
        for machine in east west witness; do
            twinshore pki site new $machine $(readlink $machine)
            for file in $machine.pem $machine.key; do ssh $machine "cat > /etc/twinshore/$file" < new/$file; done
            test $machine != east || reconnect
        done
        twinshore pki client new client
        twinshore pki admin new admin --role admin
        for place in client=/etc/twinshore/client admin=$HOME/.config/twinshore; do
            cp new/${place%=*}.pem ${place#*=}/client-cert.pem
            cp new/${place%=*}.key ${place#*=}/client-key.pem
        done
        trust new/ca.pem
        reconnect
        mv cluster/ca old
        mv new cluster/ca
        twinshore init cluster --add south=10.0.3.1
        twinshore site add south 10.0.3.1 --async
        scp -r cluster/south 10.0.3.1:
        ssh 10.0.3.1 sh south/install.sh
        twinshore group set pg --async south
        twinshore snapshot create pg@s
        ssh 10.0.3.1 twinshore wait pg --for snapshot=s
    """)


@pytest.mark.full
def test_the_disk_of_a_running_qemu_is_imported():
    requests = re.findall(r"```json\n(.*?)```", (HERE / "../../../docs/start/clients.md").read_text(), re.S)[0]
    on_the_pair(f"""
        mkdir -p /run/twinshore
        mke2fs -qt ext4 -d cluster disk.raw 16M
        twinshore volume create pg/vm --size 16MiB --block-size 512
        twinshore attach pg/vm --socket /run/twinshore/vm.sock
        (
            echo '{{"execute": "qmp_capabilities"}} {requests}'
            until grep -qs 'JOB_READY\\|error' replies; do sleep 0.1; done
            echo '{{"execute": "job-complete", "arguments": {{"id": "import"}}}}'
            until grep -q 'JOB_COMPLETED\\|error' replies; do sleep 0.1; done
            echo '{{"execute": "quit"}}'
        ) | qemu-storage-daemon --blockdev file,node-name=disk0,filename=disk.raw \\
            --chardev stdio,id=qmp --monitor qmp > replies
        grep error replies && exit 1
        qemu-img compare -f raw -F raw disk.raw 'nbd+unix:///pg/vm?socket=/run/twinshore/vm.sock'
    """)


def test_one_machine():
    expect_failover_and_failback(run(commands(ONE_MACHINE)))


def test_the_installer_handles_a_service_user_and_a_custom_store():
    run("""
        machines 10.0.0.1
        ssh 10.0.0.1 'id twinshore || useradd --system --no-log-init --user-group twinshore'
        twinshore init first --site east=10.0.0.1 --store '/var/lib/my data/store' --store-size 64M
        scp -r first/east 10.0.0.1:
        ssh 10.0.0.1 sh east/install.sh
        ssh 10.0.0.1 "runuser -u twinshore -- test -w '/var/lib/my data/store' -a -r /etc/twinshore/east.key"
        ssh 10.0.0.1 cat /etc/systemd/system/twinshored.service.d/store.conf | grep 'Paths="/var/lib/my data"'
        twinshore init second --site east=10.0.0.1
        scp -r second/east 10.0.0.1:
        ssh 10.0.0.1 sh east/install.sh 2>&1 | grep 'a different file exists'
        ssh 10.0.0.1 cat /etc/twinshore/east.key | cmp - first/east/east.key
    """)


def test_a_server_can_be_the_workstation_and_the_client():
    run("""
        machines 10.0.0.1 10.0.1.1 10.0.2.1
        cd 10.0.2.1/home
        twinshore init cluster --cluster --site east=10.0.0.1 --site west=10.0.1.1 --witness 10.0.2.1 --store-size 64M
        twinshore init other --site east=10.0.0.1
        ssh 10.0.2.1 sh cluster/install.sh clinet 2>&1 | grep 'cannot install clinet'
        ssh 10.0.2.1 'printf "cluster: false" > /etc/twinshore/client.yaml'
        ssh 10.0.2.1 sh cluster/install.sh witness admin client
        ssh 10.0.2.1 'sh cluster/client/install.sh; grep -c . /etc/twinshore/client.yaml' | grep -x 3
        ssh 10.0.2.1 sh other/client/install.sh 2>&1 | grep 'a different file exists'
        ssh 10.0.2.1 twinshore group create pg --sync west --primary east
        ssh 10.0.2.1 twinshore volume create pg/db --size 1MiB
        ssh 10.0.2.1 twinshore attach pg/db --socket /run/db.sock
    """)


def test_a_name_that_does_not_resolve_is_reported_as_such():
    run("""
        ip link set lo up
        twinshore init lab --in-place --site east=127.0.0.1 --site west=west.invalid --witness witness.invalid:7791
        twinshore store format lab/east/store --size 64M
        twinshored --config lab/east/twinshored.yaml 2> lab/east/log &
        until grep 'site west: .* does not resolve' lab/east/log; do sleep 0.1; done
        until twinshore --admin lab/east/admin.sock ping; do sleep 0.1; done
        twinshore doctor --config lab/east/twinshored.yaml | grep 'cannot reach witness .* does not resolve'
        twinshore-witness --config lab/witness/witness.yaml 2> lab/witness/log &
        until grep 'west is unreachable: .* does not resolve' lab/witness/log; do sleep 0.1; done
    """)
