"""The commands that no operation runs, and why. tests/lint/test_commands.py requires every other
command of brood to be declared by an operation, so that a new feature cannot be forgotten."""

EXCUSES = {
    "it changes nothing": """
        agent status, artifact ls, artifact show, state show,
        cluster show, cluster snapshot show, complete, context ls, context show,
        diff, events, export, history, job ls, job next, job runs, logs, ls,
        machine ls, name group ls, name group show, name ls, name show, node data ls,
        node ls, node show, ps, rollout ls, rollout show, rollout watch, secret ls, server check,
        show, status, token ls, token show, top""",
    "it changes only local files": """
        context rm, context use, import, login, manual, secret key, token generate""",
    "it watches the cluster, and changes only what is outside": """
        cluster notify, name dns, name template""",
    "it is a daemon that runs throughout the test": """
        agent, agent-process, proxy, relay-process, server""",
    "it is for clusters that `brood init` has not set up": """
        cluster snapshot restore, cluster tls ca, cluster tls cert, cluster tls metrics, dev,
        server add, token bootstrap""",
    "it sends any request, and the test sends its own": "cluster api",
}

EXCUSED = {name.strip() for names in EXCUSES.values() for name in names.split(",")}
