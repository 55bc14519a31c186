# RabbitMQ from Debian's package. It has no reload. See docs/guides/recipes.md.
name: rabbitmq
command: [/usr/lib/rabbitmq/bin/rabbitmq-server]  # the one in /usr/sbin is a wrapper that does not forward signals
user: rabbitmq
umask: "0027"
cwd: /var/lib/rabbitmq
placement: {require: [rabbitmq-data]}  # a label of the node that has the data, which is stored under the host name
directories: [{type: state, path: rabbitmq}]  # binds the child to its data
process: {rlimits: {nofile: "65536"}}
ports: {amqp: 5672}
ready: {type: notify, timeout: 10m}
shutdown: 2m
