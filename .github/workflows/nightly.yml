name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: ${{ github.workspace }}/dist/micromamba
      - run: .devcontainer/run install dist/micromamba /usr/local/bin
      - run: .devcontainer/run npm run test:full
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: test-logs
          path: dist/test-logs
          if-no-files-found: ignore
