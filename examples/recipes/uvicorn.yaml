# An ASGI application under uvicorn. See docs/guides/recipes.md.
name: api
count: 2
vars: {build: null}  # a pushed archive that contains main.py
artifacts: [{blob: "${build}", unpack: true}]
cwd: ${BROOD_ARTIFACTS}
command: [/usr/bin/uvicorn, --host, "${BROOD_ADDRESS}", --port, "${BROOD_PORT_HTTP}", "main:app"]
ports: {http: 0}
ready: {type: http, port: http}
stop_delay: 3s  # until the proxy has noticed
