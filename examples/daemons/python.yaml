# A Python service, such as server.py beside this file. See docs/guides/recipes.md.
name: python
command: [/usr/bin/python3, server.py]  # or the python3 of a virtual environment, which needs no activation
env: {PYTHONUNBUFFERED: "1"}  # or its output reaches the log late, and after a kill never
user: www-data
cwd: /srv/app
sandbox: {no_new_privileges: true, private_tmp: true, read_only: [/]}
ports: {http: 8001}
ready: {type: http, port: http}
health: {type: http, port: http, timeout_ms: 5000}
reload: {signal: SIGHUP}  # ends a service that has no handler for it
shutdown_ms: 30000
