"""Checks that `brood import` produces the expected manifests, and rejects invalid input by name.

A case is a directory with `input` and `expected.json`, in which @HERE@ stands for the directory. An
optional file `arguments` replaces `input` on the command line. An optional file `losses` lists
"KIND CHILD KEY" for every loss and for each required note."""

import difflib
import json
import os
import pathlib
import shlex
import subprocess
import tempfile

import pytest


pytestmark = pytest.mark.shared_process("import")  # forking would take longer than the tests

HERE = pathlib.Path(__file__).resolve().parent
CASES = sorted(path.parent for path in HERE.glob("cases/*/expected.json"))
DONE, FAILED, USAGE = 0, 1, 2
UNIT = "[Service]\nExecStart=/bin/true\n"
PROGRAM_A = "[program:a]\ncommand=a\n"
PROGRAM = (
    "require('fs').writeFileSync('ran', ''); console.log('hi'); module.exports = {apps: [{script: "
    "'/a' + 1 + '.js'}]}\n"
)
# The command line; the content of its first word (a number: so many zero bytes); exit code; what it
# must say.
INPUTS = [
    ("a.service", 100_000_000, USAGE, "larger than 256 KiB"),
    ("/dev/zero", None, USAGE, "larger than 256 KiB"),
    ("./a.service", None, USAGE, "No such file"),
    (".", None, USAGE, "no services found"),
    ("a.service", UNIT.encode("utf-16"), USAGE, "UTF-16"),
    ("a.service", (UNIT + "User=rené\n").encode("latin-1"), USAGE, "line 3 is not UTF-8"),
    ("a.service --strict", ("# René\n" + UNIT).encode("latin-1"), DONE, "[/bin/true]"),
    ("a.service --strict", UNIT.replace("\n", "\r\n").encode("utf-8-sig"), DONE, "[/bin/true]"),
    ("a.service", UNIT, DONE, "shutdown: 1m30s  # systemd's default for TimeoutStopSec="),
    ("a.service --permanent", UNIT + "Type=oneshot\n", DONE, "restart: temporary"),
    ("compose.yaml", "services: {a: {command: a}}\n", DONE, "for a daemon, use --permanent"),
    (
        "a.service --strict",
        UNIT + "Type=oneshot\nExecStop=/bin/sync\n",
        FAILED,
        "lost: a: ExecStop",
    ),
    ("a.service", UNIT[:-3], DONE, "not truncated"),
    ("a.service", UNIT + "[Inst", FAILED, "missing ']'"),
    ("a.service", "[Service]\nExecStart=/bin/sh -c 'ex", FAILED, "unterminated quote"),
    ("a.service", "", FAILED, "masked"),
    ("a.service", UNIT + UNIT, FAILED, "only with Type=oneshot"),
    ("a.service", "[Service]\nExecStart=/bin/date +%F\n", FAILED, "must be doubled"),
    ("a.service", "[Service]\nExecStart=/bin/echo \\xff\n", FAILED, "UTF-8"),
    ("a@.service", UNIT, FAILED, "a@INSTANCE.service"),
    ("a.service", UNIT + "StandardInput=socket\n", FAILED, "socket activation"),
    ("a.service --strict", UNIT + "[Unit]\nRequires=a.socket\n", FAILED, "a.socket"),
    ("a.service --strict", UNIT + "EnvironmentFile=/not/there\n", FAILED, "/not/there is missing"),
    ("a.service --strict", UNIT + "EnvironmentFile=-/not/there\n", DONE, "-/not/there"),
    (
        "a.service --strict",
        UNIT + "PrivateDevices=yes\nProtectClock=yes\n",
        FAILED,
        "unconfined: a: PrivateDevices, ProtectClock:",
    ),
    ("a.service --strict", UNIT + "RuntimeMaxSec=1h\n", DONE, "time_limit: 1h"),
    ("a.service --strict --permanent", UNIT + "RuntimeMaxSec=1h\n", FAILED, "a: RuntimeMaxSec"),
    ("a.service --strict", UNIT + "RuntimeMaxSec=1h\nRestart=always\n", FAILED, "timeout(1)"),
    ("a.service --strict", UNIT + "RuntimeMaxSec=infinity\nRestart=always\n", DONE, "name: a"),
    ("a.service --strict", UNIT + "RuntimeMaxSec=1h\nType=oneshot\n", DONE, "ignores this setting"),
    ("a.service", UNIT + "Type=oneshot\nTimeoutStartSec=5\n", DONE, "time_limit: 5s"),
    ("a.service --strict", UNIT + "Restart=always\nRestartSec=infinity\n", FAILED, "RestartSec"),
    ("jobs --name root --strict", "CRON_TZ=Mars/Base\n@daily true\n", FAILED, "'Mars/Base' is not"),
    ("jobs --name root", "CRON_TZ=\n@daily true\n", DONE, "@daily"),
    ("a.timer", "[Timer]\nOnCalendar=daily\n", USAGE, "starts a.service, but no such"),
    ("crontab", "@daily root true\n", FAILED, "pass --name USER, or --format cron.d"),
    ("jobs --format cron.d", "@daily root true\n", DONE, "user: root"),
    ("jobs --format cron.d", "@daily root b\n", DONE, "name: jobs-b-561678"),
    ("jobs --format cron.d", "@daily root b 1\n@hourly root b\n", DONE, "name: jobs-b-561678"),
    ("jobs --format cron.d", "0 0 * * * true\n", FAILED, "a user, and a command"),
    ("jobs --name root", "0 22-2 * * * true\n", FAILED, "write '0-2,22-23'"),
    ("jobs --name root --strict", "0 0 * * fri-sun true\n", FAILED, "never matches"),
    ("jobs --name root --strict", "@daily true &\n", FAILED, "in the foreground"),
    ("jobs --name root --strict", "@daily (nohup a &)\n", FAILED, "in the foreground"),
    ("jobs --name root --strict", "@daily a & wait-for b\n", FAILED, "in the foreground"),
    ("jobs --name root --strict", "@daily a &>log\n", FAILED, "in the foreground"),
    ("jobs --name root --strict", "SHELL=/bin/bash\n@daily a &>log\n", DONE, "@daily"),
    ("jobs --name root --strict", "@daily a & b & wait\n", DONE, "@daily"),
    ("jobs --name root --strict", "C=''\n@daily a '&' \\& 2>&1 && b # &\n#", DONE, "@daily"),
    ("jobs --name root --strict", "C=\n@daily a\n", FAILED, "an empty value needs quotes"),
    ("jobs --name root --strict", "@daily a", FAILED, "has no newline"),
    ("a.json", '{"apps": [{"script": "serve"}]}', FAILED, "inside pm2"),
    ("a.service --env NOPE", UNIT, USAGE, "'NOPE' is not set"),
    ("a.service --format upstart", UNIT, USAGE, "--format must be one of systemd"),
    ("a.conf", "[program:a]\ncommand=date +%F\n", USAGE, "[program:a] command"),
    ("a.conf", "[program:a]\ncommand=sh -c 'a ; b'\n", USAGE, "unterminated quote"),
    ("a.conf", "[program:a]\ncommand=a\nstdout_logfile_maxbytes=5K\n", USAGE, "invalid value '5K'"),
    ("a.conf", "[program:a]\ncommand=%(ENV_NOPE)s\n", USAGE, "ENV_NOPE is not set"),
    (
        "a.conf",
        "[program:a]\ncommand=a\nnumprocs=5000\nprocess_name=a%(process_num)d\n",
        USAGE,
        "limit of 1000 children",
    ),
    ("a.conf", "[program:a]\ncommand=%(ENV_X)s\nuser=%(ENV_Y)s\n", USAGE, "ENV_X, ENV_Y are not"),
    ("a.conf --strict", "[program:a]\ncommand=a %(ENV_PATH)s\n", FAILED, "lost: a: ENV_PATH"),
    ("a.conf --strict --env PATH", "[program:a]\ncommand=a %(ENV_PATH)s\n", DONE, "name: a"),
    ("a.conf --strict", PROGRAM_A + "autorestrat=true\n", FAILED, "lost: a: autorestrat"),
    ("a.conf --strict", PROGRAM_A + "[progam:b]\n", FAILED, "[progam:b]"),
    ("a.conf --strict", PROGRAM_A + "[supervisord]\nminprocs=9\n", FAILED, "minprocs"),
    ("a.conf --strict", PROGRAM_A + "startretries=7\n", DONE, "retries: 7"),
    ("a.conf --permanent", PROGRAM_A + "autorestart=false\n", DONE, "imported as a job"),
    ("a.conf --strict", PROGRAM_A + "stdout_logfile_maxbytes=0\n", FAILED, "always rotates"),
    (
        "a.conf --strict",
        PROGRAM_A + "stdout_logfile=/dev/stdout\nstdout_logfile_maxbytes=0\n",
        DONE,
        "name: a",
    ),
    ("a.conf", PROGRAM_A + "numprocs=2\nprocess_name=%(process_num)02d\n", DONE, "name: a-01"),
    ("a.conf", PROGRAM_A + f"numprocs=2\nprocess_name={'a' * 70}_%(process_num)d\n", DONE, "a1 "),
    ("Procfile", "web: A='b c' app -p $PORT 2>&1\n", DONE, "A='b c' exec app -p $PORT 2>&1"),
    ("Procfile", "web: make && app\n", DONE, '"make && app"'),
    ("Procfile", "web: exec app\n", DONE, '"exec app"'),
    ("Procfile --strict", "web: app\nrelease: migrate\n", DONE, "release: completed"),
    ("Procfile --strict", "# a comment\nweb: app\nworker app\n", FAILED, "Procfile:3"),
    ("a.json", '{"apps": [{"script": "sh", "interpreter": "bash"}]}', DONE, "/sh]"),
    ("a.json --strict", '{"apps": [{"script": "nope", "interpreter": "sh"}]}', FAILED, "PATH"),
    ("a.json --strict", '{"apps": [{"script": "a.js", "max_restarts": 5}]}', DONE, "retries: 4"),
    ("a.json --strict", '{"apps": [{"script": "a.js", "restart": false}]}', FAILED, "a: restart"),
    ("a.json --strict", '{"apps": [{"script": "a.js"}], "env": {}}', FAILED, "a.json: env"),
    ("a.json --strict", '{"apps": [{"script": "a.js", "logic": 1}]}', FAILED, "a: logic"),
    ("a.json --strict", '{"apps": [{"script": "a.js", "autorestart": "no"}]}', FAILED, "quotes"),
    ("compose.yaml --strict", "models: {}\nservices: {a: {command: a}}\n", FAILED, "models"),
    ("compose.yaml", "services: {a: {command: a, restart: 'on-failure:3'}}\n", DONE, "retries: 3"),
    (
        "compose.yaml",
        "name: b\nservices: {a: {command: a $COMPOSE_PROJECT_NAME}}\n",
        DONE,
        "[a, b]",
    ),
    ("ecosystem.config.js", PROGRAM, USAGE, "--evaluate"),
    ("a.json", '{"apps": [{"script": "a.js", "na', USAGE, "JSON"),
    ("a.json", '{"apps": [{"script": "a.js", "kill_timeout": "3s"}]}', USAGE, "kill_timeout"),
    (
        "a.json",
        '{"apps": [{"script": "a.js", "instances": 2, "env": {"PORT": 80}}]}',
        FAILED,
        "shares one port",
    ),
    ("compose.yaml", "services: {db: {image: postgres}}\n", DONE, "image: postgres"),
    ("compose.yaml", "services: {a: {build: .}}\n", FAILED, "name it in the service's 'image'"),
    ("compose.yaml", "services: {a: {image: a, entrypoint: []}}\n", FAILED, "no command"),
    ("compose.yaml", "services: {a: {image: a, ports: [http]}}\n", USAGE, "'ports'"),
    ("compose.yaml", "services: {a: {image: a, volumes: [data]}}\n", USAGE, "absolute target"),
    (
        "compose.yaml",
        "services: {a: {image: a, environment: [DB_HOST=b]}, b: {image: b}}\n",
        DONE,
        "lost: a: networks: the host name 'b' does not resolve",
    ),
    (
        "compose.yaml",
        "services: {a: {image: a, volumes: ['v:/a']}, b: {image: b, volumes: ['v:/b']}}\n",
        DONE,
        "no longer shared with b",
    ),
    (
        "compose.yaml",
        "services: {a: {command: a, stop_grace_period: 30}}\n",
        USAGE,
        "stop_grace_period",
    ),
    ("compose.yaml", "services: {a: {command: '${A:?}'}}\n", USAGE, "A is required"),
    ("compose.yaml", "services: {a: {extends: a}}\n", USAGE, "extends itself"),
    ("compose.yaml", "services: {a: {comm", USAGE, "line"),
    ("compose.yaml", "services: {a: {command: !!str 010}}\n", USAGE, "tags"),
    ("a.conf", "[program:a]\ncommand=a %%(here)s\n", DONE, '"%(here)s"'),
    ("a.service", UNIT + "Environment=" + "A=1 " * 9000, USAGE, "limit of 8192"),
    ("letter", "Dear reader,\n", USAGE, "unknown format"),
    ("shop.yaml", "application: shop\nchildren: []\n", USAGE, "unknown format"),
    pytest.param(
        "ecosystem.config.js --evaluate",
        PROGRAM,
        DONE,
        "[node, /a1.js]",
        marks=pytest.mark.needs("node"),
    ),
]

# The settings of a.service; a trigger and its content; options; exit code; the expected output.
DAILY = "[Timer]\nOnCalendar=daily\n"
WATCH = "[Path]\nPathExists=/a\n"
ENABLED = "[Install]\nWantedBy=multi-user.target\n"
TRIGGERS = [
    ("", "a.timer", DAILY + "[Unit]\nConditionACPower=false\n", "--strict", FAILED, "ACPower"),
    ("", "a.timer", DAILY + "Persistant=no\n", "--strict", FAILED, "Persistant"),
    ("", "a.timer", DAILY + "WakeSystem=no\n", "--strict", DONE, "0 0 * * *"),
    ("", "a.timer", "[Timer]\nOnCalendar=Mon Tue\n", "--strict", FAILED, "'Tue' is not"),
    ("RuntimeMaxSec=5\n", "a.timer", DAILY, "--strict --permanent", DONE, "time_limit: 5s"),
    ("Restart=on-failure\nRestartSec=1h\n", "a.timer", DAILY, "--strict", DONE, "retries: 4"),
    ("", "a.path", WATCH, "--permanent", DONE, "restart: temporary"),
    (ENABLED, "a.path", WATCH, "--permanent", DONE, "restart: permanent"),
    ("Restart=on-failure\n" + ENABLED, "a.path", WATCH, "", DONE, "restart: transient"),
    (ENABLED, "a.path", WATCH, "--strict", FAILED, "lost: a: a.path"),
]

# The format; the body of `finish`; the hook's EXIT_CODE and EXIT_STATUS; the arguments that
# `finish` must get, or None if it must not become a hook.
FINISHES = [
    ("runit", "", "exited", "3", "3 0"),
    ("runit", "", "killed", "TERM", "-1 15"),
    ("s6", "# no halt here", "exited", "0", "0 0 a"),
    ("s6", "", "killed", "KILL", "256 9 a"),
    ("s6", "/run/s6/basedir/bin/halt", "", "", None),
    ("s6", "exit 125", "", "", None),
    ("runit", "kill -HUP 1", "", "", None),
    ("runit", "sv down .", "", "", None),
    ("daemontools", "", "", "", None),
]

# The directory to import; files; links and their targets; the children that it must give.
LINKS = [
    ("etc/sv", ["etc/sv/on/run", "etc/sv/off/run"], {"etc/service/x": "../sv/on/"}, ["on"]),
    (
        "lib/systemd/system",
        [f"lib/systemd/system/{name}.service" for name in ("aliased", "masked", "off")],
        {
            "etc/systemd/system/alias.service": "../../../lib/systemd/system/aliased.service",
            "etc/systemd/system/masked.service": "/dev/null",
            "etc/systemd/system/multi-user.target.wants/alias.service": "../alias.service",
            "etc/systemd/system/multi-user.target.wants/masked.service": "../masked.service",
        },
        ["aliased"],
    ),
]


@pytest.fixture
def brood(options):
    return f"{options.build}/brood"


def run_import(brood, folder, *arguments):
    environment = {
        name: value
        for name, value in os.environ.items()
        if name == "PATH" or name.endswith("SAN_OPTIONS")
    }
    return subprocess.run(
        [brood, "import", *arguments],
        cwd=folder,
        env={**environment, "TZ": "UTC"},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_the_case_gives_its_manifest_and_losses(brood, case):
    def text(name, otherwise=None):
        return (
            (case / name).read_text("utf-8").replace("@HERE@", str(case))
            if (case / name).exists()
            else otherwise
        )

    with tempfile.NamedTemporaryFile() as report:
        done = run_import(
            brood,
            case,
            "-o",
            "json",
            "--report",
            report.name,
            *shlex.split(text("arguments", "input")),
        )
        assert '"children"' in done.stdout, f"exit code {done.returncode}: {done.stderr}"
        losses = {f"{loss['kind']} {loss['child']} {loss['key']}" for loss in json.load(report)}
    # A case may show what the child gets.
    escape = "$${" if "$${" in text("expected.json") else "${"
    got, wanted = json.loads(done.stdout.replace("$${", escape)), json.loads(text("expected.json"))
    # A case need not name the folder of its Procfile.
    if '"cwd"' not in text("expected.json") and "children" in got:
        got["children"] = [
            {key: value for key, value in child.items() if (key, value) != ("cwd", str(case))}
            for child in got["children"]
        ]
    lines = [json.dumps(value, indent=1, sort_keys=True).splitlines() for value in (wanted, got)]
    faults = (
        []
        if got == wanted
        else list(difflib.unified_diff(*lines, "expected", "imported", lineterm=""))
    )
    if done.returncode != (FAILED if any(loss.startswith("refused") for loss in losses) else DONE):
        faults.append(f"exit code {done.returncode}: {done.stderr}")
    if text("losses") is not None:
        named = set(text("losses").splitlines())
        faults += [f"not said: {loss}" for loss in named - losses]
        faults += [f"also said: {loss}" for loss in losses - named if not loss.startswith("note")]
    ranks = [
        ("refused", "lost", "unconfined", "note").index(line.split(":")[0])
        for line in done.stderr.splitlines()
    ]
    assert not faults, "\n".join(faults)
    assert ranks == sorted(ranks), f"the worst loss is not first:\n{done.stderr}"


@pytest.mark.parametrize("line, content, code, words", INPUTS, ids=range(len(INPUTS)))
def test_the_input_gives_its_exit_code_and_message(brood, line, content, code, words):
    with tempfile.TemporaryDirectory() as folder:
        if content is not None:
            with open(os.path.join(folder, line.split()[0]), "wb") as file:
                if isinstance(content, int):
                    file.truncate(content)
                else:
                    file.write(content.encode() if isinstance(content, str) else content)
        done = run_import(brood, folder, *line.split())
        ran = os.path.exists(os.path.join(folder, "ran"))
    good = (done.returncode, bool(done.stdout), ran) == (
        code,
        code == DONE,
        "--evaluate" in line,
    ) and words in done.stdout + done.stderr
    assert good, (
        f"{line}: expected exit code {code} and {words!r}, found {done.returncode}; "
        f"the file was run: {ran}\n{done.stdout}{done.stderr}"
    )


@pytest.mark.parametrize(
    "settings, trigger, content, flags, code, words", TRIGGERS, ids=range(len(TRIGGERS))
)
def test_a_timer_or_path_unit_is_imported_or_reported(
    brood, settings, trigger, content, flags, code, words
):
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "a.service").write_text(UNIT + settings)
        pathlib.Path(folder, trigger).write_text(content)
        done = run_import(brood, folder, ".", *flags.split())
    output = done.stdout + done.stderr
    good = done.returncode == code and words in output
    assert good, f"exit code {done.returncode}\n{output}"


@pytest.mark.parametrize(
    "name, text, user",
    [
        ("supervisord.conf", "[program:a]\ncommand=/bin/true\n", "root"),
        ("Procfile", "a: /bin/true\n", None),
    ],
)
def test_the_default_user_is_announced_only_where_it_applies(brood, directory, name, text, user):
    pathlib.Path(directory, name).write_text(text)
    done = run_import(brood, directory, "-o", "json", name)
    assert json.loads(done.stdout)["children"][0].get("user") == user
    assert ("application's user" in done.stderr) == (user is None)


@pytest.mark.parametrize(
    "name, wanted", [("unknown-name", ({"network": "host"}, None)), ("root", (None, "root"))]
)
def test_a_dynamic_user_is_kept_unless_its_account_exists(brood, directory, name, wanted):
    unit = f"[Service]\nExecStart=/bin/true\nDynamicUser=yes\nUser={name}\n"
    pathlib.Path(directory, "a.service").write_text(unit)
    done = run_import(brood, directory, "-o", "json", "a.service")
    (child,) = json.loads(done.stdout)["children"]
    assert (child.get("isolation"), child.get("user")) == wanted, child


@pytest.mark.parametrize(
    "source, body, exit_code, exit_status, wanted", FINISHES, ids=range(len(FINISHES))
)
def test_a_finish_script_becomes_a_hook_where_possible(
    brood, source, body, exit_code, exit_status, wanted
):
    with tempfile.TemporaryDirectory() as folder:
        service = pathlib.Path(folder, "a")
        service.mkdir()
        (service / "run").write_text("#!/bin/sh\n")
        (service / "finish").write_text(f'#!/bin/sh\n{body}\nprintf %s "$*"\n')
        (service / "finish").chmod(0o755)
        done = run_import(brood, folder, "-o", "json", "--format", source, "a")
        hooks = json.loads(done.stdout)["children"][0].get("hooks")
        if wanted is None or hooks is None:
            good = wanted is None and hooks is None and "finish: " in done.stderr
            assert good, done.stdout + done.stderr
            return
        got = subprocess.check_output(
            hooks["after_stop"][0]["command"],
            cwd=service,
            env={"EXIT_CODE": exit_code, "EXIT_STATUS": exit_status},
            text=True,
        )
    assert got == wanted, f"its arguments: {got}"


@pytest.mark.parametrize("directory, files, links, wanted", LINKS, ids=range(len(LINKS)))
def test_only_enabled_services_are_imported(brood, directory, files, links, wanted):
    """The tree is created here, because the tarball would not keep its symbolic links."""
    with tempfile.TemporaryDirectory() as folder:
        for name in (*files, *links):
            path = pathlib.Path(folder, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            if name in links:
                path.symlink_to(links[name])
            else:
                path.write_text(UNIT)
        done = run_import(brood, folder, "-o", "json", directory)
    names = [child["name"] for child in json.loads(done.stdout or "{}").get("children", [])]
    assert names == wanted, f"imported: {names}\n{done.stderr}"


@pytest.mark.parametrize(
    "wanting, wanted, inputs, code",
    [
        ("Wants=b.service", "Type=oneshot", "a.timer b.service", FAILED),
        ("", "Type=oneshot\n[Install]\nWantedBy=a.service", "a.timer b.service", FAILED),
        ("Wants=b.service", "Restart=always", "a.timer", FAILED),
        ("Wants=b.service", "Restart=always", "a.timer b.service", DONE),
        ("", "Type=oneshot", "a.timer b.service", DONE),
    ],
    ids=["job", "wanted-by", "not-imported", "daemon", "unrelated"],
)
def test_a_unit_that_is_no_longer_pulled_in_is_lost(brood, wanting, wanted, inputs, code):
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "a.timer").write_text(DAILY)
        pathlib.Path(folder, "a.service").write_text(f"{UNIT}[Unit]\n{wanting}\n")
        pathlib.Path(folder, "b.service").write_text(f"{UNIT}{wanted}\n")
        done = run_import(brood, folder, "--strict", *inputs.split())
    assert (done.returncode, "lost: a: Wants" in done.stderr) == (
        code,
        code == FAILED,
    ), f"exit code {done.returncode}: {done.stderr}"
