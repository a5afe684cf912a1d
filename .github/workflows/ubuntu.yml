# Installs the Debian package on the runner itself, and deploys the shop. All other tests run on Debian.
name: Ubuntu

on:
  push:
    branches: [main]
  pull_request:
    paths: ['packaging/**', 'tools/package/**', 'src/os/**', 'src/diagnostics/**', '.github/workflows/ubuntu.yml']
  workflow_dispatch:

permissions:
  contents: read

jobs:
  shop:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, arch: amd64 }
          - { runner: ubuntu-24.04-arm, arch: arm64 }
          - { runner: ubuntu-26.04, arch: amd64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # The package gets its runc from conda-forge on amd64, and from Debian on arm64.
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update && sudo apt-get install -y mmdebstrap debian-archive-keyring
      - run: npm run package -- --fast --format deb --arch ${{ matrix.arch }}
      - name: Install the package
        run: |
          sudo apt-get install -y ./dist/packages/ruche_*.deb
          sudo ruche doctor | tee "$RUNNER_TEMP/doctor.txt"
          grep -q 'from the Ruche package' "$RUNNER_TEMP/doctor.txt"
        shell: bash
      - name: Deploy the shop
        working-directory: examples/shop
        run: |
          sudo ruche init --advertise-addr "$(ip -json route get 192.0.2.1 | jq -r '.[0].prefsrc')"
          # The new cluster encrypts, so its tasks start only if wg can set a key.
          sudo ruche ingress enable
          head -c 24 /dev/urandom | base64 >"$RUNNER_TEMP/backup-password"
          sudo ruche backup repository set /var/backups/ruche --password-file "$RUNNER_TEMP/backup-password"
          head -c 24 /dev/urandom | base64 >db_password.txt
          sudo ruche deploy --yes --builder cluster
      - name: Place an order over HTTPS, and back it up
        run: |
          sudo ruche ingress ca | tee "$RUNNER_TEMP/ca.pem"
          shop() {
            curl -fsS --retry 10 --retry-all-errors --cacert "$RUNNER_TEMP/ca.pem" --resolve shop.example.com:443:127.0.0.1 \
              -X "$1" "https://shop.example.com$2"
          }
          shop POST '/orders?item=honey'
          shop GET /orders | grep honey
          sudo ruche backup now
          sudo ruche status
        shell: bash
      - name: Show what went wrong
        if: failure()
        run: |
          sudo journalctl -u ruche --no-pager -n 300
          sudo ruche network doctor
