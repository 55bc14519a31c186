"""`configure`, `make install` and `make distcheck`."""

import os
import pathlib
import re
import subprocess

import pytest

from tests.lib.cluster import DevCluster
from tests.lib.harness import ROOT, call, free_port, run


@pytest.mark.parametrize("setting", ["--with-libraft={prefix}", "PKG_CONFIG_PATH={lib}/pkgconfig"])
def test_configure_finds_libraft_or_says_why_it_is_unsuitable(directory, setting):
    # A source directory without build-libraft, which would take precedence over pkg-config.
    source, prefix = pathlib.Path(directory, "source"), pathlib.Path(directory, "raft")
    source.mkdir()
    for name in ("configure", "build-aux", "lib"):
        (source / name).symlink_to(ROOT / name)
    lib = prefix / "lib64"
    (lib / "pkgconfig").mkdir(parents=True)

    def configure(version):
        """Without a compiler, it ends right after the search."""
        (lib / "pkgconfig/raft.pc").write_text(
            f"libdir={lib}\nName: raft\nDescription: Raft\nVersion: {version}\n"
        )
        command = ["source/configure", "CC=false", setting.format(prefix=prefix, lib=lib)]
        done = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr

    assert f"{lib} has no libraft.a" in configure("0.15.0")
    (lib / "libraft.a").touch()
    assert f"{lib} has version 0.22.1" in configure("0.22.1")
    assert f"checking for libraft 0.15.0... {lib}/libraft.a" in configure("0.15.0")


@pytest.mark.parametrize(
    "macros, is_accepted",
    [
        ("-D__GNUC__=15", False),
        ("-D__GNUC__=16", True),
        ("-D__clang__ -D__clang_major__=21 -D__GNUC__=16", False),
        ("-D__clang__ -D__clang_major__=22 -D__GNUC__=4", True),
    ],
)
def test_only_a_recent_compiler_is_accepted(macros, is_accepted):
    compiler = f"cpp -undef {macros}"
    command, environment = [ROOT / "build-aux/needs", "compiler"], dict(os.environ, CC=compiler)
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == ((0, f"{compiler}\n") if is_accepted else (1, ""))


def build_example(root, source, program):
    """Builds hello.c with the flags from pkg-config, and runs it with the installed library."""
    (description,) = root.rglob("brood.pc")
    (library,) = root.rglob("libbrood.so")
    prefix = re.search(r"^prefix=(.*)", description.read_text(), re.M)[1]
    flags = call(
        *("pkg-config", f"--define-variable=prefix={root}{prefix}", "--cflags", "--libs", "brood"),
        env=dict(os.environ, PKG_CONFIG_PATH=description.parent),
    )
    run("cc", "-o", program, source, *flags.split())
    environment = dict(os.environ, LD_LIBRARY_PATH=library.parent)
    done = subprocess.run([program], env=environment, capture_output=True, text=True, check=False)
    assert "no channel" in done.stdout + done.stderr, str(done)


@pytest.mark.timeout(600)
@pytest.mark.busy
def test_the_installed_programs_pages_and_examples_work(options, directory, network):
    root = pathlib.Path(directory, "root")
    call("make", "-C", options.build, "install", f"DESTDIR={root}")
    (pages,) = root.rglob("doc/brood")
    run("tests/lint/check_references", pages)

    (specs,) = root.rglob("examples/hello.json")
    build_example(root, specs.with_name("hello.c"), f"{directory}/hello")
    relocated = pathlib.Path(directory, "hello.json")
    relocated.write_text(re.sub(r'"(?=/[^"]*/examples/)', f'"{root}', specs.read_text()))
    cluster = DevCluster(options, directory, free_port(), servers=1, agents=1, lease_ms=7500)
    (cluster.brood,) = root.rglob("bin/brood")
    with cluster.started_and_checked():
        brood = [cluster.brood, "--server", cluster.url()]
        for manifest in ("examples/web.json", relocated):
            run(*brood, "apply", "-f", manifest, "--wait", "--timeout", "60s")
        run(*brood, "show", "web")
        reply = call(*brood, "call", "hello-c", '{"type":"status"}')
        assert "delay_ms" in reply, f"the reply of hello-c: {reply}"
        assert cluster.programs["dev"].stop() == 0, "exit code of brood dev"


@pytest.mark.release("distcheck")
@pytest.mark.background
@pytest.mark.busy
def test_the_tarball_passes_distcheck(options):
    """It is built with clang, whose warnings differ from gcc's. Of the unit tests, only those that
    read files from the tree are run."""
    tests = "tests/fuzz/fuzz_json tests/unit/lib/model/test_model tests/unit/http/test_http"
    run(
        *("env", "-u", "MAKEFLAGS", "-u", "MAKELEVEL", "XZ_OPT=-0"),
        *("make", "-s", "-C", options.build, f"-j{os.cpu_count()}", "distcheck"),
        "DISTCHECK_CONFIGURE_FLAGS=--enable-werror CC=clang-22 CFLAGS=-O0",
        *(f"check_PROGRAMS={tests}", f"TESTS={tests}", "check_DATA=", "VERBOSE=1"),
    )


@pytest.mark.background
@pytest.mark.busy
def test_the_tarball_has_every_tracked_file(options, directory):
    if not (ROOT / ".git").exists():
        pytest.skip("the source is not a git checkout")
    call("make", "-C", options.build, "distdir", f"distdir={directory}/brood")
    tracked = call("git", "ls-files", ":!:*.gitignore", ":!:*.gitkeep", cwd=ROOT).splitlines()
    assert [name for name in tracked if not os.path.exists(f"{directory}/brood/{name}")] == []


@pytest.mark.release
@pytest.mark.timeout(1200)
def test_the_source_builds_with_the_oldest_supported_glibc(directory):
    """SYSROOT has glibc 2.34 and the headers of Linux 5.14, as RHEL 9 does. The other libraries are
    this machine's, so their own references to a newer glibc are ignored."""
    root = os.environ.get("SYSROOT") or pytest.skip("SYSROOT is not set")
    triplet = call("gcc", "-print-multiarch").strip()
    run(ROOT / "configure", "--enable-werror", "CFLAGS=-O0", cwd=directory)
    # Some libraries put the multiarch directory, with its part of glibc, on the include path.
    headers = (
        f"-isystem {root}/usr/include -idirafter /usr/include/{triplet} -idirafter /usr/include"
    )
    libraries = f"-B{root}/usr/lib64 -L{root}/usr/lib64 -L/usr/lib/{triplet}"
    run(
        *("make", "-s", "-C", directory, f"-j{os.cpu_count()}", "-k", "check", "TESTS=", "MANS="),
        f"CC=gcc --sysroot={root} {headers}",
        # This machine's static libgcc refers to _dl_find_object.
        f"LDFLAGS={libraries} -Wl,--allow-shlib-undefined,--defsym=_dl_find_object=0",
    )
    for program in pathlib.Path(directory).glob("brood*"):
        if program.is_file() and program.read_bytes().startswith(b"\x7fELF"):
            versions = re.findall(r"GLIBC_2\.(\d+)", call("objdump", "-p", program))
            assert all(int(minor) <= 34 for minor in versions), program
