# A web server in a container. Each node needs Debian's podman. See "Containers" in docs/reference/daemons.md.
#     tar -C /bin -c busybox | podman import - localhost/busybox  # on each node; needs busybox-static
#     PASSWORD=... brood apply -f podman.yaml
vars:
  image: localhost/busybox  # use NAME@sha256:DIGEST for a registry, because a tag can change
children:
  # A mistyped image fails here, before the running container is stopped.
  - name: box-image
    restart: temporary
    user: root
    command: [sh, -c, 'podman image exists "$0" || podman pull "$0"', "${image}"]

  - name: box
    after: {box-image: completed}
    user: root  # for podman, which creates mounts and cgroups
    env: {GREETING: hello}
    secrets: {PASSWORD: {from_env: PASSWORD}}
    channel: true  # if the program takes no messages, remove this line and the two options for the channel
    directories:
      - {type: runtime, path: "container-${BROOD_NAME}", mode: "0700"}
      - {type: state, path: "container-${BROOD_NAME}"}  # binds the child to its node
    process: {expand_variables: true}
    command:
      - podman
      - run
      - --rm
      - --name=brood-${BROOD_NAME}
      - --cgroups=split  # limits and usage figures cover the container, although it cannot read the limits
      - --network=host
      - --log-driver=none  # brood stores the output
      - --env=BROOD_*
      - --env=GREETING  # one for each variable in `env`
      - --env=STATE_DIRECTORY
      - --volume=$${STATE_DIRECTORY}:$${STATE_DIRECTORY}  # append :U if the image's user is not root
      - --volume=${BROOD_DATA_DIR}:${BROOD_DATA_DIR}
      - --volume=$${RUNTIME_DIRECTORY}/secrets:/run/secrets:ro
      - --preserve-fds=1  # the channel's descriptor
      - --volume=${BROOD_CHANNEL_SOCKET}:${BROOD_CHANNEL_SOCKET}
      - ${image}
      - /busybox
      - sh
      - -ec
      - |
        trap "exit 0" TERM  # process 1 ignores a signal for which it has no handler
        export PASSWORD="$(/busybox cat /run/secrets/PASSWORD)"  # many images accept a file name instead
        cd "$STATE_DIRECTORY"
        echo "$GREETING" >index.html
        /busybox httpd -f -p "$BROOD_PORT_HTTP" &
        wait $!
    hooks:
      # A killed podman leaves the container's record, mounts and forwarded ports behind. The first attempt to remove
      # them can fail, because it discovers that the container has died.
      after_stop:
        - &remove
          command: [sh, -c, '"$@" || "$@"', sh, podman, rm, --force, --ignore, --volumes, --time=0, "brood-${BROOD_NAME}"]
      before_start:
        - *remove
        # podman would store a secret from --env on disk. The runtime directory is in memory.
        - command:
            - sh
            - -ec
            - |
              mkdir -p "$RUNTIME_DIRECTORY/secrets"
              printf %s "$PASSWORD" >"$RUNTIME_DIRECTORY/secrets/PASSWORD"
    ports: {http: 0}
    health: {type: http, port: http, path: /}
    stop_signal: SIGTERM  # set this to the image's STOPSIGNAL
    shutdown: 30s
