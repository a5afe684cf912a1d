# A maintainer signs and publishes these packages. See docs/checklists/release.md.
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
      # The packages get their runc from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
      - run: npm run package
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: dist/packages
          if-no-files-found: error
