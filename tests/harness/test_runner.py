# SPDX-License-Identifier: Apache-2.0
"""tools/test counts, fails, resumes and searches as documented. It runs here on a tiny project."""
import os
import re
import shutil
import subprocess
import sys

import pytest

import search
import steps
from cluster import ROOT
from marks import needs_root

MESON = """project('tiny')
check = configure_file(input: 'check', output: 'check', copy: true)
test('check', find_program(check), suite: 'unit')
test('slow', find_program(check), args: 'slow', suite: ['unit', 'full'])
"""


class Project:
    def __init__(self, root):
        self.root, self.output = root, ""
        for pattern in ("pytest.ini", "meson_options.txt", "tools/test", "tests/conftest.py", "tests/process/lib/*.py",
                        "tests/harness/[!t]*.py", "tests/harness/default_tests.txt", "tools/deps",
                        "tests/vm/kernels.py", "tests/vm/machine.py"):
            for path in ROOT.glob(pattern):
                self.write(path.relative_to(ROOT), path.read_text())
        self.write("meson.build", MESON)
        self.write("check", "#!/bin/sh\necho 'ok 1 - a'; echo 'ok 2 - b'")

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)
        (self.root / name).chmod(0o755)

    def run(self, options, wrapper=(), **env):
        """The exit status and the last line."""
        result = subprocess.run([*wrapper, self.root / "tools/test", "--no-deps", *options.split()], text=True,
                                env={"PATH": os.environ["PATH"], "TS_JOBS": "0", **env}, stdout=subprocess.PIPE)
        self.output = result.stdout
        print(self.output)
        return result.returncode, self.output.rstrip().rpartition("\n")[2]

    def unselected(self):
        """The count on the line before the last, or 0 if there is no such line."""
        match = re.search(r"(?m)^([1-9]\d*) not selected \(left to a longer run\)\n.*\n\Z", self.output)
        assert self.output.count("not selected") == bool(match)
        return int(match[1]) if match else 0


@pytest.fixture
def project(build):
    root = ROOT / build / f"tiny-{os.getpid()}"  # not in /dev/shm, which may forbid running programs
    yield Project(root)
    shutil.rmtree(root)


def test_c_cases_are_counted_and_resumed(project):
    assert project.run("--step unit") == (0, "2 passed, 0 failed, 0 skipped")
    assert project.unselected() == 1
    project.write("meson.build", MESON.replace("unit", "corpus"))
    for reused in (False, True):
        assert project.run("--full --step corpus") == (0, "4 passed, 0 failed, 0 skipped")
        assert ("4 passed in an earlier run" in project.output) == reused
        assert project.unselected() == 0
    project.write("check", "#!/bin/sh\necho 'ok 1 - a'; kill -KILL $$")
    assert project.run("--full --step corpus") == (1, "2 passed, 2 failed, 0 skipped")


def test_a_python_case_runs_again_when_its_inputs_change(project):
    project.write("tests/process/helper.py", "GOOD = {2}")
    project.write("tests/test_a.py", "import helper\nimport pytest\n@pytest.mark.model\n"
                  "@pytest.mark.parametrize('n', [1, 2])\ndef test_a(n): assert n in helper.GOOD")
    for reused in (False, True):
        assert project.run("--full --step model") == (1, "1 passed, 1 failed, 0 skipped")
        assert ("1 passed in an earlier run" in project.output) == reused
    project.write("tests/process/helper.py", "GOOD = ()")
    assert project.run("--full --step model") == (1, "0 passed, 2 failed, 0 skipped")


def test_the_default_run_is_a_sample_of_ci(project):
    project.write("meson.build", MESON.replace("'full'", "'ci'"))
    project.write("tests/test_a.py", "def test_a(): pass\ndef test_b(): assert False")
    project.write("tests/harness/default_tests.txt", "# comment\ntests/test_a.py::test_a\n")
    assert project.run("") == (0, "3 passed, 0 failed, 0 skipped")
    assert project.unselected() == 2
    assert project.run("--step unit --step process") == (1, "5 passed, 1 failed, 0 skipped")
    assert project.unselected() == 0


def test_cases_of_other_steps_count_as_unselected_once(project):
    project.write("tests/test_a.py", "import pytest\n@pytest.mark.xdist_group('g')\ndef test_a(): pass\n"
                  "@pytest.mark.full\ndef test_b(): pass\n@pytest.mark.vm\n@pytest.mark.pool\ndef test_c(): pass")
    project.write("tests/harness/default_tests.txt", "tests/test_a.py::test_a\ntests/test_a.py::test_b\n")
    assert project.run("", TS_JOBS="1") == (0, "3 passed, 0 failed, 0 skipped")
    assert project.unselected() == 3


def test_only_a_case_that_skips_itself_counts_as_skipped(project):
    project.write("check", "#!/bin/sh\nexit 77")
    project.write("tests/test_a.py", "import pytest\ndef test_a(): pass\ndef test_b(): pytest.skip('no such device')\n"
                  "@pytest.mark.full\ndef test_c(): pass")
    assert project.run("--step unit --step process") == (0, "1 passed, 0 failed, 2 skipped")
    assert project.unselected() == 2 and project.output.count("SKIPPED ") == 2


def test_bad_formatting_ends_the_run_before_the_build(project):
    for name in "tools/dev/lint", "tools/dev/format", "tools/dev/lint.d/exempt", ".clang-format", ".flake8":
        project.write(name, (ROOT / name).read_text())
    project.write("engine/crooked.c", "int  a ;\n")
    assert project.run("--ci") == (1, "0 passed, 1 failed, 0 skipped")
    assert "engine/crooked.c" in project.output and not (project.root / "build/gcc").exists()


def test_a_build_shows_its_progress_while_it_runs(project):
    project.write("meson.build", MESON + """first = custom_target(output: 'a', command: ['touch', 'a'])
custom_target(output: 'b', input: first, build_by_default: true,
              command: ['sh', '-c', 'until grep -q "running: 1/2" ../../shown; do sleep 0.1; done; touch b'])""")
    with open(project.root / "shown", "wb") as shown:
        subprocess.run(["timeout", "200", project.root / "tools/test", "--no-deps", "--step=unit"], stdout=shown,
                       env={"PATH": os.environ["PATH"], "TS_PROGRESS_S": "0.2"}, check=True)


def test_ci_runs_every_test_of_the_default_run():
    listing = subprocess.run([sys.executable, "-m", "pytest", "--collect-only", "-q", *steps.default_tests(),
                              "-m", f"({' or '.join(steps.PARALLEL)}) and not full and not alone"],
                             cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout
    assert "deselected" not in listing


@pytest.mark.parametrize("step, name", [("corpus", "check"), ("model", "tests/test_a.py::test_a")], ids=["c", "python"])
def test_a_flaky_test_is_listed_until_it_is_cleared(project, step, name):
    def run(options="", **env):
        return project.run(f"--step {step} {options}", **env)[0], f"FLAKY {name}:" in project.output

    project.write("meson.build", MESON.replace("'unit'", "'corpus'", 1))
    project.write("check", '#!/bin/sh\n[ -z "$UNLUCKY" ]')
    project.write("tests/test_a.py", "import os, pytest\n@pytest.mark.model\n"
                  "def test_a(): assert 'UNLUCKY' not in os.environ")
    assert run(UNLUCKY="1") == (1, False)
    assert run(TS_CASE="other") == (0, False)
    assert run("--full --restart") == (0, True)
    project.run("--step tidy --restart")
    assert f"FLAKY {name}:" in project.output
    assert project.run(f"--clear-flaky {name}")[0] == project.run("--clear-flaky typo --reason fixed")[0] == 2
    assert project.run(f"--clear-flaky {name} --reason fixed")[0] == 0
    assert f"{name}: fixed" in (project.root / "build/results/cleared.log").read_text()
    assert run() == (0, False)
    assert run(UNLUCKY="1") == (1, True)
    assert run("--full", UNLUCKY="1") == (1, True)  # the earlier pass no longer counts


def test_a_repaired_test_is_not_flaky(project):
    for status in (1, 0):
        project.write("check", f"#!/bin/sh\nexit {status}")
        assert project.run("--step unit")[0] == status and "FLAKY" not in project.output


def test_a_document_discards_only_the_results_of_its_readers(project):
    def reused_after_editing(name, **env):
        project.write(name, os.urandom(8).hex())
        assert project.run("--full --step operations", **env) == (0, "2 passed, 0 failed, 0 skipped")
        return "".join(re.findall(r"(\d) passed in an earlier run", project.output))

    for name, body in ("a", "open('docs/operate/a.md')"), ("b", "pass"):
        project.write(f"tests/test_{name}.py", f"import pytest\n@pytest.mark.operations\ndef test_it(): {body}")
    edited = ("docs/operate/a.md", "tools/deploy/man/a.1", "docs/operate/a.md", "tests/process/data")
    assert list(map(reused_after_editing, edited)) == ["", "2", "1", ""]
    assert reused_after_editing("unread", TS_CASE="a") == ""


def test_a_crash_outside_a_cluster_fails_its_test(project):
    project.write("tests/test_a.py", "import os\ndef test_a(): os.system('echo 1 11 twinshore >>$TS_CRASH_LOG')\n"
                  "def test_b(): pass")
    assert project.run("--step process", TS_JOBS="1") == (1, "1 passed, 1 failed, 0 skipped")
    assert "crashed with SIGSEGV" in project.output


@pytest.mark.timeout(300)
def test_a_dead_worker_ends_the_run_and_is_remembered(project):
    project.write("tests/test_a.py", "import os\ndef test_a(): pass\ndef test_b(): pass\n"
                  "def test_c(): 'UNLUCKY' in os.environ and os._exit(3)\ndef test_d(): pass")
    assert project.run("--step process", TS_JOBS="1", UNLUCKY="1") == (1, "2 passed, 1 failed, 0 skipped")
    assert project.run("--step process")[0] == 0 and "FLAKY tests/test_a.py::test_c:" in project.output


def test_missing_history_skips_by_name_except_in_ci(project):
    project.write("tests/test_a.py", "def test_new(): pass\ndef test_old(cluster): cluster(versions={'west': '0000'})")
    assert project.run("--step process", GIT_DIR="none") == (0, "1 passed, 0 failed, 1 skipped")
    assert "test_a.py::test_old: release 0000 is not in the git history" in project.output
    assert project.run("--step process", GIT_DIR="none", CI="true") == (1, "1 passed, 1 failed, 0 skipped")


def test_a_step_that_cannot_run_fails(project):
    assert project.run("--step unit --step disk", TS_DISK_TMPDIR="/dev/shm") == (1, "2 passed, 1 failed, 0 skipped")
    assert project.unselected() == 1


@needs_root()
def test_scratch_files_can_be_run_although_shared_memory_forbids_it(project):
    project.write("tests/test_a.py", "import os, shutil\n"
                  "def test_a(tmp_path): assert os.system(shutil.copy('/bin/true', tmp_path)) == 0")
    docker = ["unshare", "--mount", "sh", "-ec", 'mount -t tmpfs -o noexec,size=12g shm /dev/shm; exec "$@"', "-"]
    assert project.run("--step process", docker)[0] == 0 or "set TS_DISK_TMPDIR" in project.output


def test_a_search_records_its_find(project):
    project.write("build/gcc/tests/sim/sim_authority", '#!/bin/sh\n[ "$2" != 12 ]')
    assert project.run("--search 5 --step authority", TS_SEED="10")[0] == 1
    assert (project.root / "tests/found_seeds.txt").read_text() == "sim_authority --seeds 12\n"


def test_a_search_covers_every_simulator():
    built = set(re.findall(r"executable\('(sim_\w+)'", (ROOT / "tests/sim/meson.build").read_text()))
    assert built == {*search.TARGETS["seeds"], *search.TARGETS["authority"]}


def test_a_search_goes_on_after_a_missed_bound_on_speed(project):
    project.write("build/gcc/tests/sim/sim_authority",
                  '#!/bin/sh\n[ "$2" != 11 ] || echo "FAILED: missed a bound on speed: x"\n'
                  '[ "$2" != 11 -a "$2" != 20 ]')
    assert project.run("--search 5 --step authority", TS_SEED="10")[0] == 1
    assert (project.root / "tests/found_seeds.txt").read_text() == "sim_authority --seeds 20\n"


@pytest.mark.full
def test_coverage_includes_a_killed_daemon(project):
    project.write("tests/lib/coverage.c", (ROOT / "tests/lib/coverage.c").read_text())
    project.write("meson.build", "project('tiny', 'c')\nexecutable('d', 'engine/a/d.c', 'tools/b/unused.c')")
    project.write("engine/a/d.c", '#include <unistd.h>\nint main(void) { write(1, "x", 1); pause(); }')
    project.write("tools/b/unused.c", "int unused(void) { return 0; }")
    project.write("tests/test_a.py", """from cluster import Daemon, wait_for
def test_a(build, tmp_path):
    with Daemon([build + "/d"], tmp_path / "log") as daemon:
        wait_for("it runs", 60, (tmp_path / "log").read_text)
        daemon.kill()
""")
    assert project.run("--coverage --step process")[0] == 0
    assert re.findall(r"(\S+) +([\d.]+)%", project.output) == [("engine/a", "100.0"), ("tools/b", "0.0"),
                                                               ("total", "50.0")]
