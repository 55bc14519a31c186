"""The tables that end a run: this build beside the former one, and beside its targets.
`now` and `former` map a figure's name to its Figure."""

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


def compare(now, former):
    """Better or worse only if each run of one build beats each run of the other. Of two equal
    builds, one is still called worse in 1 of 20 figures with three runs, and in 1 of 252 with five;
    with one run it would be every other figure.

    >>> [compare(Figure(unit, [1, 2, 2]), Figure(unit, other))
    ...  for unit, other in (("ms", [3, 4, 4]), ("1/s", [3, 4, 4]), ("ms", [2, 4, 4]), ("ms", [3, 4]))]
    ['better', 'WORSE', 'alike', 'too few runs']
    """
    if min(len(now.values), len(former.values)) < RUNS_MIN:
        return "too few runs"
    above, below = min(now.values) > max(former.values), max(now.values) < min(former.values)
    if not above and not below:
        return "alike"
    return "better" if above == (now.unit in MORE_IS_BETTER) else "WORSE"


def beside_former(now, former):
    """The rows of a table, with its head first and a verdict last in each."""
    return [["figure", "unit", "now", "former", "ratio", ""]] + [
        [
            name,
            figure.unit,
            str(figure),
            str(former[name]),
            f"{figure.median() / former[name].median():.2f}" if former[name].median() else "",
            compare(figure, former[name]),
        ]
        for name, figure in now.items()
        if name in former and figure.unit not in NOT_COMPARED
    ]


def beside_targets(now, former, targets):
    """The same for those of `targets` (lines of that file) whose figure was measured.

    >>> now, former = {"a": Figure("ms", [1, 2, 9]), "b": Figure("ms", [1])}, {"a": Figure("ms", [5])}
    >>> [row[-1] for row in beside_targets(now, former, ["a <= 2", "a <= 1.5 b", "a <= 0.5 former", "b >= 1 former", "c <= 1"])[1:]]
    ['ok', 'MISSED', 'ok', 'not measured']
    """
    rows = [["figure", "unit", "now", "former", "target", "bound", "ratio", ""]]
    for name, relation, limit, *of in map(str.split, targets):
        if name not in now:
            continue
        row = [
            name,
            now[name].unit,
            str(now[name]),
            str(former.get(name, "")),
            " × ".join([f"{relation} {limit}", *of]),
        ]
        bound = (
            Figure("", [1]) if not of else former.get(name) if of == ["former"] else now.get(of[0])
        )
        if bound is None or bound.median() == 0:
            rows.append([*row, "", "", "not measured"])
            continue
        ratio = now[name].median() / bound.median()
        reached = {"<=": ratio <= float(limit), ">=": ratio >= float(limit)}[relation]
        rows.append(
            [
                *row,
                *((short(bound.median()), f"{ratio:.2f}") if of else ("", "")),
                "ok" if reached else "MISSED",
            ]
        )
    return rows
