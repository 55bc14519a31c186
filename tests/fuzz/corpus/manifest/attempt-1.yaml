name: worker
command: python3 -m http.server 8001
restart: always
env: {PORT: 8001, DEBUG: false}
