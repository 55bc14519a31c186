# The WSGI application `app` of /srv/app/app.py under gunicorn. See docs/guides/recipes.md.
name: gunicorn
command: [/usr/bin/gunicorn, --bind, "127.0.0.1:${BROOD_PORT_HTTP}", --workers, "2", --graceful-timeout, "10", "app:app"]
user: www-data
cwd: /srv/app
sandbox: {no_new_privileges: true, private_tmp: true, read_only: [/]}
ports: {http: 8000}
local_ports: [http]  # it listens on loopback
ready: {type: http, port: http}  # gunicorn sends READY=1 before a worker has loaded the application
reload:
  commands: [{command: [/usr/bin/gunicorn, --check-config, "app:app"]}]  # gunicorn exits if a worker cannot load the application
  signal: SIGHUP
shutdown: 30s  # more than --graceful-timeout
