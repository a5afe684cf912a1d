name: Test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  fast:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - run: .devcontainer/run npm test
      - run: .devcontainer/run npm run lint:promises
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: test-logs
          path: dist/test-logs
          if-no-files-found: ignore

  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          # The gate compares the checkout with earlier commits, and the upgrade tests build earlier releases.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: ${{ github.workspace }}/dist/micromamba
      - run: .devcontainer/run install dist/micromamba /usr/local/bin
      # Another user owns the checkout, so Git would refuse to read it in the container.
      - run: .devcontainer/run git config --global --add safe.directory /ruche
      - name: Run the gate
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
        run: |
          # The first push and a forced push have no earlier commit in this history.
          git cat-file -e "$BASE" || BASE=HEAD
          .devcontainer/run npm run test:gate -- --base "$BASE"
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: gate-logs
          path: dist/test-logs
          if-no-files-found: ignore

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: npm test
      - run: npm run ruche -- version
