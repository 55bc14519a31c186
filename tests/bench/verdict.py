"""The tables that end a run: this build beside another one, and beside its targets.
`this` and `other` map a figure's name to its Figure."""

import dataclasses
import statistics

MORE_IS_BETTER = {"1/s", "MiB/s"}
RUNS_MIN = 3  # to tell two builds apart
NOT_COMPARED = {"ratio", "snapshots"}  # made of other figures, or a count of what was tried


@dataclasses.dataclass
class Figure:
    unit: str
    values: list  # one for each run

    def median(self):
        return statistics.median(self.values)

    def __str__(self):
        spread = (
            f" ({short(min(self.values))} to {short(max(self.values))})"
            if len(set(self.values)) > 1
            else ""
        )
        return short(self.median()) + spread


def short(value):
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def compare(this, other):
    """Better or worse only if each run of one build beats each run of the other. Of two equal
    builds, one is still called worse in 1 of 20 figures with three runs, and in 1 of 252 with five;
    with one run it would be every other figure.

    >>> cases = ("ms", [3, 4, 4]), ("1/s", [3, 4, 4]), ("ms", [2, 4, 4]), ("ms", [3, 4])
    >>> [compare(Figure(unit, [1, 2, 2]), Figure(unit, other)) for unit, other in cases]
    ['better', 'WORSE', 'alike', 'too few runs']
    """
    if min(len(this.values), len(other.values)) < RUNS_MIN:
        return "too few runs"
    above, below = min(this.values) > max(other.values), max(this.values) < min(other.values)
    if not above and not below:
        return "alike"
    return "better" if above == (this.unit in MORE_IS_BETTER) else "WORSE"


def beside_other(this, other):
    """The rows of a table, with its head first and a verdict last in each."""
    return [["figure", "unit", "this", "other", "ratio", ""]] + [
        [
            name,
            figure.unit,
            str(figure),
            str(other[name]),
            f"{figure.median() / other[name].median():.2f}" if other[name].median() else "",
            compare(figure, other[name]),
        ]
        for name, figure in this.items()
        if name in other and figure.unit not in NOT_COMPARED
    ]


def parse_targets(lines):
    """Maps each group of the file `targets` to its lines, split into words."""
    targets = {}
    for words in filter(None, (line.partition("#")[0].split() for line in lines)):
        if words[0].startswith("["):
            group = targets.setdefault(words[0].strip("[]"), [])
        else:
            group.append(words)
    return targets


def beside_targets(this, targets, skipped):
    """The same for the targets of the groups that have run. These are the keys of `skipped`, whose
    values are the reasons why a group could not measure everything. Without such a reason, a
    missing figure is a failure.

    >>> this = {"a": Figure("ms", [1, 2, 9]), "b": Figure("ms", [1])}
    >>> targets = parse_targets(["[g]", "a <= 2", "a <= 1.5 b", "a >= 1 peer", "[h]", "c <= 1"])
    >>> [row[-1] for row in beside_targets(this, targets, {"g": {"no peer"}})[1:]]
    ['ok', 'MISSED', 'not measured']
    >>> [row[-1] for row in beside_targets(this, targets, {"g": set(), "h": set()})[1:]]
    ['ok', 'MISSED', 'NO FIGURE', 'NO FIGURE']
    """
    rows = [["figure", "unit", "measured", "target", "bound", "ratio", ""]]
    for group, reasons in skipped.items():
        for name, relation, limit, *of in targets.get(group, []):
            figure, bound = this.get(name), this.get(of[0]) if of else Figure("", [1])
            row = [name, *((figure.unit, str(figure)) if figure else ("", ""))]
            row.append(" × ".join([f"{relation} {limit}", *of]))
            if figure is None or bound is None or bound.median() == 0:
                rows.append([*row, "", "", "not measured" if reasons else "NO FIGURE"])
                continue
            ratio = figure.median() / bound.median()
            reached = {"<=": ratio <= float(limit), ">=": ratio >= float(limit)}[relation]
            row += (short(bound.median()), f"{ratio:.2f}") if of else ("", "")
            rows.append([*row, "ok" if reached else "MISSED"])
    return rows
