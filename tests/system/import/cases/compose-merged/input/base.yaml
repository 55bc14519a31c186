services:
  base: {image: tools, command: [/opt/migrate], environment: [A=1, B=1]}
