name: big
command: [sleep, 1000]
resources: {memory: 512M, cpu: 0.5}
limits: {memory: 1G}
