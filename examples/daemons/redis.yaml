# Redis from Debian's package. It has no reload: use CONFIG SET. See docs/guides/recipes.md.
name: redis
command: [/usr/bin/redis-server, /etc/redis/redis.conf, --supervised, systemd, --daemonize, "no", --logfile, ""]
user: redis
umask: "0007"
placement: {require: [redis-data]}  # a label of the node that has the data
directories:
  - {type: runtime, path: redis}
  - {type: state, path: redis, mode: "0750"}
sandbox: {no_new_privileges: true, private_tmp: true, read_only: [/], writable: [/etc/redis]}  # for CONFIG REWRITE
ports: {redis: 6379}
ready: {type: notify, timeout: 10m}  # its port is open while it still loads
shutdown: 10m  # allows time to save the data
