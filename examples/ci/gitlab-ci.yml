# .gitlab-ci.yml
# The runner must be able to reach the servers. Define these CI/CD variables in the project's settings:
#   BROOD_ADDR              all servers, separated by commas
#   BROOD_CACERT            the cluster's ca.pem, as a variable of the type "file"
#   BROOD_TOKEN             the pipeline's token; masked and protected
#   BROOD_ARCHIVE_URL       where you keep brood's binary archive
#   BROOD_ARCHIVE_SHA256    the checksum of that archive
default:
  image: buildpack-deps:trixie-curl  # any image with curl and glibc 2.36 or later
  before_script:
    - brood_directory=$(mktemp -d)
    - sh install-brood.sh "$brood_directory"
    - export PATH="$brood_directory/bin:$PATH"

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
    - build=$(brood artifact push shop.tar.gz)
    - brood diff -f deploy --var build="$build" || [ $? = 1 ]
    - brood apply -f deploy --var build="$build" --wait
      --git-sha "$CI_COMMIT_SHA" --by "$GITLAB_USER_LOGIN" --message "$CI_COMMIT_TITLE"
