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
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3]
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: ${{ github.workspace }}/dist/micromamba
      - run: .devcontainer/run install dist/micromamba /usr/local/bin
      # Another user owns the checkout, so Git would refuse to read it in the container.
      - run: .devcontainer/run git config --global --add safe.directory /ruche
      - run: .devcontainer/run npm run test:full -- --shard ${{ matrix.shard }}/3
      # The full tier leaves out the check that the simulator finds planted bugs.
      - run: .devcontainer/run npm run test:full -- sim-self-test
        if: matrix.shard == 1
      # Debian 12 has no crun that Ruche supports.
      - run: .devcontainer/run npm run test:full -- --debian-13 --packaged-runc embedded security
        if: matrix.shard == 2
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: test-logs-${{ matrix.shard }}
          path: dist/test-logs
          if-no-files-found: ignore

  explore:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        cluster: [--simulated, --store busybox, --store postgres]
    steps:
      - uses: actions/checkout@v5
      # Each night has seeds of its own.
      - run: .devcontainer/run npm run explore -- ${{ matrix.cluster }} --seed ${{ github.run_number }}00000 --duration 1h
