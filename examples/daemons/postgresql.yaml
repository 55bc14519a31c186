# The cluster "main" of Debian's PostgreSQL. See docs/guides/recipes.md.
name: postgresql
vars: {version: "15"}  # Debian 12's version; on Debian 13, apply with --var version=17
command: ["/usr/lib/postgresql/${version}/bin/postgres", -c, "config_file=/etc/postgresql/${version}/main/postgresql.conf"]
user: postgres
placement: {require: [postgresql-data]}  # a label of the node that has the data
directories:
  - {type: runtime, path: postgresql, mode: "2775", preserve: true}  # other clusters share it
  - {type: state, path: "postgresql/${version}/main", mode: "0700"}  # binds the child to its data
ports: {sql: 5432}
ready: {type: notify, timeout: 1h}  # crash recovery must not be interrupted
reload: {signal: SIGHUP}
stop_signal: SIGINT  # SIGTERM waits until every client has disconnected
shutdown: 10m
