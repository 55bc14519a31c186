# Posts the cluster's problems to an incoming webhook of Slack or Mattermost. See docs/guides/monitoring.md, also for the token.
#   NOTIFY_TOKEN=... WEBHOOK_URL=... brood apply -f notify-chat.yaml
name: notify-chat
user: nobody
env:
  SERVERS: https://10.0.0.1:4700,https://10.0.0.2:4700,https://10.0.0.3:4700
  CACERT: /etc/brood/ca.pem  # on every node, readable by the user
secrets:
  NOTIFY_TOKEN: {from_env: NOTIFY_TOKEN}
  WEBHOOK_URL: {from_env: WEBHOOK_URL}
# A spec cannot set variables that begin with BROOD_, so a shell renames the token.
command:
  - /bin/sh
  - -c
  - BROOD_TOKEN=$NOTIFY_TOKEN exec brood cluster notify --server "$SERVERS" --cacert "$CACERT"
shutdown: 30s  # time to finish a delivery, and to record it
