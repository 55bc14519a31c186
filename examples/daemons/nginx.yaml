# nginx from Debian's package. See docs/guides/recipes.md.
name: nginx
# Without the timeout, an idle client delays a stop by a minute, and a WebSocket delays it indefinitely.
command: [/usr/sbin/nginx, -g, "daemon off; worker_shutdown_timeout 10s;"]
user: root  # the master opens the logs and TLS keys; the workers run as www-data
ports: {http: 80}
ready: {type: tcp, port: http}
reload:
  commands: [{command: [/usr/sbin/nginx, -t, -q]}]  # otherwise a configuration error appears only in nginx's log
  signal: SIGHUP
stop_signal: SIGQUIT  # SIGTERM drops the requests in progress
shutdown: 30s
