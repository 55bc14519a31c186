# PostgreSQL, a migration, gunicorn and HAProxy. Needs dns.yaml. See docs/guides/stateful.md.
application: guestbook
vars:
  build: null    # what `brood artifact push guestbook.py` prints
  version: "15"  # of PostgreSQL; Debian 13 has 17
  dns: "127.0.0.1:53"
update: {stable: 2s}
children:
  - name: db
    user: postgres
    command: ["/usr/lib/postgresql/${version}/bin/postgres", -h, "*", -k, "", -D, "$${STATE_DIRECTORY}/data"]
    process: {expand_variables: true}
    directories: [{type: state, path: guestbook}]  # binds the child to its data
    secrets: &password {PGPASSWORD: {from_env: PGPASSWORD}}
    hooks:
      before_start:
        # The rename comes last, so that an interrupted first start is repeated from the beginning.
        - command:
            - /bin/bash
            - -ec
            - |
              cd "$STATE_DIRECTORY"
              [ -d data ] && exit
              rm -rf new
              /usr/lib/postgresql/${version}/bin/initdb -E UTF8 -A scram-sha-256 --pwfile <(printenv PGPASSWORD) new
              echo "host all all all scram-sha-256" >>new/pg_hba.conf
              mv new data
              sync -f data
    ports: {sql: 5432}
    ready: {type: notify, timeout: 1h}  # crash recovery must not be interrupted
    stop_signal: SIGINT  # SIGTERM waits until every client has disconnected
    shutdown: 10m

  - name: migrate
    restart: temporary
    after: {db: ready}
    user: www-data
    artifacts: &program [{blob: "${build}", to: guestbook.py}]
    command: [/usr/bin/python3, "${BROOD_ARTIFACTS}/guestbook.py"]
    env: &database {PGHOST: db.brood, PGUSER: postgres, PGCONNECT_TIMEOUT: "10"}
    secrets: *password

  - name: web
    count: 2
    after: {migrate: completed}  # so it also stops before db
    user: www-data
    artifacts: *program
    command: [/usr/bin/gunicorn, --bind, "${BROOD_ADDRESS}:${BROOD_PORT_HTTP}", --chdir, "${BROOD_ARTIFACTS}", guestbook]
    env: *database
    secrets: *password
    ports: {http: 0}
    ready: {type: http, port: http}
    stop_delay: 5s  # until HAProxy has noticed
    shutdown: 45s   # gunicorn gives a request 30 s

  - name: lb
    count: per_node
    user: haproxy
    process: {ambient_capabilities: [CAP_NET_BIND_SERVICE]}  # for port 80
    command: [/usr/sbin/haproxy, -Ws, -f, "${BROOD_ARTIFACTS}/haproxy.cfg"]
    artifacts:
      - to: haproxy.cfg
        text: |
          global
              maxconn 200
          defaults
              mode http
              timeout connect 1s
              timeout client 30s
              timeout server 30s
              option redispatch 1
          resolvers brood
              nameserver local ${dns}
              accepted_payload_size 4096
              hold obsolete 0s
              hold timeout 7d
          listen web
              bind :80
              server-template web 8 _http._tcp.web.brood resolvers brood init-addr none
    ports: {http: 80}
    ready: {type: notify}
    stop_signal: SIGUSR1  # finishes the open requests
    shutdown: 45s
    stop_before: [dns]
