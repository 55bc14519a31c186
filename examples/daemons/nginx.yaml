# nginx from Debian's package. See docs/guides/recipes.md.
name: nginx
# Without the timeout, a client that says nothing delays a stop by a minute, and a WebSocket for ever.
command: [/usr/sbin/nginx, -g, "daemon off; worker_shutdown_timeout 10s;"]
ports: {http: 80}
ready: {type: tcp, port: http}
reload:
  commands: [{command: [/usr/sbin/nginx, -t, -q]}]  # after SIGHUP alone, only its log would tell of a mistake
  signal: SIGHUP
stop_signal: SIGQUIT  # SIGTERM drops the requests in progress
shutdown_ms: 30000
