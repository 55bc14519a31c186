# JupyterLab for each user, on a cluster from `brood init`. See docs/guides/recipes.md.
# It asks for no password, and runs any code for whoever reaches it. Put a login in front of the
# proxy (docs/guides/proxy.md, "TLS and logins"). In a directory with a copy of this file:
#
#   micromamba create -y -p "$PWD/jupyterlab" --relocate-prefix /app -c conda-forge jupyterlab
#   brood apply -f jupyterlab.yaml
name: lab
count: on_demand
expose: true
source: jupyterlab
cwd: ${BROOD_DATA_DIR}
command:
  - jupyter-lab
  - --no-browser
  - --port=${BROOD_PORT_HTTP}
  - --IdentityProvider.token=
  - --ServerApp.allow_remote_access=True         # otherwise it refuses the key's host name
  - --FileContentsManager.delete_to_trash=False  # so that deleting a file frees its space
env:
  PATH: /app/bin:/usr/local/bin:/usr/bin:/bin
  SHELL: /bin/bash                   # for its terminals
  JUPYTER_RUNTIME_DIR: /tmp/jupyter  # these files describe processes, and must not outlive them
saves: {durable_responses: true, exclude: [.cache, .npm]}
on_demand: {idle: 30m}  # sleep ends the kernels
