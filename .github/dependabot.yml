version: 2
updates:
  - package-ecosystem: npm
    directories: [/, /site]
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    groups:
      node:
        patterns: ['node-linux-*']
      vitest:
        patterns: [vitest, '@vitest/*']
      minor:
        update-types: [minor, patch]
    # A new major version of Node.js changes what Ruche requires.
    ignore:
      - dependency-name: 'node-linux-*'
        update-types: ['version-update:semver-major']
      - dependency-name: '@types/node'
        update-types: ['version-update:semver-major']
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
