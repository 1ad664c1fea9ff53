# SPDX-License-Identifier: Apache-2.0
"""`twinshore machine` after mistakes, and after other commands have changed the cluster."""
import pytest

from cluster import wait_for
from scenes import expect
from test_machine import CONFIG, EAST, OTHER, SPARE, WEST, WITNESS, bed_fixture  # noqa: F401
from test_tutorial import namespaces  # noqa: F401

CLIENT_CERT = "/etc/twinshore/client/client-cert.pem"
SHORT_CA = """[ca]
default_ca = short
[short]
database = index
serial = serial
new_certs_dir = .
default_md = sha256
copy_extensions = copy
policy = any
[any]
commonName = supplied
"""


def kill_west(bed):
    bed.wipe(WEST)
    wait_for("west is down", 60, lambda: bed.sites()["west"]["state"] == "down")


def test_a_successor_does_not_take_the_machine_of_another_site(bed):
    bed.start()
    kill_west(bed)
    before = bed.state()
    bed.refuses("twinshored.yaml exists", f"machine replace cluster west={EAST}:7800 --timeout 10s")
    expect("nothing has changed", bed.state() == before)
    bed.expect_data()


@pytest.mark.full
def test_a_successor_beside_the_witness_leaves_it_the_revocation_list(bed):
    bed.start()
    kill_west(bed)
    bed.run(f"twinshore machine replace cluster west={WITNESS}:7800")
    bed.on(WITNESS, "grep -q 'BEGIN X509 CRL' /etc/twinshore/ca.pem")


def test_a_new_address_reaches_each_list_with_its_own_port(bed):
    bed.start()
    bed.on(EAST, f"""echo 'moved_sites: [{{name: east, address: {EAST}}}, {{name: west, address: {WEST}, \
quorum_address: {WEST}}}]' >> {CONFIG}; systemctl reload twinshored""")
    kill_west(bed)
    bed.run(f"twinshore machine replace cluster west={SPARE} --release release")
    config = bed.on(EAST, f"cat {CONFIG}")
    expect("only the quorum's list has the old address", config.count(WEST) == 1 and f"{WEST}:7781" in config, config)
    expect("no site needs a restart", "restart" not in bed.run("twinshore doctor"))
    expect("each list has its port", (config.count(f"{SPARE}:7780"), config.count(f"{SPARE}:7781")) == (2, 1), config)
    config = bed.on(SPARE, f"cat {CONFIG}")
    expect("the successor knows where east has moved", "moved_sites:\n  - {name: east" in config, config)
    expect("it lacks its own old address", WEST not in config, config)
    bed.on(EAST, "systemctl restart twinshored")
    bed.run("twinshore wait pg --for in-sync --timeout 1m")
    bed.expect_data()


@pytest.mark.full
def test_expired_certificates_are_renewed(bed):
    bed.start()
    (bed.work / "short.cnf").write_text(SHORT_CA)
    bed.run("touch index; echo 01 > serial")
    for name, address in ("east", EAST), ("west", WEST), ("witness", WITNESS):
        bed.run(f"""openssl x509 -x509toreq -in cluster/ca/{name}.pem -key cluster/{name}/{name}.key \\
                -copy_extensions copy -out request
            openssl ca -batch -config short.cnf -cert cluster/ca/ca.pem -keyfile cluster/ca/ca.key -notext \\
                -in request -enddate $(date -u -d '20 seconds' +%y%m%d%H%M%SZ) -out short.pem
            ssh {address} 'cat > /etc/twinshore/{name}.pem' < short.pem""")
    wait_for("they expire", 90, lambda: bed.try_to("twinshore status --cluster").returncode != 0)
    bed.run("twinshore machine renew cluster --due")
    wait_for("the sites answer", 60, lambda: bed.try_to("twinshore wait pg --for in-sync").returncode == 0)
    bed.expect_data()


def test_a_name_does_not_pass_to_the_wrong_machine(bed):
    bed.start()
    bed.refuses("the name of the client at local", f"machine add cluster --client client={OTHER} --release release")
    bed.run(f"""twinshore machine add cluster --client db1={SPARE} --release release
        twinshore pki revoke cluster/ca db1 --publish; twinshore pki client cluster/ca db1""")
    revoked = bed.on(SPARE, f"cat {CLIENT_CERT}")
    said = bed.run("twinshore machine renew cluster")
    expect("a revoked machine gets no certificate", bed.on(SPARE, f"cat {CLIENT_CERT}") == revoked)
    expect("it is named", "db1 is skipped" in said, said)
    bed.run(f"twinshore machine renew cluster db1; ssh {SPARE} cat {CLIENT_CERT} | cmp - cluster/ca/db1.pem")


def test_an_upgrade_does_not_cut_off_an_excluded_client(bed):
    bed.start()
    bed.on(EAST, f"""cp {CONFIG} config; sed -i 's/cluster_allow: required.*/allow: [other]/' {CONFIG}
        systemctl reload twinshored""")
    upgrade = "machine upgrade cluster --release release --ssh client=nowhere"
    bed.refuses("the allow list excludes pg/db", upgrade)
    expect("east still serves", bed.sites()["east"]["primaries"] == 1 and bed.sites()["east"]["mode"] == "normal")
    bed.expect_data()
    bed.on(EAST, f"cp config {CONFIG}; systemctl reload twinshored")
    bed.run(f"twinshore {upgrade}")
    bed.expect_data()


def test_a_link_is_not_replaced_by_a_store(bed):
    bed.start()
    bed.on(SPARE, "mkdir /var/lib/twinshore; ln -s /var/lib/unmounted/store /var/lib/twinshore/store")
    bed.refuses("is a link", f"machine add cluster --site north={SPARE} --release release")
    bed.on(SPARE, "test -L /var/lib/twinshore/store")


def test_a_copied_directory_may_be_deleted_before_the_admission(bed):
    bed.start()
    add = f"twinshore machine add cluster --site north={SPARE} --like east.yaml --output out"
    bed.run(f"ssh {EAST} cat {CONFIG} > east.yaml; cp release/apt/bin/* {SPARE}/bin; {add}")
    bed.on(SPARE, "sh $MACHINES/out/north/install.sh")
    bed.run(f"rm -r out; {add}; test ! -e out")
    expect("it is a member", bed.sites()["north"]["state"] == "up")


def test_a_list_is_published_from_an_odd_directory_and_not_from_a_wrong_one(bed):
    bed.start()
    bed.run("twinshore pki revoke cluster/ca west --offline")
    before = bed.state()
    bed.refuses("cannot read cluster/ca-crl.pem", "pki publish cluster", 4)
    expect("nothing has changed", bed.state() == before)
    kill_west(bed)
    bed.run("""odd="-it's a \\$(dir)"; mv -- cluster "$odd"; mv release "[new] {a,b}"
        twinshore machine replace --release "[new] {a,b}" -- "$odd" west""")
