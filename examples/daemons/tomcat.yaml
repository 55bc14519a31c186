# Tomcat from Debian's package. It has no reload, but watches webapps/ by itself. See docs/guides/recipes.md.
name: tomcat
command: [/bin/sh, /usr/libexec/tomcat10/tomcat-start.sh]  # reads /etc/default/tomcat10, and executes the JVM
env: {CATALINA_HOME: /usr/share/tomcat10, CATALINA_BASE: /var/lib/tomcat10, CATALINA_TMPDIR: /tmp}
user: tomcat
hooks:
  before_start: [{command: [/usr/libexec/tomcat10/tomcat-update-policy.sh], privileges: full}]
directories: [{type: cache, path: tomcat10, mode: "0750"}]
sandbox:
  no_new_privileges: true
  private_tmp: true
  read_only: [/]
  writable: [/etc/tomcat10/Catalina, /var/lib/tomcat10/webapps, /var/log/tomcat10]
ports: {http: 8080}
ready: {type: http, port: http, path: /, timeout: 5m}  # its port is open before the applications are deployed
success_exit_codes: [143]  # a JVM's exit code after SIGTERM
shutdown: 1m
