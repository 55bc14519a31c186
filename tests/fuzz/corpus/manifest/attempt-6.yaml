name: typo
comand: [sleep, "1000"]
prots: {http: 0}
ready: {type: htpp, port: http}
