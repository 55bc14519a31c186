# Gitea for each team, on a cluster from `brood init`. See docs/guides/recipes.md.
# It has its own login, and needs only TLS in front of the proxy (docs/guides/proxy.md, "TLS and
# logins"). Visitors can neither create a key, nor set it up, nor register. In a directory with a
# copy of this file:
#
#   micromamba create -y -p "$PWD/gitea" --relocate-prefix /app -c conda-forge gitea git
#   brood apply -f gitea.yaml
#
# For each team, create the key and its administrator. This prints the password:
#
#   brood start git/acme
#   brood exec git/acme -- gitea admin user create --admin --username alice --email alice@example.com --random-password
name: git
count: on_demand
expose: true
source: gitea
cwd: ${BROOD_DATA_DIR}
command: [gitea, web]
env:
  PATH: /app/bin:/usr/local/bin:/usr/bin:/bin
  GITEA_WORK_DIR: ${BROOD_DATA_DIR}
hooks:
  before_start:
    # Each key has its own secrets and URL. The configuration is written at every start, so that a
    # release can change it.
    - command:
        - sh
        - -ec
        - |
          mkdir -p custom/conf && cd custom/conf
          for name in SECRET_KEY INTERNAL_TOKEN JWT_SECRET; do
            test -s $name || gitea generate secret $name >$name
          done
          cat >app.ini <<END
          WORK_PATH = $GITEA_WORK_DIR
          [server]
          HTTP_ADDR = 127.0.0.1
          HTTP_PORT = $PORT
          ROOT_URL = $BROOD_URL
          DISABLE_SSH = true
          [database]
          DB_TYPE = sqlite3
          [service]
          DISABLE_REGISTRATION = true
          [security]
          INSTALL_LOCK = true
          SECRET_KEY_URI = file:$PWD/SECRET_KEY
          INTERNAL_TOKEN_URI = file:$PWD/INTERNAL_TOKEN
          [oauth2]
          JWT_SECRET_URI = file:$PWD/JWT_SECRET
          END
saves: {durable_responses: true}
on_demand: {auto_create: false}
