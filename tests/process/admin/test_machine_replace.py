# SPDX-License-Identifier: Apache-2.0
"""`machine replace` for machines that differ from the others, and on the worst days."""
import re

import pytest

from cluster import wait_for
from manual import commands, follow, read
from marks import needs_root
from scenes import expect
from test_machine import CONFIG, EAST, OTHER, SPARE, VOLUME, WEST, WITNESS, bed_fixture  # noqa: F401
from test_machine_disks import device  # noqa: F401
from test_tutorial import namespaces  # noqa: F401

IN_SYNC = "twinshore wait pg --for primary --for in-sync --timeout 1m"
REPLACE = "machine replace cluster {} --release release"
STORE = "/var/lib/twinshore/store"
CERTS = "/etc/twinshore/client"


def reads(site, certs=CERTS):
    return f"timeout 30 nbdinfo --size nbds://{site}/pg/db?tls-certificates={certs}"


def await_down(bed, *names):
    wait_for(f"{names} are down", 60, lambda: set(names) <= {
        site["name"] for site in bed.ask("settings list")["sites"] if site["state"] == "down"})


def copy_client(bed, *addresses):
    """As the PostgreSQL tutorial of 0.7.0 did."""
    for address in addresses:
        bed.on(address, "sh $MACHINES/cluster/client/install.sh")


def test_the_page_about_a_dead_machine(bed):
    bed.start()
    bed.wipe(WEST)
    follow(read("docs/recover/dead-machine.md"), bed.run)
    bed.expect_data()


def test_the_only_current_copy_returns_on_its_surviving_disk(bed):
    bed.start()
    bed.on(EAST, f"systemctl stop twinshored; cp {STORE} image; systemctl start twinshored")
    bed.run(f"{IN_SYNC}; twinshore switchover pg --to east; {IN_SYNC}")
    bed.on(WEST, "systemctl stop twinshored")
    bed.run(f"qemu-io -f raw -c 'write -P 9 1M 4k' {VOLUME}; twinshore group set pg --quota 1GiB")
    bed.on(EAST, f"systemctl stop twinshored; mv {STORE} disk; chown 4711 disk")
    bed.wipe(EAST)
    bed.run("rm -f /dev/shm/twinshore-*")
    bed.on(WEST, "systemctl start twinshored")
    wait_for("there is a quorum", 60, lambda: bed.ask("status --cluster")["confirmed"])
    bed.refuses("Attach and mount its data disk", REPLACE.format("east"), 3)
    bed.on(EAST, f"mkdir /var/lib/twinshore; mv image {STORE}")
    bed.refuses("older than the group's last change", REPLACE.format("east"), 3)
    bed.run("test ! -e cluster/ca/ca-crl.pem")
    bed.on(EAST, f"mv disk {STORE}")
    bed.run(f"twinshore {REPLACE.format('east')}; {IN_SYNC}; qemu-io -f raw -c 'read -P 9 1M 4k' {VOLUME}")
    bed.expect_data()


@pytest.mark.full
def test_a_successor_has_the_store_and_the_networks_of_its_predecessor(bed):
    bed.start()
    bed.run(f"twinshore pki site cluster/ca west {WEST} 10.5.0.2 --force")
    bed.on(WEST, f"""set -e; systemctl stop twinshored; ip address add 10.5.0.2/8 dev eth0
        mkdir /run/disk /var/lib/data; mount --bind /run/disk /var/lib/data; mv {STORE}* /var/lib/data
        cp $MACHINES/cluster/ca/west.pem $MACHINES/cluster/ca/west.key /etc/twinshore
        sed -i 's|{STORE}|/var/lib/data/store|; s/{WEST}:10809/10.5.0.2/' {CONFIG}; systemctl start twinshored""")
    bed.run(IN_SYNC)
    bed.on(WEST, f"""mkdir /etc/twinshore/programs; echo 'hooks: {{directory: /etc/twinshore/programs}}
webhook: {{url: "http://127.0.0.1:1/sesame"}}
overcommit: 250%' >> {CONFIG}; systemctl reload twinshored""")
    bed.await_report("west", "250%")
    store = bed.ask("status --on west")["store"]["uuid"]
    bed.wipe(WEST)
    bed.on(WEST, "umount /var/lib/data; ip address del 10.5.0.2/8 dev eth0")
    await_down(bed, "west")

    replace, before = REPLACE.format("west"), bed.state()
    bed.refuses("has reported that it has the store /var/lib/data/store", replace, 3)
    bed.refuses("--address 10.5.0.2=NEW", f"{replace} --yes")
    bed.on(WEST, "ip address add 10.5.0.3/8 dev eth0")
    replace += " --address 10.5.0.2=10.5.0.3"
    bed.refuses("nothing is mounted at /var/lib/data", f"{replace} --yes")
    expect("nothing has changed", bed.state() == before)
    records = bed.run("twinshore settings list --records")
    expect("no record has a secret or a program", not any(w in records for w in ("sesame", "programs", "PRIVATE")))
    bed.on(WEST, "mount --bind /run/disk /var/lib/data")
    said = bed.run(f"twinshore {replace} --dry-run")
    for text in "west: store /var/lib/data/store", "west: nbd.listen 10.5.0.3:10809", "had the key hooks":
        expect(f"a dry run says {text}", text in said, said)
    bed.run(f"twinshore {replace} --yes; {IN_SYNC}; twinshore switchover pg --to west; {reads('10.5.0.3')}")
    expect("it has its store", bed.ask("status --on west")["store"]["uuid"] == store)
    bed.run("grep -q 10.5.0.3 /etc/twinshore/client.yaml")
    bed.on(WEST, f"grep -q 250% {CONFIG} && test ! -e {STORE}")


@pytest.mark.parametrize("knowledge", ["report", *(pytest.param(k, marks=pytest.mark.full) for k in ("none", "name"))])
def test_a_replaced_site_is_no_client_any_more(bed, knowledge):
    bed.start()
    copy_client(bed, EAST)
    if knowledge == "name":
        bed.run(f"twinshore machine add cluster --client db={WEST}")
    else:
        copy_client(bed, WEST)
        bed.await_report("west", '"client":')
    bed.on(WEST, f"cp -r {CERTS} old; {reads(EAST, 'old')}")
    bed.wipe(WEST)
    await_down(bed, "west")
    if knowledge == "none":
        bed.run("""echo '{"site.west": ""}' > forget; twinshore settings record forget""")
    said = bed.confirms(REPLACE.format("west"))
    bed.on(WEST, f"! {reads(EAST, 'old')}")
    expect("only a report needs a confirmation", ("add --yes" in said) == (knowledge == "report"), said)
    expect("assumptions are stated", ("assuming that west had" in said) == (knowledge == "none"), said)
    for address in EAST, WEST:
        bed.on(address, reads(EAST))
    bed.expect_data()


@pytest.mark.full
def test_an_unknown_machine_with_the_same_certificate_is_not_cut_off(bed):
    bed.start()
    bed.run(f"cp release/apt/bin/* {SPARE}/bin")
    copy_client(bed, WEST, SPARE)
    bed.on(SPARE, "twinshore attach pg/db --socket /run/db.sock > attach.log 2>&1")
    bed.await_report("west", '"client":')
    bed.wipe(WEST)
    await_down(bed, "west")
    bed.refuses("--ssh client=HOST", REPLACE.format("west --yes"))
    bed.interrupted(REPLACE.format(f"west --yes --ssh client={SPARE}"), 20)
    bed.on(SPARE, f"qemu-io -f raw -c 'read -P 7 0 1M' {VOLUME}")
    bed.on(WEST, f"{reads(EAST)} && ! {reads(EAST, '$MACHINES/cluster/client')}")
    bed.expect_data()


@pytest.mark.full
def test_a_failed_login_leaves_the_old_machine_repairable(bed):
    bed.start()
    bed.on(WEST, "systemctl stop twinshored")
    await_down(bed, "west")
    bed.run(f"mv {WITNESS}/pid pid")
    bed.refuses("cannot log in to witness", REPLACE.format(f"west={SPARE}"))
    bed.run(f"mv pid {WITNESS}/pid; test ! -e {CERTS}/ca-crl.pem")
    bed.on(WEST, "systemctl start twinshored")
    bed.run(f"""{IN_SYNC}; twinshore pki client cluster/ca other; twinshore pki revoke cluster/ca other --publish
        twinshore switchover pg --to west; {reads(WEST)}""")


@pytest.mark.full
@pytest.mark.parametrize("founder", [False, True])
def test_a_lost_data_center_is_rebuilt_from_the_distant_site(bed, founder):
    bed.run(f"cp release/apt/bin/* {OTHER}/bin")
    bed.start("--cluster --cluster-allow" + (f" --async south={OTHER}" if founder else ""))
    bed.run(f"twinshore machine add cluster --client db1={SPARE} --release release")
    if not founder:
        bed.run(f"twinshore machine add cluster --site south={OTHER} --async")
    bed.run("twinshore group set pg --async south; twinshore snapshot create pg@s")
    bed.on(OTHER, "twinshore wait pg --for snapshot=s --timeout 1m")
    bed.wipe(EAST)
    bed.wipe(WEST)
    await_down(bed, "east", "west")
    if not founder:
        wait_for("south has lost the quorum", 60, lambda: "quorum ok" not in bed.on(OTHER, "twinshore status"))
    bed.run("twinshore failover pg --to south --without-quorum --accept-loss unknown --fenced east --fenced west "
            "--on south")
    bed.on(SPARE, "twinshore attach pg/db --socket /run/db.sock --timeout 20s > log 2>&1")
    for name, absent in ("east", "--fenced east --fenced west"), ("west", "--fenced west"):
        if founder == (name == "west"):
            bed.refuses("quorum recover", REPLACE.format(name))
            said = bed.try_to(f"twinshore quorum recover {absent}")
            expect("the quorum is recovered, although groups may wait", said.returncode in (0, 3), said)
        bed.confirms(REPLACE.format(name))
    bed.run(f"twinshore switchover pg --to east --on south --timeout 1m; {IN_SYNC}")
    if not founder:
        bed.run(commands(read("docs/recover/dead-machine.md", "Rebuild a lost pair"), indented=True))
        wait_for("the votes are as on the first day", 60, lambda: {"east", "west", "witness"} == set(
            re.findall(r"(?m)^(\w+) .* yes ", bed.run("twinshore quorum status"))))
    bed.on(SPARE, f"qemu-io -f raw -c 'read -P 7 0 1M' {VOLUME}")


@pytest.mark.full
@pytest.mark.parametrize("lost", ["south", "east", "system"])
def test_one_of_two_sites_without_a_quorum_is_replaced(bed, lost):
    bed.run(f"""twinshore init cluster --cluster --site east={EAST} --async south={WEST} --store-size 64MiB
        sh cluster/install.sh admin client
        twinshore group create pg --async south --on east; twinshore volume create pg/db --size 8MiB
        twinshore attach pg/db --socket /run/db.sock &> attach.log; qemu-io -f raw -c 'write -P 7 0 1M' {VOLUME}
        twinshore snapshot create pg@s; twinshore wait pg --for snapshot=s --on south --timeout 1m""")
    if lost == "system":
        bed.on(EAST, f"systemctl stop twinshored; mv {STORE} disk")
    bed.wipe(WEST if lost == "south" else EAST)
    await_down(bed, "south" if lost == "south" else "east")
    if lost != "south":
        bed.refuses("current copy of group pg", REPLACE.format("east"), 3)
    if lost == "east":
        bed.run("twinshore failover pg --to south --without-quorum --accept-loss unknown --fenced east --on south")
    if lost == "system":
        bed.on(EAST, f"mkdir /var/lib/twinshore; mv disk {STORE}")
    said = bed.run("twinshore " + REPLACE.format(f"south={SPARE}" if lost == "south" else "east"))
    if lost == "system":
        adopt = "twinshore group adopt pg --force --on east"
        expect("the remaining step is named", adopt in said, said)
        bed.run(f"{adopt}; twinshore group set pg --allow off --async south --on east")
    if lost != "south":
        bed.run("twinshore detach pg/db --force; twinshore attach pg/db --socket /run/db.sock &> attach.log")
    bed.run("""twinshore wait pg --for primary --timeout 30s; twinshore snapshot create pg@t
        for site in east south; do twinshore wait pg --for snapshot=t --on $site --timeout 1m; done""")
    bed.expect_data()


@pytest.mark.full
@pytest.mark.may_skip
@needs_root("/dev/loop-control")
def test_each_attempt_examines_the_stores(device, bed):  # noqa: F811
    bed.start()
    bed.run(f"""twinshore machine add cluster --site north={SPARE} --store {device} --release release
        for name in solo kept; do
            twinshore group create $name --copies off --on north; twinshore volume create $name/v --size 1MiB
        done
        twinshore group delete kept --force""")
    bed.await_report("north", "uuid")
    bed.wipe(SPARE)
    bed.wipe(WEST)
    await_down(bed, "north", "west")
    bed.refuses("is a store of north", REPLACE.format(f"west --store {device}"), 3)

    bed.on(SPARE, "ip link set eth0 down")
    bed.refuses("it has not connected", REPLACE.format("north --timeout 5s"))
    bed.on(SPARE, "systemctl stop twinshored; ip link set eth0 up")
    said = bed.run(f"twinshore {REPLACE.format('north')} --store {STORE}", 3)
    expect("both groups are missed", "current copy of group solo" in said and "deleted group kept" in said, said)
    said = bed.run(f"twinshore {REPLACE.format('north')}; twinshore wait solo --for primary --timeout 1m")
    expect("the device is used again", f"the store {device} has survived" in said, said)
    bed.run("twinshore group undelete kept")


@pytest.mark.full
def test_a_site_of_a_cluster_with_etcd_needs_its_credentials_first(bed):
    url, ca = "https://10.0.9.9:2379", "/etc/twinshore/etcd-ca.pem"
    bed.run(f"""ip link set lo up; twinshore pki init etcd; twinshore pki site etcd server 10.0.9.9
        etcd --data-dir /run/etcd --listen-client-urls {url} --advertise-client-urls {url} \\
            --cert-file etcd/server.pem --key-file etcd/server.key &> etcd.log &
        twinshore init cluster --cluster --site east={EAST} --site west={WEST} --witness {WITNESS} --store-size 64MiB
        sh cluster/admin/install.sh""")
    for name, address in ("east", EAST), ("west", WEST):
        path = bed.work / "cluster" / name / "twinshored.yaml"
        path.write_text(re.sub(r"(?m)^quorum:.*\n( .*\n)+", f"quorum:\n  etcd: {{endpoints: ['{url}'], ca: {ca}}}\n",
                               path.read_text()))
        bed.on(address, f"cp $MACHINES/etcd/ca.pem {ca}; sh $MACHINES/cluster/{name}/install.sh")
    bed.run(f"""twinshore wait --for sites-up --timeout 1m; twinshore group create pg --primary east --sync west
        twinshore volume create pg/db --size 8MiB; {IN_SYNC}""")
    bed.wipe(WEST)
    await_down(bed, "west")
    bed.refuses(ca, REPLACE.format("west"))
    bed.run("test ! -e cluster/ca/ca-crl.pem")
    for address in WEST, SPARE:
        bed.on(address, f"cp $MACHINES/etcd/ca.pem {ca}")
    bed.run(f"""twinshore {REPLACE.format('west')}; {IN_SYNC}
        twinshore machine add cluster --site north={SPARE} --release release
        twinshore machine remove cluster east; {IN_SYNC}""")
