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

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - run: npm test
      - run: npm run ruche -- version
