# Mails the cluster's problems. Every node needs a working sendmail. See docs/guides/monitoring.md.
#   brood apply -f notify-mail.yaml
name: notify-mail
env:
  MAIL_TO: oncall@example.com
command:
  - brood
  - cluster
  - notify
  - --
  - /bin/sh
  - -c
  - |
    printf "%s\n" "To: $MAIL_TO" "Subject: [brood] $BROOD_NOTIFY_TITLE" "X-Brood-Id: $BROOD_NOTIFY_ID" \
      "MIME-Version: 1.0" "Content-Type: text/plain; charset=utf-8" "" "$BROOD_NOTIFY_TEXT" | sendmail -i -t
api: {read: all, deploy: "prefix:notify-mail-state"}
ready: {type: notify, timeout: 10m}  # if it starts during an outage, it needs time to report that
shutdown: 30s  # time to finish a delivery, and to record it
