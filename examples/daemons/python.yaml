# A Python service, such as server.py beside this file. See docs/guides/recipes.md.
name: python
command: [/usr/bin/python3, server.py]  # or the python3 of a virtual environment, which needs no activation
user: www-data
cwd: /srv/app
sandbox: {no_new_privileges: true, private_tmp: true, read_only: [/]}
ports: {http: 8001}
local_ports: [http]  # it listens on loopback
health: {type: http, port: http, timeout: 5s}
reload: {signal: SIGHUP}  # terminates a service that has no SIGHUP handler
shutdown: 30s
