# The cluster 15/main of Debian's PostgreSQL. See docs/guides/recipes.md.
name: postgresql
command: [/usr/lib/postgresql/15/bin/postgres, -c, config_file=/etc/postgresql/15/main/postgresql.conf]
user: postgres
placement: {require: [postgresql-data]}  # a label of the node that has the data
directories:
  - {type: runtime, path: postgresql, mode: "2775", preserve: true}  # other clusters share it
  - {type: state, path: postgresql/15/main, mode: "0700"}  # binds the child to its data
ports: {sql: 5432}
ready: {type: notify, timeout_ms: 3600000}  # crash recovery must not be interrupted
reload: {signal: SIGHUP}
stop_signal: SIGINT  # SIGTERM waits until every client has disconnected
shutdown_ms: 600000
