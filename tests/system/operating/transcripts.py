"""Turns guides that show commands with their output into a shell script.

A block "sh" runs as it is. A block "yaml" replaces fields of notes.yaml. In a block "console", each
line "$ COMMAND" must succeed, and a visit to the proxy must print what the page shows. The output
of other commands has times and pids, and is not compared. Indented examples are not run."""

import re
import shlex

import yaml

# Each page continues the example of the one before it.
GUIDES_TO_KEYS = [f"docs/guides/{name}.md" for name in ("on-demand", "files", "versions")]


def steps(block):
    """The commands of a block "console", each with the output that follows it."""
    return re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", block, re.M)


def check(command, shown):
    """A reader takes the id of a restore from the output of the command that made it."""
    command = re.sub(
        r"--undo \d+", r"--undo $(grep -oP -- '--undo \\K\\d+' printed | tail -n 1)", command
    )
    if ".localhost:4703" in command:
        return f'[ "$({command} -fsS)" = {shlex.quote(shown.strip())} ]\n'
    return f"{{ {command}; }} 2>&1 | tee -a printed\n"


def script_of(pages, step=check):
    """`step` gives the shell code for a command and the output that the page shows for it."""
    script, manifest = "set -o pipefail\n", {}
    for language, block in re.findall(r"^```(\w+)\n(.*?)^```$", "".join(pages), re.M | re.S):
        if language == "console":
            script += "".join(step(command, shown) for command, shown in steps(block))
        elif language == "yaml":
            manifest |= yaml.safe_load(block)
            script += f"cat >notes.yaml <<'END'\n{yaml.safe_dump(manifest)}END\n"
        else:
            assert language == "sh", f"a block of {language} cannot be run"
            script += block
    return script
