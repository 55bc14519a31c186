# A Rack or Rails application under puma. See docs/guides/recipes.md.
name: web
count: 2
vars: {build: null}  # a pushed archive that contains config.ru
artifacts: [{blob: "${build}", unpack: true}]
cwd: ${BROOD_ARTIFACTS}
command: [/usr/bin/puma, -e, production, -b, "tcp://${BROOD_ADDRESS}:${BROOD_PORT_HTTP}"]
ports: {http: 0}
ready: {type: http, port: http}  # with --workers, the port opens before the application has loaded
stop_delay: 3s  # until the proxy has noticed
