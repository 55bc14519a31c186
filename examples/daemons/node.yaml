# A Node.js service, such as server.js beside this file. See docs/guides/recipes.md.
name: node
command: [/usr/bin/node, server.js]  # not `npm start`: signals must reach the service
env: {NODE_ENV: production}
user: www-data
cwd: /srv/app
sandbox: {no_new_privileges: true, private_tmp: true, read_only: [/]}
ports: {http: 3000}
local_ports: [http]  # it listens on loopback
health: {type: http, port: http, timeout: 5s}  # notices a blocked event loop
reload: {signal: SIGHUP}  # terminates a service that has no SIGHUP handler
shutdown: 30s
