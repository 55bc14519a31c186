# Posts the cluster's problems to an incoming webhook of Slack or Mattermost. See docs/guides/monitoring.md.
#   WEBHOOK_URL=... brood apply -f notify-chat.yaml
name: notify-chat
secrets:
  WEBHOOK_URL: {from_env: WEBHOOK_URL}
command: [brood, cluster, notify]
api: {read: all, deploy: "prefix:notify-chat-state"}
ready: {type: notify, timeout: 10m}  # if it starts during an outage, it needs time to report that
shutdown: 30s  # time to finish a delivery, and to record it
