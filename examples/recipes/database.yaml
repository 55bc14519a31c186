# PostgreSQL on one machine, and a nightly dump. See docs/tutorials/production.md.
application: shop
children:
  - name: db
    user: postgres
    placement: {prefer: ["node == m1"]}  # for the first start; afterwards it stays with its data
    directories:
      - {type: state, path: shop-db}
      - {type: runtime, path: shop-db}
    # On this socket, the Unix user postgres needs no password. It has none for the network.
    env: &socket {PGHOST: /run/shop-db, PGDATABASE: shop}
    # The pattern matches the installed version. Write the number if the machine has several.
    command: [sh, -c, 'exec /usr/lib/postgresql/*/bin/postgres -h "$BROOD_ADDRESS" -k "$PGHOST" -D "$STATE_DIRECTORY/data"']
    hooks:
      before_start:
        # The rename comes last, so that an interrupted first start is repeated from the beginning.
        - command:
            - bash
            - -ec
            - |
              cd "$STATE_DIRECTORY"
              [ -d data ] && exit
              rm -rf new
              /usr/lib/postgresql/*/bin/initdb -E UTF8 --auth-local peer --auth-host scram-sha-256 new
              echo "host all all all scram-sha-256" >>new/pg_hba.conf
              /usr/lib/postgresql/*/bin/postgres --single -D new -c exit_on_error=on postgres <<END
              create role shop
              create database shop owner shop
              END
              mv new data
              sync -f data
    ports: {sql: 5432}
    ready: {type: notify, timeout: 1h}  # crash recovery must not be interrupted
    stop_signal: SIGINT  # SIGTERM waits until every client has disconnected
    shutdown: 10m

  - name: dump
    schedule: "30 2 * * *"
    user: postgres
    placement: {same_node_as: db}
    env: *socket
    files: saved  # so the dump is on all servers, and in every backup of the cluster
    cwd: ${BROOD_DATA_DIR}
    command: pg_dump --no-owner --file new.sql && mv new.sql shop.sql
