application: shop
prune: true
vars: [build]  # the checksum that `brood artifact push` prints
update: {max_parallel: 1, stable: 5s, on_failure: rollback}
children:
  - name: migrate
    restart: temporary
    user: www-data
    artifacts: [{blob: "${build}", unpack: true}]
    command: [python3, "${BROOD_ARTIFACTS}/shop.py", migrate]
  - name: web
    count: 3
    user: www-data
    after: {migrate: completed}
    artifacts: [{blob: "${build}", unpack: true}]
    command: [python3, "${BROOD_ARTIFACTS}/shop.py", "${BROOD_PORT_HTTP}"]
    ports: {http: 0}
    ready: {type: http, port: http, path: /version}
    groups: [web]
