# Builds and signs the files of the download site. A maintainer publishes them. See docs/checklists/release.md.
name: Packages

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - name: Check that the tag matches the version
        run: test "$GITHUB_REF_NAME" = "v$(jq -r .version package.json)"
      # The packages get their runc from conda-forge on amd64, and from Debian on arm64.
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update && sudo apt-get install -y mmdebstrap debian-archive-keyring
      - run: npm run package
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: dist/packages
          if-no-files-found: error

  # Only this job has the keys.
  release:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: release
    env:
      RELEASE_URL: ${{ vars.RELEASE_URL }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v6
        with:
          name: packages
          path: dist/packages
      - name: Sign the release
        env:
          OPENPGP_KEY: ${{ secrets.RELEASE_OPENPGP_KEY }}
          SSH_KEY: ${{ secrets.RELEASE_SSH_KEY }}
        run: |
          keys=$(mktemp -d)
          trap 'rm -rf "$keys"' EXIT
          export GNUPGHOME=$keys
          printenv OPENPGP_KEY | gpg --batch --import
          (umask 077; printenv SSH_KEY >"$keys/ssh")
          unset OPENPGP_KEY SSH_KEY
          fingerprint=$(gpg --list-secret-keys --with-colons | awk -F : '$1 == "fpr" { print $10; exit }')
          npm run release -- --url "$RELEASE_URL" --key "$fingerprint" --ssh-key "$keys/ssh"
      - name: Install the client from these files
        run: |
          python3 -m http.server --bind 127.0.0.1 --directory dist/release 8000 &
          export RUCHE_RELEASE_URL=http://127.0.0.1:8000 RUCHE_BIN_DIR=$RUNNER_TEMP/bin
          curl -fsS --retry 5 --retry-connrefused "$RUCHE_RELEASE_URL/${GITHUB_REF_NAME#v}/install.sh" | sh
          test "v$("$RUCHE_BIN_DIR/ruche" --version)" = "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: dist/release
          if-no-files-found: error
