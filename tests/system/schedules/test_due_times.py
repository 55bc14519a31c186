"""The due times of `brood job next` agree with those of `systemd-analyze calendar`.

`expressions` generates cron expressions, and compares them in five time zones in turn, near a
change of the clock. `packages` downloads Debian packages, imports their timers and cron files, and
compares each job's schedule with the original. Two differences are intended, and are counted:
brood runs a skipped time at the end of the gap, and an hour of `*` follows a repeated hour."""

import collections
import datetime
import functools
import json
import os
import pathlib
import random
import re
import subprocess
import tempfile
import zoneinfo

import pytest

from tests.lib.harness import remark

ZONES = "UTC Europe/Berlin America/New_York America/Santiago Australia/Lord_Howe".split()
PACKAGES = """anacron apt awstats certbot cron-daemon-common dpkg e2fsprogs exim4-base logcheck
    logrotate man-db mdadm munin php-common plocate sysstat util-linux""".split()
# Triggers that no schedule can express; the import must report them.
INEXPRESSIBLE = {"Sun *-*-1..7 1:00:00", "@reboot"}
WEEKDAYS = "Sun Mon Tue Wed Thu Fri Sat Sun".split()
MONTHS = "- Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split()
FIELDS = [(0, 59, []), (0, 23, []), (1, 31, []), (1, 12, MONTHS), (0, 7, WEEKDAYS)]
ITERATIONS = 12
HOUR = 3600


def output_of(*command, **options):
    return subprocess.run(
        command, capture_output=True, text=True, timeout=300, check=True, **options
    ).stdout


def seconds_of(text):
    return int(datetime.datetime.fromisoformat(text + "+00:00").timestamp())


def local(zone, seconds):
    return datetime.datetime.fromtimestamp(seconds, zoneinfo.ZoneInfo(zone))


def values_of(text, low, high, names):
    """The values of one field of a cron expression, read without brood's parser."""
    values = set()
    for item in text.split(","):
        span, _, step = item.partition("/")
        ends = [low, high] if span == "*" else span.split("-")
        ends = [names.index(end) if end in names else int(end) for end in ends]
        values.update(range(ends[0], ends[-1] + 1, int(step or 1)))
    return sorted(values)


def calendar_of(expression):
    """The calendar event of systemd that means the same."""
    *numbers, weekdays = (values_of(text, *of) for text, of in zip(expression.split(), FIELDS))
    minute, hour, day, month = (",".join(map(str, values)) for values in numbers)
    return f"{','.join(WEEKDAYS[each] for each in weekdays)} *-{month}-{day} {hour}:{minute}"


def times_of_systemd(calendar, zone, after):
    shown = output_of(
        *("systemd-analyze", "calendar", f"--iterations={ITERATIONS}", f"--base-time=@{after}"),
        calendar,
        env={**os.environ, "TZ": zone, "LC_ALL": "C"},
    )
    return [seconds_of(text) for text in re.findall(r": \w{3} (\S+ \S+) UTC$", shown, re.M)]


def times_of_brood(brood, expression, zone, after):
    shown = output_of(
        *(brood, "next", expression, "-o", "name", "--count", str(ITERATIONS)),
        *("--time-zone", zone, "--after", local("UTC", after).isoformat()),
    )
    return [seconds_of(line.removesuffix("Z")) for line in shown.split()]


def matches(expression, shown):
    values = [shown.minute, shown.hour, shown.day, shown.month]
    *fields, weekdays = (values_of(text, *of) for text, of in zip(expression.split(), FIELDS))
    return shown.isoweekday() % 7 in {day % 7 for day in weekdays} and all(
        value in field for value, field in zip(values, fields)
    )


def explain(expression, zone, seconds):
    """Why only brood has this due time, or None."""
    shown = local(zone, seconds)
    if re.fullmatch(r"\*(/\d+)?", expression.split()[1]):
        return "repeated hour" if shown.fold and matches(expression, shown) else None
    skipped = local(zone, seconds - 60).replace(tzinfo=None)
    while (skipped := skipped + datetime.timedelta(minutes=1)) < shown.replace(tzinfo=None):
        if matches(expression, skipped):
            return "end of a gap"
    return None


def compare(brood, expression, calendar, zone, after, totals):
    ours = times_of_brood(brood, expression, zone, after)
    theirs = times_of_systemd(calendar, zone, after)
    end = min(ours[-1], theirs[-1])
    ours, theirs = ({time for time in times if time <= end} for times in (ours, theirs))
    totals["equal"] += len(ours & theirs)
    for time in sorted(ours ^ theirs):
        reason = explain(expression, zone, time) if time in ours else None
        totals[reason or "WRONG"] += 1
        if reason is None:
            who = "brood" if time in ours else "systemd"
            print(f"'{expression}' in {zone} after @{after}: only {who} has {local(zone, time)}")


@functools.cache
def starting_times(zone):
    """The last full hours before the changes of the clock in 2027 and 2040."""
    starts = [seconds_of(f"{year}-01-01 00:00") for year in (2027, 2040)]
    hours = [hour for start in starts for hour in range(start, start + 365 * 24 * HOUR, HOUR)]
    changes = [
        hour
        for hour in hours
        if local(zone, hour).utcoffset() != local(zone, hour + HOUR).utcoffset()
    ]
    return changes or hours


def random_field(chance, low, high, names):
    def value(number):
        return names[number] if names and number < high and chance.random() < 0.3 else str(number)

    def item():
        top = chance.choice([high, min(high, low + 3)])  # clocks change in the small hours
        first, last = sorted(chance.randint(low, top) for _ in range(2))
        span = f"{value(first)}-{value(last)}"
        return chance.choice([value(first), span, f"{span}/{chance.randint(1, 6)}"])

    if chance.random() < 0.2:
        return f"*/{chance.randint(1, high - low - 1)}"
    return ",".join(item() for _ in range(chance.choice([1, 1, 2, 3])))


def random_expression(chance):
    restricted = [0.9, 0.75, 0, 0.15, 0]
    restricted[chance.choice([2, 4])] = 0.4
    return " ".join(
        random_field(chance, *field) if chance.random() < share else "*"
        for field, share in zip(FIELDS, restricted)
    )


def is_ever_due(expression):
    days, months = (values_of(expression.split()[i], *FIELDS[i]) for i in (2, 3))
    return any(days[0] <= {2: 29, 4: 30, 6: 30, 9: 30, 11: 30}.get(month, 31) for month in months)


def compare_expressions(options, totals):
    chance = random.Random(options.seed)
    while totals["expressions"] < options.count:
        expression = random_expression(chance)
        if not is_ever_due(expression):
            continue
        totals["expressions"] += 1
        zone = ZONES[totals["expressions"] % len(ZONES)]
        # Not within a repeated hour, where systemd's result depends on when it is asked.
        earlier = chance.randint(0, chance.choice([3, 48]) * HOUR)
        after = chance.choice(starting_times(zone)) - earlier
        compare(f"{options.build}/brood", expression, calendar_of(expression), zone, after, totals)


def originals_of(path):
    """What a timer or cron file says about times: one text for each job, in their order."""
    text = path.read_text("utf-8")
    if path.suffix == ".timer":
        return re.findall(r"^OnCalendar= *(.+)", text, re.M)
    return re.findall(r"^(@\w+|[\d*]\S*(?:\s+\S+){4})", text, re.M)


def compare_file(brood, path, totals):
    with tempfile.NamedTemporaryFile() as report:
        manifest = output_of(brood, "import", "-o", "json", "--report", report.name, path)
        losses = {(loss["kind"], loss["child"], loss["key"]) for loss in json.load(report)}
    for original, job in zip(originals_of(path), json.loads(manifest)["children"], strict=True):
        schedule = job.get("schedule", {})
        print(f"{path.name:28} {' '.join(original.split()):24} {schedule.get('cron', 'lost')}")
        if original in INEXPRESSIBLE:
            reported = any(("lost", job["name"], key) in losses for key in ("OnCalendar", original))
            totals["reported as lost" if reported and not schedule else "WRONG"] += 1
            continue
        totals["schedules"] += 1
        calendar = original if path.suffix == ".timer" else calendar_of(original)
        for after in starting_times(schedule["time_zone"]):
            compare(brood, schedule["cron"], calendar, schedule["time_zone"], after - HOUR, totals)


def compare_packages(options, totals):
    with tempfile.TemporaryDirectory() as directory:
        output_of("apt-get", "download", *PACKAGES, cwd=directory)
        root = pathlib.Path(directory, "root")
        for package in pathlib.Path(directory).glob("*.deb"):
            output_of("dpkg-deb", "-x", package, root)
            totals["packages"] += 1
        (root / "etc/timezone").write_text("Europe/Berlin\n", "utf-8")
        for pattern in ("**/systemd/system/*.timer", "etc/cron.d/*", "etc/crontab"):
            for path in sorted(root.glob(pattern)):
                if originals_of(path):
                    compare_file(f"{options.build}/brood", path, totals)


@pytest.mark.release
@pytest.mark.needs("systemd-analyze")
@pytest.mark.timeout(3600)
@pytest.mark.parameters(count=1000)
@pytest.mark.parametrize("comparison", [compare_expressions, compare_packages])
def test_due_times_agree_with_systemd(options, comparison):
    totals = collections.Counter()
    comparison(options, totals)
    remark(", ".join(f"{name}: {count}" for name, count in totals.items()))
    assert totals["equal"] and not totals["WRONG"], "the due times differ"
