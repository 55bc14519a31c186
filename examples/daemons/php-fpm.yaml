# PHP-FPM from Debian's package, at /run/php/php8.2-fpm.sock. See docs/guides/recipes.md.
name: php-fpm
command: [/usr/sbin/php-fpm8.2, --nodaemonize, --force-stderr]  # its workers take the user of their pool
directories: [{type: runtime, path: php, preserve: true}]  # other versions share it
ready: {type: notify}
reload:
  commands: [{command: [/usr/sbin/php-fpm8.2, --test]}]  # a reload with a mistake would end it
  signal: SIGUSR2
# A stop and a reload wait for requests only if php-fpm.conf says how long: set `process_control_timeout = 10s`.
stop_signal: SIGQUIT
shutdown_ms: 30000
