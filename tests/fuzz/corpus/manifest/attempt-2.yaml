name: api
replicas: 2
command: [sleep, "1000"]
environment: [A=1]
working_dir: /tmp
