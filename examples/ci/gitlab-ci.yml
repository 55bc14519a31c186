# .gitlab-ci.yml
# The runner has brood installed and reaches the servers. The project's CI/CD variables are BROOD_ADDR
# (all servers, separated by commas), BROOD_CACERT (of the type "file") and BROOD_TOKEN (masked, protected).
check:
  stage: test
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  script:
    - sh package.sh "$CI_COMMIT_SHA"
    - brood apply -f deploy --var build="$(sha256sum shop.tar.gz | cut -c1-64)" --check

release:
  stage: deploy
  environment: production
  resource_group: production
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  script:
    - sh package.sh "$CI_COMMIT_SHA"
    - build=$(brood push shop.tar.gz)
    - brood diff -f deploy --var build="$build" || [ $? = 1 ]
    - brood apply -f deploy --var build="$build" --wait
      --git-sha "$CI_COMMIT_SHA" --by "$GITLAB_USER_LOGIN" --message "$CI_COMMIT_TITLE"
