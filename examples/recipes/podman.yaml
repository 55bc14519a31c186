# A web server in a container. Each node needs Debian's podman and the image. To make one from busybox-static:
#     tar -C /bin -c busybox | podman import - localhost/busybox
# Do not use `docker run` or `podman --remote run`: see "Containers" in docs/guides/daemons.md.
name: box
command:
  - podman
  - run
  - --rm
  - --name=brood-${BROOD_NAME}
  - --replace  # a killed container leaves its name behind
  - --cgroups=split  # stays in the child's cgroup, so that limits and usage figures cover it
  - --network=host
  - --env=BROOD_*
  - localhost/busybox
  - /busybox
  - sh
  - -c
  # Process 1 of a container ignores SIGTERM unless it has a handler.
  - trap "exit 0" TERM; echo hello >index.html; /busybox httpd -f -p $BROOD_PORT_HTTP & wait
ports: {http: 0}
ready: {type: http, port: http, path: /}
health: {type: http, port: http, path: /}
shutdown: 30s
