"""Containers that need no image, because they run the programs of the machine."""


def run_command(directory):
    """The start of a `podman run` command. The container sees `directory` as /shared."""
    binds = [f"--volume={path}:{path}:ro" for path in ("/usr", "/bin", "/lib", "/lib64")]
    binds.append(f"--volume={directory}:/shared")
    return ["podman", "run", "--rm", "--network=none", *binds, "--rootfs", f"{directory}/root"]


# Holds a lock for as long as it lives, ignores SIGTERM, and records whether the lock was free.
LOCK_HOLDER = [
    "sh",
    "-c",
    "trap '' TERM; exec 9>/shared/lock; "
    "{ flock -n 9 && echo alone || echo twice; } >>/shared/starts; exec sleep infinity",
]
