# Previews each merge request, deploys the default branch to staging, and deploys it to production when someone starts that job.
# Copy this file to .gitlab-ci.yml, and follow README.md.
# The commands under "script" are tested against a cluster. The file has not run on GitLab.
stages: [deploy, release]

variables:
  STAGING_STACK: shop-staging
  PRODUCTION_STACK: shop
  BUILD_CACHE: /tmp/build-cache

.client:
  stage: deploy
  # The client needs glibc, which the Alpine images of Docker lack.
  image: debian:13-slim
  # The job's ID token lasts this long.
  timeout: 45m
  variables:
    RUCHE_BIN_DIR: /usr/local/bin
  before_script:
    - apt-get update -qq
    - apt-get install -qq --no-install-recommends ca-certificates curl docker-buildx docker-cli git jq libatomic1 openssh-client
    # The installer contains its version and the key that verifies the client, so its checksum pins both.
    - curl -fsSL -o /tmp/install.sh "${RUCHE_RELEASE_URL:?}/${RUCHE_CLIENT_VERSION:?}/install.sh"
    - echo "${RUCHE_INSTALLER_SHA256:?}  /tmp/install.sh" | sha256sum --check --strict
    - sh /tmp/install.sh

.build:
  extends: .client
  # From version 29 on, Docker can export a build cache without a separate builder.
  services: [docker:29-dind]
  variables:
    DOCKER_HOST: tcp://docker:2376
    DOCKER_TLS_CERTDIR: /certs
    DOCKER_TLS_VERIFY: '1'
    DOCKER_CERT_PATH: /certs/client
    # With the whole history, Ruche refuses a commit that is older than the running one.
    GIT_DEPTH: '0'
    GIT_SUBMODULE_STRATEGY: recursive
  # GitLab keeps the caches of protected branches apart, so a merge request cannot change what production gets.
  cache:
    key: build
    paths: [.build-cache]

# GitLab caches only paths in the project. During a build, the cache must be elsewhere, or it would be part of the context.
# BuildKit never deletes the old layers in it, so a cache of more than 2 GB is discarded.
.restore-cache: &restore-cache |
  mkdir -p .build-cache
  mv -T .build-cache "$BUILD_CACHE"
  if [ "$(du -sm "$BUILD_CACHE" | cut -f1)" -gt 2000 ]; then rm -rf "$BUILD_CACHE" && mkdir "$BUILD_CACHE"; fi
.save-cache: &save-cache mv -T "$BUILD_CACHE" .build-cache

.preview:
  # A preview gets the secrets of its stack, so forks get none.
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_MERGE_REQUEST_PROJECT_ID
  # The deployment and the removal of a preview never run at the same time.
  resource_group: preview-$CI_MERGE_REQUEST_IID
  id_tokens:
    RUCHE_ID_TOKEN: { aud: $RUCHE_PREVIEW_AUDIENCE }
  environment:
    name: preview/mr-$CI_MERGE_REQUEST_IID

preview:
  extends: [.build, .preview]
  script:
    - *restore-cache
    - plan=$(ruche deploy -p "$STAGING_STACK" -f compose.yaml -f staging.yaml -f cache.yaml --preview "mr-$CI_MERGE_REQUEST_IID" --pass-env BUILD_CACHE --yes --json)
    - printf '%s' "$plan" | jq -r '"PREVIEW_URL=" + .Deployment.URLs[0]' > preview.env
    - *save-cache
  artifacts:
    reports: { dotenv: preview.env }
  environment:
    url: $PREVIEW_URL
    on_stop: remove-preview

# GitLab starts this job when the merge request is merged or closed.
remove-preview:
  extends: [.client, .preview]
  when: manual
  allow_failure: true
  variables:
    GIT_STRATEGY: none
  script:
    - ruche stack rm "$STAGING_STACK" --preview "mr-$CI_MERGE_REQUEST_IID" --yes
  environment:
    action: stop

.release:
  extends: .build
  rules:
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH

staging:
  extends: .release
  resource_group: staging
  environment: staging
  id_tokens:
    RUCHE_ID_TOKEN: { aud: $RUCHE_STAGING_AUDIENCE }
  script:
    - *restore-cache
    - ruche deploy -p "$STAGING_STACK" -f compose.yaml -f staging.yaml -f cache.yaml
    - *save-cache

production:
  extends: .release
  stage: release
  when: manual
  resource_group: production
  environment: production
  id_tokens:
    RUCHE_ID_TOKEN: { aud: $RUCHE_PRODUCTION_AUDIENCE }
  script:
    - *restore-cache
    - ruche deploy -p "$PRODUCTION_STACK" -f compose.yaml -f cache.yaml
    - *save-cache
