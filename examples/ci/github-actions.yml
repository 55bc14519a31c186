# .github/workflows/deploy.yml
# The runner has brood installed and reaches the servers. Do not let it run pull requests of strangers.
name: deploy
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
env:
  BROOD_ADDR: ${{ vars.BROOD_ADDR }}  # all servers, separated by commas
  BROOD_CACERT: ${{ vars.BROOD_CACERT }}  # the path of the cluster's CA certificate on the runner

jobs:
  plan:
    if: github.event_name == 'pull_request'
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v4
      - name: Build, and check the manifests
        run: |
          sh package.sh "$GITHUB_SHA"
          brood apply -f deploy --var build="$(sha256sum shop.tar.gz | cut -c1-64)" --check
      - name: Show what would change
        if: github.event.pull_request.head.repo.full_name == github.repository
        env:
          BROOD_TOKEN: ${{ secrets.BROOD_TOKEN }}
        run: |
          build=$(brood push shop.tar.gz)
          brood diff -f deploy --var build="$build" -o markdown >>"$GITHUB_STEP_SUMMARY" || [ $? = 1 ]

  release:
    if: github.event_name == 'push'
    runs-on: self-hosted
    environment: production
    concurrency: production
    steps:
      - uses: actions/checkout@v4
      - name: Build
        run: sh package.sh "$GITHUB_SHA"
      - name: Roll out
        env:
          BROOD_TOKEN: ${{ secrets.BROOD_TOKEN }}
          MESSAGE: ${{ github.event.head_commit.message }}
        run: |
          build=$(brood push shop.tar.gz)
          brood apply -f deploy --var build="$build" --wait \
            --git-sha "$GITHUB_SHA" --by "$GITHUB_ACTOR" --message "$(printf '%s\n' "$MESSAGE" | head -n 1)"
