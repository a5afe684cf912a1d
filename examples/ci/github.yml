# Previews each pull request, deploys main to staging, and deploys it to production after an approval.
# Copy this file to .github/workflows/deploy.yml, and follow README.md.
# It passes actionlint, and its commands are tested against a cluster. It has not run on GitHub.
name: Deploy

on:
  push:
    branches: [main]
  # Never use pull_request_target here. It would give the code of a fork the secrets of the staging stack.
  pull_request:
    types: [opened, synchronize, reopened, closed]

permissions: {}

defaults:
  run:
    shell: bash

# The scripts get all their input from variables. An expression in a script would let a title or a branch name run commands.
env:
  STAGING_STACK: shop-staging
  PRODUCTION_STACK: shop
  BUILD_CACHE: /tmp/build-cache
  RUCHE_RELEASE_URL: ${{ vars.RUCHE_RELEASE_URL }}
  RUCHE_CLIENT_VERSION: ${{ vars.RUCHE_CLIENT_VERSION }}
  RUCHE_INSTALLER_SHA256: ${{ vars.RUCHE_INSTALLER_SHA256 }}
  RUCHE_URL: ${{ vars.RUCHE_URL }}
  RUCHE_FINGERPRINT: ${{ vars.RUCHE_FINGERPRINT }}

jobs:
  preview:
    # A preview gets the secrets of its stack, so forks and unreviewed updates of dependencies get none.
    if: >-
      github.event_name == 'pull_request' &&
      github.event.pull_request.head.repo.full_name == github.repository &&
      github.event.pull_request.user.login != 'dependabot[bot]'
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions: { contents: read, id-token: write, pull-requests: read, statuses: write }
    concurrency: preview-${{ github.event.number }}
    env:
      RUCHE_AUDIENCE: ${{ vars.RUCHE_PREVIEW_AUDIENCE }}
      NUMBER: ${{ github.event.number }}
    steps:
      - &install
        name: Install Ruche
        # The installer contains its version and the key that verifies the client, so its checksum pins both.
        run: |
          curl -fsSL -o "$RUNNER_TEMP/install.sh" "${RUCHE_RELEASE_URL:?}/${RUCHE_CLIENT_VERSION:?}/install.sh"
          echo "${RUCHE_INSTALLER_SHA256:?}  $RUNNER_TEMP/install.sh" | sha256sum --check --strict
          RUCHE_BIN_DIR="$RUNNER_TEMP/bin" sh "$RUNNER_TEMP/install.sh"
          echo "$RUNNER_TEMP/bin" >> "$GITHUB_PATH"

      # Runs can start out of order, and people repeat old ones. So the present state decides, and not the event.
      - name: Look up the pull request
        id: pull
        env:
          TOKEN: ${{ github.token }}
        run: |
          state=$(curl -fsS --oauth2-bearer "$TOKEN" "$GITHUB_API_URL/repos/$GITHUB_REPOSITORY/pulls/$NUMBER" | jq -er .state)
          echo "state=$state" >> "$GITHUB_OUTPUT"

      - name: Remove the preview
        if: steps.pull.outputs.state == 'closed'
        run: ruche stack rm "$STAGING_STACK" --preview "pr-$NUMBER" --yes

      - uses: actions/checkout@v5
        if: steps.pull.outputs.state == 'open'
        with: { persist-credentials: false, submodules: recursive, lfs: true }
      - uses: docker/setup-buildx-action@v3
        id: buildx
        if: steps.pull.outputs.state == 'open'
      - uses: actions/cache@v4
        if: steps.pull.outputs.state == 'open'
        with: &cache
          path: ${{ env.BUILD_CACHE }}
          key: build-${{ github.sha }}
          restore-keys: build-

      - name: Deploy the preview
        if: steps.pull.outputs.state == 'open'
        # Without this variable, Docker uses its default builder, which may be unable to export a cache.
        env: &builder
          BUILDX_BUILDER: ${{ steps.buildx.outputs.name }}
        run: |
          ruche deploy -p "$STAGING_STACK" -f compose.yaml -f staging.yaml -f cache.yaml \
            --preview "pr-$NUMBER" --pass-env BUILD_CACHE --yes --json > "$RUNNER_TEMP/plan.json"

      - name: Link to the preview
        if: steps.pull.outputs.state == 'open'
        env:
          TOKEN: ${{ github.token }}
          COMMIT: ${{ github.event.pull_request.head.sha }}
        run: |
          jq '{state: "success", context: "Preview", target_url: .Deployment.URLs[0]}' "$RUNNER_TEMP/plan.json" |
            curl -fsS --oauth2-bearer "$TOKEN" --json @- -o /dev/null "$GITHUB_API_URL/repos/$GITHUB_REPOSITORY/statuses/$COMMIT"

  staging:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions: { contents: read, id-token: write }
    concurrency: staging
    env:
      RUCHE_AUDIENCE: ${{ vars.RUCHE_STAGING_AUDIENCE }}
    steps:
      - *install
      # With the whole history, Ruche refuses a commit that is older than the running one.
      - &checkout
        uses: actions/checkout@v5
        with: { persist-credentials: false, submodules: recursive, lfs: true, fetch-depth: 0 }
      - uses: docker/setup-buildx-action@v3
        id: buildx
      - uses: actions/cache@v4
        with: *cache
      # BuildKit never deletes the old layers in a cache directory.
      - name: Discard a build cache of more than 2 GB
        run: |
          mkdir -p "$BUILD_CACHE"
          if [ "$(du -sm "$BUILD_CACHE" | cut -f1)" -gt 2000 ]; then rm -rf "$BUILD_CACHE"; fi
      - name: Deploy to staging
        env: *builder
        run: ruche deploy -p "$STAGING_STACK" -f compose.yaml -f staging.yaml -f cache.yaml

  production:
    needs: staging
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions: { actions: read, contents: read, id-token: write }
    concurrency: production
    environment: production
    env:
      RUCHE_AUDIENCE: ${{ vars.RUCHE_PRODUCTION_AUDIENCE }}
    steps:
      # GitHub starts the job immediately if the environment does not exist or has no required reviewers.
      - name: Check the approval
        env:
          TOKEN: ${{ github.token }}
        run: |
          approvals=$(curl -fsS --oauth2-bearer "$TOKEN" "$GITHUB_API_URL/repos/$GITHUB_REPOSITORY/actions/runs/$GITHUB_RUN_ID/approvals")
          if ! jq -e 'any(.state == "approved")' <<< "$approvals" > /dev/null; then
            echo "::error::Nobody has approved this run. Add required reviewers to the environment production."
            exit 1
          fi
      - *install
      - *checkout
      - uses: docker/setup-buildx-action@v3
        id: buildx
      - uses: actions/cache/restore@v4
        with: *cache
      - name: Deploy to production
        env: *builder
        run: ruche deploy -p "$PRODUCTION_STACK" -f compose.yaml -f cache.yaml
