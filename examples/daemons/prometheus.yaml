# Prometheus from Debian's package. See docs/guides/recipes.md.
name: prometheus
command: [/usr/bin/prometheus, $ARGS]
env_files: [/etc/default/prometheus]
process: {expand_variables: true}
user: prometheus
placement: {require: [prometheus-data]}  # a label of the node that has the data
directories: [{type: state, path: prometheus}]
sandbox: {no_new_privileges: true, private_tmp: true, read_only: [/]}
ports: {http: 9090}
ready: {type: http, port: http, path: /-/ready, timeout: 30m}  # its port is open while it replays its log
health: {type: http, port: http, path: /-/healthy, timeout: 5s}
reload:
  commands: [{command: [/usr/bin/promtool, check, config, /etc/prometheus/prometheus.yml]}]
  signal: SIGHUP
shutdown: 10m
