# Three etcd members from Debian's etcd-server. Clients connect to etcd.brood:2379. See docs/guides/stateful.md.
# On three nodes, install the package, disable etcd.service, and resolve .brood names with `brood name dns`.
# There is no TLS or authentication here: add etcd's options for them unless the network is trusted.
name: etcd
count: 3
vars: {log_level: info}
command:
  - /usr/bin/etcd
  - --name=${BROOD_NAME}
  - --data-dir=/var/lib/etcd/brood
  - --listen-peer-urls=http://0.0.0.0:2380
  - --listen-client-urls=http://0.0.0.0:2379
  - --initial-advertise-peer-urls=http://${BROOD_NAME}.brood:2380
  - --advertise-client-urls=http://${BROOD_NAME}.brood:2379
  - --initial-cluster=etcd-0=http://etcd-0.brood:2380,etcd-1=http://etcd-1.brood:2380,etcd-2=http://etcd-2.brood:2380
  - --pre-vote  # a member that returns does not depose the leader
  - --logger=zap
  - --log-level=${log_level}
user: etcd
directories: [{type: state, path: etcd/brood, mode: "0700"}]  # binds each member to a node of its own
ports: {client: 2379, peer: 2380}
# /health needs a quorum, which a restart would not bring back.
ready: {type: http, port: client, path: /health, timeout: 1d}
health: {type: http, port: client, path: /health, interval: 2s, on_failure: unready}
shutdown: 30s
