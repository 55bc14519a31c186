# A name server for .brood on every node. See docs/guides/stateful.md.
name: dns
count: per_node
vars:
  servers: null  # their URLs, separated by commas
  brood: /usr/bin/brood
  listen: "127.0.0.1:53"
command: ["${brood}", dns, --listen, "${listen}", --server, "${servers}"]
ready: {type: notify}
