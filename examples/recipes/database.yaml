# PostgreSQL on one machine, and a nightly dump. See docs/tutorials/production.md.
application: shop
vars: {db_node: m1, db_host: 10.0.0.1}
children:
  - name: db
    user: postgres
    placement: {require: ["node == ${db_node}"]}
    directories: [{type: state, path: shop-db}]
    secrets: [PGPASSWORD]
    # The pattern matches the installed version. Write the number if the machine has several.
    command: [sh, -c, 'exec /usr/lib/postgresql/*/bin/postgres -h "$BROOD_ADDRESS" -k "" -D "$STATE_DIRECTORY/data"']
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
              /usr/lib/postgresql/*/bin/initdb -E UTF8 -A scram-sha-256 --pwfile <(printenv PGPASSWORD) new
              echo "host all all all scram-sha-256" >>new/pg_hba.conf
              mv new data
              sync -f data
    ports: {sql: 5432}
    ready: {type: notify, timeout: 1h}  # crash recovery must not be interrupted
    stop_signal: SIGINT  # SIGTERM waits until every client has disconnected
    shutdown: 10m

  - name: dump
    schedule: "30 2 * * *"
    files: saved  # so the dump is on all servers, and in every backup of the cluster
    cwd: ${BROOD_DATA_DIR}
    command: [sh, -ec, 'pg_dump --no-owner --file new.sql; mv new.sql shop.sql']
    env: {PGHOST: "${db_host}", PGUSER: postgres}
    secrets: [PGPASSWORD]
