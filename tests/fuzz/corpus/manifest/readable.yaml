vars: {version: 1.10, grace: 1m30s}
x-base: &base
  command: [sleep, 1000, "$${HOME}", "${BROOD_NAME}"]
  stop_signal: INT
  umask: 077
x-other: &other {stop_signal: HUP, shutdown: "${grace}"}
application: shop
update: {deadline: 1m}
children:
  - umask: 027
    <<: [*base, *other]
    name: web
    x-note: ignored
    env: {A: 1.10, B: 022, C: False, D: "${version}", x-kept: 12345678901234567890}
    limits: {memory: 512M}
    logs: {max: 1.5M}
    backoff: {max: 2s}
    restart_limit: {max: 2}
    hooks: {stop: [{command: [true], timeout: 500ms}]}
---
{name: nightly, application: shop, command: [true], schedule: 0 3 * * *}
