# Caddy on every server, in front of brood's proxy. It adds TLS, and a login that admits each user
# only to the key of the same name. See docs/tutorials/production.md.
name: front
count: per_node
placement: {require: [server]}  # where `brood proxy enable` runs the proxy
api: {visit: all}               # other children may not connect to it
vars:
  domain: null
  public: web     # the service that is open to everyone
  private: notes  # the on-demand service that needs a login
secrets:
  CERTIFICATE: {from_file: cert.pem}
  PRIVATE_KEY: {from_file: key.pem}
  USERS: {from_file: users}  # on each line, a name and the output of `caddy hash-password`
directories: [{type: runtime, path: front, mode: "0700"}]
process: {ambient_capabilities: [CAP_NET_BIND_SERVICE]}  # for the ports below 1024
ports: {http: 80, https: 443}
ready: {type: tcp, port: https}
command:
  - sh
  - -ec
  - |
    cd "$RUNTIME_DIRECTORY"
    printenv CERTIFICATE >cert.pem
    printenv PRIVATE_KEY >key.pem
    exec caddy run --adapter caddyfile --config "$BROOD_ARTIFACTS/Caddyfile"
artifacts:
  - to: Caddyfile
    text: |
      {
        admin off
      }
      (brood) {
        reverse_proxy 127.0.0.1:4780 {
          # Caddy replaces a visitor's X-Forwarded-For, -Host and -Proto, but not these.
          header_up X-Real-IP {remote_host}
          header_up -Forwarded
          # A program can set or clear only the cookies of its own host. "$1" is always empty.
          header_down Set-Cookie "(?i)();\s*domain\s*=[^;]*" "$1"
          header_down -Clear-Site-Data
        }
      }
      ${public}.${domain} {
        tls cert.pem key.pem
        import brood
      }
      *.${domain} {
        tls cert.pem key.pem
        route {
          basicauth {
            {$USERS}
          }
          @stranger expression `{host} != {http.auth.user.id} + "--${private}.${domain}"`
          respond @stranger "This address belongs to another user." 403
          request_header -Authorization
          import brood
        }
      }
