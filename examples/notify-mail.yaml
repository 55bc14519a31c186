# Mails the cluster's problems. Every node needs a working sendmail. See docs/guides/monitoring.md, also for the token.
#   NOTIFY_TOKEN=... brood apply -f notify-mail.yaml
name: notify-mail
user: nobody
env:
  SERVERS: https://10.0.0.1:4700,https://10.0.0.2:4700,https://10.0.0.3:4700
  CACERT: /etc/brood/ca.pem  # on every node, readable by the user
  MAIL_TO: oncall@example.com
secrets:
  NOTIFY_TOKEN: {from_env: NOTIFY_TOKEN}
# A spec cannot set variables that begin with BROOD_, so a shell renames the token.
command:
  - /bin/sh
  - -c
  - |
    export BROOD_TOKEN="$NOTIFY_TOKEN"
    unset NOTIFY_TOKEN
    exec brood cluster notify --server "$SERVERS" --cacert "$CACERT" -- /bin/sh -c '
      printf "%s\n" "To: $MAIL_TO" "Subject: [brood] $BROOD_NOTIFY_TITLE" "X-Brood-Id: $BROOD_NOTIFY_ID" \
        "MIME-Version: 1.0" "Content-Type: text/plain; charset=utf-8" "" "$BROOD_NOTIFY_TEXT" | sendmail -i -t'
shutdown: 30s  # time to finish a delivery, and to record it
