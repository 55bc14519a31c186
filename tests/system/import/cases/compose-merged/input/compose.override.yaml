services:
  api: {command: [/opt/api], environment: [A=3]}
