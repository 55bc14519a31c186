"""Extracts the commands from a page of the documentation."""

import re


def blocks(page, language):
    return re.findall(rf"^```{language}\n(.*?)^```$", page, re.M | re.S)


def script_of(page):
    """A command must succeed, unless "# exits with N" follows it. "# prints TEXT" is checked."""
    script = "".join(blocks(page, "sh"))
    script = re.sub(r"(.*)  # exits with (\d+)", r"code=0; \1 || code=$?; [ $code = \2 ]", script)
    script = re.sub(r"(.*)  # prints (.*)", r'[ "$(\1 | xargs)" = "\2" ]', script)
    assert script, "the page has no commands"
    return f"set -x\n{script}"
