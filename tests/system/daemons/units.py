"""Each package's unit is imported unchanged, then started, probed, reloaded and stopped."""

import collections
import dataclasses
import json
import os
import textwrap
import time

from tests.system.daemons.installed import RIVALS
from tests.system.daemons.probes import answers, http, shell, tcp, udp

HEADINGS = [
    "package",
    "version",
    "lost",
    "unconfined",
    "answers",
    "ready",
    "reloads",
    "ends by",
    "remarks",
]
# It must live through this long after its start, and after a reload.
STEADY_S = float(os.environ.get("BROOD_STEADY_S", 1))


@dataclasses.dataclass
class Case:
    probe: object
    unit: str = None  # if it is not named like the package
    setup: str = ""  # changes the daemon's configuration or the machine, never the unit
    remark: str = ""  # says what `setup` does, and explains `outcome`
    outcome: str = "runs"  # or "only started", "never ready", "no start", "job"
    says: str = ""  # the cause of "no start", in its own words
    needs: tuple = ()  # more packages
    reloads: bool = True  # False: its ExecReload= is not tried
    ends_cleanly: bool = True  # False: any status passes
    runs_without: tuple = ()  # fields of the imported spec; a second attempt shows that


DNS = udp(53, "id\0\0\0\1\0\0\0\0\0\0\7version\4bind\0\0\x10\0\3", "^id[\x80-\x87]")
FTP = tcp(21, "", "^220 ")
SSH = tcp(22, "", "^SSH-2.0")
SYSLOG = shell(
    "logger mark$$; for _ in {1..20}; do grep -q mark$$ /var/log/syslog && exit; sleep 0.05; "
    "done; exit 1"
)
XMPP = tcp(
    5222,
    "<stream:stream to='localhost' xmlns='jabber:client' "
    "xmlns:stream='http://etherx.jabber.org/streams' version='1.0'>",
    "<stream:features",
)

CASES = {
    "apache2": Case(http(80)),
    "apt-cacher-ng": Case(http(3142, "/acng-report.html")),
    "avahi-daemon": Case(
        shell(
            "dbus-send --system --print-reply --dest=org.freedesktop.DBus / "
            "org.freedesktop.DBus.GetNameOwner string:org.freedesktop.Avahi"
        ),
        setup="mkdir -p /run/dbus; dbus-daemon --system",
        remark="given a running D-Bus",
    ),
    "beanstalkd": Case(tcp(11300, "use tube\r\n", "^USING")),
    "bind9": Case(DNS, "named"),
    "chrony": Case(
        shell("chronyc -n tracking", "Stratum"),
        setup="""echo 'DAEMON_OPTS="-F 1 -x"' >/etc/default/chrony""",
        remark="given `-x`, to leave the clock alone",
    ),
    "clamav-daemon": Case(
        shell("echo PING | socat -t 5 - UNIX:/run/clamav/clamd.ctl", "PONG"),
        setup="echo $(echo | md5sum | cut -c-32):1:newline >/var/lib/clamav/one.hdb",
        remark="given a database with one virus signature",
    ),
    "collectd-core": Case(
        shell("echo LISTVAL | socat -t 5 - UNIX:/run/collectd-unixsock", "load"),
        "collectd",
        "printf 'LoadPlugin %s\n' load unixsock >/etc/collectd/collectd.conf",
        "given two plugins",
    ),
    "corosync": Case(shell("corosync-cfgtool -s", "Local node ID")),
    "coturn": Case(udp(3478, "\0\1\0\0\x21\x12\xa4\x42transaction.", "^\1\1.*transaction")),
    "cups-daemon": Case(http(631, pattern="Server: CUPS"), "cups"),
    "dnsmasq": Case(DNS),
    "docker-registry": Case(http(5000)),
    "dovecot-core": Case(shell("doveadm service status", "name: anvil"), "dovecot"),
    "dropbear": Case(SSH, ends_cleanly=False, remark="it exits with 1 on SIGTERM"),
    "ejabberd": Case(XMPP),
    "etcd-server": Case(http(2379, "/health"), "etcd"),
    "exim4-base": Case(
        None, remark="its only unit is a daily job, not a daemon. The job completes", outcome="job"
    ),
    "fail2ban": Case(
        shell("fail2ban-client status sshd", "Currently banned"),
        setup="touch /var/log/auth.log",
        remark="given an `auth.log`",
    ),
    "freeradius": Case(
        udp(
            1812,
            "\x0c\1\0\x26"
            + "a" * 16
            + "\x50\x12"
            + bytes.fromhex("0dc943737e1ee80640f4451971e2e4ef").decode("latin-1"),
            "^\2\1",
        )
    ),  # Status-Server
    "gearman-job-server": Case(tcp(4730, "version\n", "^OK")),
    "gpsd": Case(
        tcp(2947, "", '"class":"VERSION"'),
        setup="echo GPSD_OPTIONS=-F/run/gpsd.sock >/etc/default/gpsd",
        remark="given `-F` in place of its socket unit",
    ),
    "haproxy": Case(
        shell("echo show info | socat -t 5 - UNIX:/run/haproxy/admin.sock", "Name: HAProxy")
    ),
    "influxdb": Case(http(8086, "/ping")),
    "kea-dhcp4-server": Case(
        shell(
            """echo '{"command": "status-get"}' | socat -t 5 - UNIX:/run/kea/kea4-ctrl-socket""",
            "uptime",
        )
    ),
    "keepalived": Case(
        shell("ip address show eth0", "10.0.0.9"),
        outcome="never ready",
        runs_without=("ready",),
        setup="printf '%s\n' 'vrrp_instance a {' 'interface eth0' 'virtual_router_id 1' "
        "'virtual_ipaddress {' 10.0.0.9 } } >/etc/keepalived/keepalived.conf",
        remark="given an address. It sends `READY=1` only to systemd. "
        "It runs if you remove `ready` from the spec",
    ),
    "knot": Case(shell("knotc status", "Running")),
    "lighttpd": Case(http(80)),
    "mariadb-server": Case(shell("mariadb -e 'select 6 * 7'", "42"), "mariadb"),
    "memcached": Case(tcp(11211, "set a 0 0 1\r\nb\r\n", "^STORED")),
    "minidlna": Case(shell("curl -s http://10.0.0.1:8200/", "MiniDLNA status")),
    "mosquitto": Case(shell("mosquitto_pub -q 1 -t a -m b")),
    "mpd": Case(tcp(6600, "", "^OK MPD")),
    "munin-node": Case(tcp(4949, "", "^# munin node")),
    "nats-server": Case(tcp(4222, "", "^INFO")),
    "ngircd": Case(tcp(6667, "NICK ann\r\nUSER ann 0 * :Ann\r\n", " 001 ann")),
    "nginx-common": Case(http(80), "nginx"),
    "nsd": Case(DNS),
    "ntpsec": Case(
        None,
        remark="the test withholds `CAP_SYS_TIME`",
        outcome="no start",
        says="cap_set_proc() failed",
    ),
    "openntpd": Case(
        shell("ntpctl -s status", "clock"), remark="it cannot set the clock in the test"
    ),
    "openssh-server": Case(SSH, "ssh"),
    "openvpn": Case(
        tcp(7505, "state\n", "END"),
        "openvpn-server@one",
        "printf '%s\n' 'dev null' 'management 127.0.0.1 7505' >/etc/openvpn/server/one.conf",
        "given a tunnel without a device",
    ),
    "pdns-server": Case(
        DNS, "pdns", needs=("pdns-backend-bind",), remark="given the backend that it recommends"
    ),
    "pgbouncer": Case(tcp(6432, "\0\0\0\x08\x04\xd2\x16\x2f", "^N")),  # SSLRequest
    "php8.2-fpm": Case(
        shell("REQUEST_METHOD=GET cgi-fcgi -bind -connect /run/php/php-fpm.sock", "Content-type")
    ),
    "postfix": Case(tcp(25, "", "^220 .*Postfix"), "postfix@-"),
    "postgresql-common": Case(
        shell("runuser -u postgres -- psql -c 'select 6 * 7'", "42"), "postgresql@15-main"
    ),
    "prometheus": Case(http(9090, "/-/ready")),
    "prometheus-alertmanager": Case(http(9093, "/-/ready")),
    "prometheus-node-exporter": Case(
        http(9100), reloads=False, remark="a reload terminates it, so remove `reload` from the spec"
    ),
    "prometheus-blackbox-exporter": Case(http(9115)),
    "prosody": Case(XMPP),
    "proftpd-core": Case(FTP, "proftpd"),
    "rabbitmq-server": Case(tcp(5672, "AMQP\0\0\x09\1", "RabbitMQ")),
    "redis-server": Case(tcp(6379, "SAVE\r\n", r"^\+OK")),
    "rspamd": Case(http(11333, "/ping", "pong")),
    "rsyslog": Case(SYSLOG),
    "samba": Case(shell("smbcontrol -t 2 smbd ping; : </dev/tcp/127.0.0.1/445", "PONG"), "smbd"),
    "smartmontools": Case(
        None, remark="the test gives it no disk", outcome="no start", says="Unable to monitor any"
    ),
    "snmpd": Case(
        udp(
            161,
            "0\x26\2\1\1\4\6public\xa0\x19\2\1\1\2\1\0\2\1\0"
            "\x30\x0e\x30\x0c\6\x08\x2b\6\1\2\1\1\1\0\5\0",
            "Linux",
        )
    ),  # sysDescr
    "squid": Case(http(3128, pattern="Server: squid")),
    "strongswan-starter": Case(shell("ipsec statusall", "uptime")),
    "stunnel4": Case(
        shell("curl -s http://127.0.0.1:8443/v1/nodes", "token"),
        "stunnel@one",
        "printf '%s\n' foreground=yes [a] client=yes accept=8443 connect=10.0.0.1:4700 "
        ">/etc/stunnel/one.conf",
        "given a tunnel",
    ),
    "supervisor": Case(shell("supervisorctl pid", r"^\d+")),
    "syslog-ng-core": Case(
        shell("syslog-ng-ctl stats", "processed"),
        "syslog-ng",
        "mkdir -p /run/systemd/system",
        "given `/run/systemd/system`, without which it sends no `READY=1`",
    ),
    "tgt": Case(shell("tgtadm --op show --mode sys", "State: ready")),
    "tinyproxy": Case(http(8888, "http://tinyproxy.stats/")),
    "tomcat10": Case(http(8080)),
    "tor": Case(tcp(9050, "\5\1\0", "^\5\0"), "tor@default"),
    "transmission-daemon": Case(
        http(9091, pattern="Server: Transmission"),
        reloads=False,
        outcome="only started",
        remark="the test only starts it, and does not count it, "
        "because its exit status is unreliable",
    ),
    "unbound": Case(DNS),
    "varnish": Case(
        http(6081, pattern="X-Varnish"),
        ends_cleanly=False,
        remark="it exits with 0 or 64, "
        "because its unit sends the stop signal to the worker process too",
    ),
    "vsftpd": Case(FTP),
    "zabbix-agent": Case(tcp(10050, "ZBXD\1\x0a\0\0\0\0\0\0\0agent.ping", "^ZBXD.{9}1")),
}


def import_unit(rig, unit):
    rig.machine.do(
        f"brood import --defaults --report /srv/losses.json {unit}.service >/srv/unit.yaml"
    )
    keys = collections.defaultdict(list)
    for loss in json.loads((rig.root / "srv/losses.json").read_bytes()):
        keys[loss["kind"]].append(loss["key"])
    return {"lost": ", ".join(keys["lost"]), "unconfined": len(keys["unconfined"]) or ""}


def expect_steady(rig, probe):
    rig.await_answer(probe)
    time.sleep(STEADY_S)
    assert rig.child()["last_exit"] is None, f"it has ended: {rig.child()['reason']}"
    rig.await_answer(probe)


def live(rig, case, row):
    """Fills `row`, and returns the outcome."""
    if case.outcome == "job":  # its timer has become a schedule
        rig.machine.do(f"brood job trigger {rig.name}")
    child = (
        rig.ended()
        if case.probe is None
        else rig.started(10)
        if case.outcome == "never ready"
        else rig.started()
    )
    if child["last_exit"] or child["failure"]:
        assert case.says in rig.machine.do(
            f"cat /var/log/received; brood logs -n 1000 {rig.name}", check=False
        ), f"it did not say '{case.says}'"
        return "job" if child["state"] == "completed" else "no start"
    expect_steady(rig, case.probe)
    ready = rig.child()["ready"]
    row["answers"] = "yes"
    if ready:
        spec = child["spec"]
        row["ready"] = (
            "fork"
            if (spec.get("process") or {}).get("forking")
            else (spec.get("ready") or {}).get("type", "none")
        )
        if spec.get("reload") and case.reloads:
            rig.machine.do(f"brood reload {rig.name}")
            expect_steady(rig, case.probe)
            row["reloads"] = "yes"
    if case.outcome == "only started" and ready:
        return case.outcome
    end, seconds, clean = rig.stop()
    assert not answers(case.probe, rig.machine), "something else gives its answers"
    row["ends by"] = f"{end if clean else f'**{end}**'}, {seconds:.1f} s"
    row["clean"] = clean
    assert clean or not case.ends_cleanly, f"it ended by {end}"
    return "runs" if ready else "never ready"


def try_way_out(rig, case):
    spec = {
        field: value
        for field, value in rig.child()["spec"].items()
        if field not in case.runs_without
    }
    rig.machine.do(f"brood rm {rig.name}; brood apply --no-wait -f -", stdin=json.dumps(spec))
    assert live(rig, Case(case.probe), {}) == "runs", f"without {case.runs_without}"


def attempt(rig, package, row):
    case = CASES[package]
    remarks = [f"`{case.unit}`"] * ("@" in (case.unit or "")) + [case.remark] * bool(case.remark)
    row.update(answers="**no**", ready="**no**", remarks=", ".join(remarks))
    if package in RIVALS or case.needs:
        rig.machine.add([package, *case.needs])
    rig.boot(case.setup)
    row.update(import_unit(rig, case.unit or package), version=rig.version(package))
    rig.apply("/srv/unit.yaml")
    row["outcome"] = live(rig, case, row)
    assert row["outcome"] == case.outcome
    if case.runs_without:
        try_way_out(rig, case)


def repeated_losses(losses):
    repeated = [(key, count) for key, count in losses.most_common() if count > 1]
    if not repeated:
        return "No setting is lost in more than one unit."
    *others, last = [
        f"`{key}` ({count}{' units' if i == 0 else ''})" for i, (key, count) in enumerate(repeated)
    ]
    listed = f"{', '.join(others)} and {last}" if others else last
    return f"These settings are lost in more than one unit: {listed}."


def summary(rows):
    imported = [row for row in rows if "lost" in row]
    kinds = collections.Counter(
        "lost" if row["lost"] else "unconfined" if row["unconfined"] else "whole"
        for row in imported
    )
    losses = collections.Counter(
        key for row in imported if row["lost"] for key in row["lost"].split(", ")
    )
    running = [row for row in rows if row.get("outcome") == "runs"]
    results = (
        f"{len(running)} daemons become ready, respond, and stop within their timeout. "
        f"Of these, {sum(row['clean'] for row in running)} exit with a clean status. "
        f"The test reloaded {sum('reloads' in row for row in rows)} daemons."
    )
    return (
        f"Of the {len(rows)} units:\n\n"
        f"- {kinds['whole']} are imported whole;\n"
        f"- {kinds['unconfined']} lose only sandbox settings;\n"
        f"- {kinds['lost']} lose other settings.\n\n"
        f"{textwrap.fill(results, 120)}\n\n"
        f"{textwrap.fill(repeated_losses(losses), 120)}"
    )
