name: shop
count: 4
command: [sleep, "1000"]
env: {VERSION: 1.10, UMASK: 022}
update: {max_parallel: 2, canary: 1, min_healthy_time: 10s, auto_revert: true}
