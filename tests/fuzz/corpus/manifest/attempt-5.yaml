name: backup
command: [sh, -c, "echo hi"]
schedule: "0 3 * * *"
timeout: 1h
