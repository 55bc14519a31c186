# HAProxy from Debian's package. See docs/guides/recipes.md.
name: haproxy
command: [/usr/sbin/haproxy, -Ws, -f, /etc/haproxy/haproxy.cfg]  # the workers run as the user set in that file
user: root  # the packaged configuration uses chroot
directories: [{type: runtime, path: haproxy}]
ready: {type: notify}
reload:
  commands: [{command: [/usr/sbin/haproxy, -c, -f, /etc/haproxy/haproxy.cfg]}]
  signal: SIGUSR2
# SIGTERM drops the requests in progress. SIGUSR1 waits for all connections: set `hard-stop-after 10s` under `global`.
stop_signal: SIGUSR1
shutdown: 30s
