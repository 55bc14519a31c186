# A name server for .brood on every node. See docs/guides/stateful.md.
name: dns
count: per_node
vars:
  brood: /usr/bin/brood
  listen: "127.0.0.1:53"
command: ["${brood}", name, dns, --listen, "${listen}"]
api: {read: all}
process: {ambient_capabilities: [CAP_NET_BIND_SERVICE]}  # for port 53
ready: {type: notify}
