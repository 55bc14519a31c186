name: web
count: 2
command: [python3, -m, http.server, "${BROOD_PORT_HTTP}"]
ports: {http: 0}
ready: {type: http, port: http, path: /, interval: 10s, timeout: 2s}
stop_timeout: 30s
