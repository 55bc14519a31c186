# brood proxy on every node. See docs/guides/proxy.md.
name: proxy
count: per_node
vars:
  domain: null  # such as apps.example.com
  brood: /usr/bin/brood
  listen: "127.0.0.1:4780"
command: ["${brood}", proxy, --listen, "${listen}", --domain, "${domain}"]
api: {call: all}
dynamic_user: true  # other children cannot read its token
ready: {type: notify}
shutdown: 70s  # more than --timeout plus 5s
