# PHP-FPM from Debian's package, at /run/php/php8.2-fpm.sock. See docs/guides/recipes.md.
name: php-fpm
command: [/usr/sbin/php-fpm8.2, --nodaemonize, --force-stderr]  # the workers run as their pool's user
user: root  # to switch to those users
directories: [{type: runtime, path: php, preserve: true}]  # other versions share it
ready: {type: notify}
reload:
  commands: [{command: [/usr/sbin/php-fpm8.2, --test]}]  # PHP-FPM exits if it reloads an invalid configuration
  signal: SIGUSR2
# A stop and a reload wait for requests only if php-fpm.conf sets a timeout: set `process_control_timeout = 10s`.
stop_signal: SIGQUIT
shutdown: 30s
