# Mosquitto from Debian's package. See docs/guides/recipes.md.
name: mosquitto
command: [/usr/sbin/mosquitto, -c, /etc/mosquitto/mosquitto.conf]
user: mosquitto
placement: {require: [mosquitto-data]}  # a label of the node that has the retained messages and sessions
directories:
  - {type: runtime, path: mosquitto}
  - {type: state, path: mosquitto, mode: "0750"}
  - {type: logs, path: mosquitto, mode: "0750"}
sandbox: {no_new_privileges: true, read_only: [/]}
ports: {mqtt: 1883}
ready: {type: notify}
reload: {signal: SIGHUP}
shutdown: 30s  # allows time to save the data
