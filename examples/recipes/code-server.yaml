# code-server, an editor in the browser, for each user, on a cluster from `brood init`. See
# docs/guides/recipes.md.
# It asks for no password, and gives a shell to whoever reaches it. Put a login in front of the
# proxy (docs/guides/proxy.md, "TLS and logins"). In a directory with a copy of this file:
#
#   micromamba create -y -p "$PWD/code-server" --relocate-prefix /app -c conda-forge code-server
#   brood apply -f code-server.yaml
name: code
count: on_demand
expose: true
source: code-server
cwd: ${BROOD_DATA_DIR}
# It listens at $PORT. The default directory for extensions is below /app, which is read-only.
command: [code-server, --auth=none, --extensions-dir, "${BROOD_DATA_DIR}/.extensions"]
env:
  PATH: /app/bin:/usr/local/bin:/usr/bin:/bin
  SHELL: /bin/bash  # for its terminals
saves: {exclude: [.cache, .local/share/code-server/Cached*, .local/share/code-server/*logs]}
on_demand: {idle: 30m}  # sleep ends the terminals
