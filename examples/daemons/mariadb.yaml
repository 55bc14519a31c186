# MariaDB from Debian's package, without Galera. Run mariadb-upgrade after a major upgrade. See docs/guides/recipes.md.
name: mariadb
command: [/usr/sbin/mariadbd]
user: mysql
umask: "0007"
placement: {require: [mariadb-data]}  # a label of the node that has the data
directories:
  - {type: runtime, path: mysqld}
  - {type: state, path: mysql}  # binds the child to its data
process: {rlimits: {nofile: "32768"}}
ports: {sql: 3306}
ready: {type: notify, timeout: 15m}
reload:  # MariaDB reads its option files only at startup
  commands: [{command: [/usr/bin/mariadb-admin, flush-logs, flush-privileges]}]
shutdown: 15m
