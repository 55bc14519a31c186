# A Sidekiq worker. See docs/guides/recipes.md.
# After SIGTERM, Sidekiq gives its jobs 25 s (-t) and then requeues them. If you raise -t, keep `shutdown` 10 s above it.
name: worker
vars: {build: null}  # a pushed archive that contains jobs.rb
artifacts: [{blob: "${build}", unpack: true}]
command: [/usr/bin/sidekiq, -e, production, -r, "${BROOD_ARTIFACTS}/jobs.rb"]
secrets: {REDIS_URL: {from_env: REDIS_URL}}
ready: {type: notify}
