"""Delays the flushes of a server, by means of tests/system/torture/failing_disk.c."""

import os
import struct

FLUSH_MS_OFFSET = 36  # in struct steering


class SlowDisk:
    """Create it before the server starts. Flushes are not delayed at first."""

    def __init__(self, cluster, server):
        self.path = os.path.join(cluster.directory, f"{server.name}.steering")
        with open(self.path, "wb") as file:
            file.write(bytes(4096))
        os.makedirs(server.directory, mode=0o700, exist_ok=True)
        server.wrapper += [
            "env",
            f"LD_PRELOAD={cluster.build}/tests/system/torture/failing_disk.so",
            f"BROOD_FAILING_DISK={self.path}",
            f"BROOD_FAILING_DISK_DIR={server.directory}",
        ]

    def set_flush_ms(self, milliseconds):
        with open(self.path, "r+b") as file:
            os.pwrite(file.fileno(), struct.pack("=I", milliseconds), FLUSH_MS_OFFSET)
