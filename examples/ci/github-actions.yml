# .github/workflows/deploy.yml
# The runner must be able to reach the servers. Define these variables in the repository's settings:
#   BROOD_ADDR              all servers, separated by commas
#   BROOD_CA                the content of the cluster's ca.pem
#   BROOD_ARCHIVE_URL       where you keep brood's binary archive
#   BROOD_ARCHIVE_SHA256    the checksum of that archive
# and the secret BROOD_TOKEN. If you use a self-hosted runner, do not let it run pull requests from strangers.
name: deploy
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
env:
  BROOD_ADDR: ${{ vars.BROOD_ADDR }}
  BROOD_CA: ${{ vars.BROOD_CA }}
  BROOD_ARCHIVE_URL: ${{ vars.BROOD_ARCHIVE_URL }}
  BROOD_ARCHIVE_SHA256: ${{ vars.BROOD_ARCHIVE_SHA256 }}

jobs:
  plan:
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - name: Install brood
        run: |
          sh install-brood.sh "$RUNNER_TEMP/brood"
          echo "$RUNNER_TEMP/brood/bin" >>"$GITHUB_PATH"
          echo "$BROOD_CA" >"$RUNNER_TEMP/ca.pem"
          echo "BROOD_CACERT=$RUNNER_TEMP/ca.pem" >>"$GITHUB_ENV"
      - name: Build, and check the manifests
        run: |
          sh package.sh "$GITHUB_SHA"
          brood apply -f deploy --var build="$(sha256sum shop.tar.gz | cut -c1-64)" --check
      - name: Show what would change
        if: github.event.pull_request.head.repo.full_name == github.repository
        env:
          BROOD_TOKEN: ${{ secrets.BROOD_TOKEN }}
        run: |
          build=$(brood artifact push shop.tar.gz)
          brood diff -f deploy --var build="$build" -o markdown >>"$GITHUB_STEP_SUMMARY" || [ $? = 1 ]

  release:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    environment: production
    concurrency: production
    steps:
      - uses: actions/checkout@v4
      - name: Install brood
        run: |
          sh install-brood.sh "$RUNNER_TEMP/brood"
          echo "$RUNNER_TEMP/brood/bin" >>"$GITHUB_PATH"
          echo "$BROOD_CA" >"$RUNNER_TEMP/ca.pem"
          echo "BROOD_CACERT=$RUNNER_TEMP/ca.pem" >>"$GITHUB_ENV"
      - name: Build
        run: sh package.sh "$GITHUB_SHA"
      - name: Roll out
        env:
          BROOD_TOKEN: ${{ secrets.BROOD_TOKEN }}
          MESSAGE: ${{ github.event.head_commit.message }}
        run: |
          build=$(brood artifact push shop.tar.gz)
          brood apply -f deploy --var build="$build" --wait \
            --git-sha "$GITHUB_SHA" --by "$GITHUB_ACTOR" --message "$(printf '%s\n' "$MESSAGE" | head -n 1)"
