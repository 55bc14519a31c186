"""Each recipe of examples/daemons is started, used, reloaded, crashed, moved and stopped."""

import contextlib
import dataclasses
import pathlib
import shutil
import socket
import time

from tests.lib.harness import wait_until
from tests.system.daemons.probes import answers, http, shell, tcp
from tests.system.daemons.rig import PATIENCE_S

RECIPES = pathlib.Path(__file__).resolve().parents[3] / "examples/daemons"
HEADINGS = [
    "recipe",
    "version",
    "start",
    "reload",
    "crash",
    "move",
    "stop",
    "ends by",
    "a write survives",
]


@dataclasses.dataclass
class Case:
    package: str
    address: object  # a port or a socket's path
    probe: object
    setup: str = ""
    change: str = None  # of its files; None if it has no reload
    changed: object = None  # a probe that passes once the change is in force
    checked_file: str = None  # a reload must fail if this has a mistake
    write: object = None  # word → a probe that stores it
    read: object = None  # word → a probe that finds it
    durable: bool = (
        True  # whether the packaged configuration promises that a write survives a crash
    )


def psql(statement, pattern=""):
    return shell(f"cd /; runuser -u postgres -- psql -c '{statement}'", pattern)


def stomp(frame, pattern):
    return tcp(61613, f"CONNECT\nlogin:guest\npasscode:guest\n\n\0{frame}\0", pattern)


def php(pattern):
    return shell(
        "REQUEST_METHOD=GET SCRIPT_FILENAME=/srv/app/a.php cgi-fcgi -bind -connect "
        "/run/php/php8.2-fpm.sock",
        pattern,
    )


def greeter(package, port, path, setup, **more):
    """It answers "hello" because the file at `path` says so."""
    return Case(
        package,
        port,
        http(port, pattern="hello|welcome"),
        f"{setup} >>{path}",
        f"sed -i s/hello/welcome/ {path}",
        http(port, pattern="welcome"),
        **more,
    )


CASES = {
    "gunicorn": greeter(
        "gunicorn",
        8000,
        "/srv/app/app.py",
        """echo 'def app(_, start): start("200 OK", []); return [b"hello"]'""",
        checked_file="/srv/app/app.py",
    ),
    "haproxy": greeter(
        "haproxy",
        80,
        "/etc/haproxy/haproxy.cfg",
        "printf '%s\n' global 'hard-stop-after 10s' 'frontend a' 'bind :80' 'http-request return "
        "content-type text/plain string hello'",
        checked_file="/etc/haproxy/haproxy.cfg",
    ),
    "mariadb": Case(
        "mariadb-server",
        3306,
        shell(
            "mariadb -e 'create database if not exists a; "
            "create table if not exists a.a (word text)'"
        ),
        change="""mariadb -e "insert into mysql.global_priv values ('localhost', 'ann', '{}')" """,
        changed=shell("mariadb -u ann -e 'do 1'"),
        write=lambda word: shell(f"""mariadb -e 'insert into a.a values ("{word}")'"""),
        read=lambda word: shell("mariadb -e 'select * from a.a'", word),
    ),
    "mosquitto": Case(
        "mosquitto",
        1883,
        shell("mosquitto_pub -q 1 -t a -m b"),
        change="echo log_type all >/etc/mosquitto/conf.d/a.conf",
        changed=shell("mosquitto_pub -q 1 -t a -m b; grep PUBLISH /var/log/mosquitto/*"),
        write=lambda word: shell(f"mosquitto_pub -q 1 -r -t kept -m {word}"),
        read=lambda word: shell("mosquitto_sub -t kept -C 1", word),
        durable=False,
    ),
    "nginx": greeter(
        "nginx",
        80,
        "/etc/nginx/conf.d/a.conf",
        "echo 'server { listen 80; server_name localhost; return 200 hello; }'",
        checked_file="/etc/nginx/conf.d/a.conf",
    ),
    "node": greeter("nodejs", 3000, "/srv/app/greeting", "echo hello"),
    "php-fpm": Case(
        "php8.2-fpm",
        "run/php/php8.2-fpm.sock",
        php("42"),
        """echo '<?= 6 * 7, getenv("WORD");' >/srv/app/a.php; """
        "sed -i '/^.global/a process_control_timeout = 10s' /etc/php/8.2/fpm/php-fpm.conf",
        "echo 'env[WORD] = welcome' >>/etc/php/8.2/fpm/pool.d/www.conf",
        php("welcome"),
        "/etc/php/8.2/fpm/pool.d/www.conf",
    ),
    "postgresql": Case(
        "postgresql-15",
        5432,
        psql("create table if not exists a (word text)"),
        change="echo work_mem=7MB >/etc/postgresql/15/main/conf.d/a.conf",
        changed=psql("show work_mem", "7MB"),
        write=lambda word: psql(f"insert into a values ($${word}$$)"),
        read=lambda word: psql("table a", word),
    ),
    "prometheus": Case(
        "prometheus",
        9090,
        http(9090, "/api/v1/query?query=6*7", '"42"'),
        change="sed -i s/example/welcome/ /etc/prometheus/prometheus.yml",
        changed=http(9090, "/api/v1/status/config", "welcome"),
        checked_file="/etc/prometheus/prometheus.yml",
    ),
    "python": greeter("python3", 8001, "/srv/app/greeting", "echo hello"),
    "rabbitmq": Case(
        "rabbitmq-server",
        5672,
        tcp(5672, "AMQP\0\0\x09\1", "RabbitMQ"),
        "echo '[rabbitmq_stomp].' >/etc/rabbitmq/enabled_plugins",
        write=lambda word: stomp(
            f"SEND\ndestination:/queue/a\npersistent:true\nreceipt:1\n\n{word}", "RECEIPT"
        ),
        read=lambda word: stomp("SUBSCRIBE\ndestination:/queue/a\n\n", word),
    ),
    "redis": Case(
        "redis-server",
        6379,
        tcp(6379, "INCR visits\r\n", "^:"),
        write=lambda word: tcp(6379, f"SET a {word}\r\n", "OK"),
        read=lambda word: tcp(6379, "GET a\r\n", word),
        durable=False,
    ),
    "tomcat": Case("tomcat10", 8080, http(8080, pattern="It works")),
}
assert list(CASES) == sorted(path.stem for path in RECIPES.glob("*.yaml"))


@contextlib.contextmanager
def next_process(rig, case, row, step):
    """Times the body until another process is ready. That must then answer at the first try."""
    before, began = rig.name and rig.child()["pid"], time.monotonic()
    yield
    wait_until(
        f"it is ready after the {step}",
        lambda: (child := rig.child())["ready"] and child["pid"] != before,
        PATIENCE_S,
        0.05,
    )
    row[step] = f"{time.monotonic() - began:.1f} s"
    case.probe(rig.machine)


def reload(rig, case):
    machine, command = rig.machine, f"brood reload {rig.name}"
    refused = f"if {command}; then exit 1; fi"
    if case.change is None:
        machine.do(refused)
        return "has none"
    if case.checked_file:
        said = machine.do(
            f"echo 'a mistake = (' >>{case.checked_file}; {refused}; "
            f"sed -i '$d' {case.checked_file}"
        )
        assert "reload command 1" in said, said
        case.probe(machine)
    machine.do(case.change)
    assert not answers(case.changed, machine), "the change needs no reload"
    machine.do(command)
    rig.await_answer(case.changed)
    return "yes, checked" if case.checked_file else "yes"


def stop_with_silent_client(rig, case, row):
    is_port = isinstance(case.address, int)
    with socket.socket(socket.AF_INET if is_port else socket.AF_UNIX) as client:
        client.connect(("127.0.0.1", case.address) if is_port else str(rig.root / case.address))
        case.probe(rig.machine)
        row["ends by"], seconds, clean = rig.stop()
    row["stop"] = f"{seconds:.1f} s"
    assert clean, f"it ended by {row['ends by']}"
    assert not answers(case.probe, rig.machine), "something else gives its answers"


def attempt(rig, name, row):
    case, machine = CASES[name], rig.machine

    @contextlib.contextmanager
    def surviving(word, promised):
        if promised:
            case.write(word)(machine)
        yield
        if promised:
            case.read(word)(machine)
            row["a write survives"] = f"{row.get('a write survives', '')}, {word}".lstrip(", ")

    shutil.copytree(RECIPES, rig.root / "srv/app")
    rig.boot(case.setup, 2)
    machine.do(f"for node in n1 n2; do brood node set $node --label {name}-data=yes; done")
    row.update(
        recipe=f"[{name}](../examples/daemons/{name}.yaml)", version=rig.version(case.package)
    )
    with next_process(rig, case, row, "start"):
        rig.apply(f"/srv/app/{name}.yaml")
    row["reload"] = reload(rig, case)
    first = rig.child()
    assert first["last_exit"] is None, "an end before the crash"
    with surviving("crash", case.write and case.durable), next_process(rig, case, row, "crash"):
        machine.do(f"kill -KILL {first['pid']}")
    assert (rig.child()["restarts"], rig.child()["last_exit"]["signal"]) == (
        1,
        "SIGKILL",
    ), "restarts and the last end"
    with surviving("move", case.write), next_process(rig, case, row, "move"):
        machine.do(f"brood child move {name} --rebind")  # the two agents share the disk
    assert rig.child()["node"] != first["node"], "it has not moved"
    stop_with_silent_client(rig, case, row)


def summary(rows):
    return f"{sum('FAILED' not in row.values() for row in rows)} of {len(rows)} recipes passed."
