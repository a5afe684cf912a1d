#!/bin/sh
# Installs the bundle from `npm run build`, the Node.js binary and the systemd unit.
# Set DESTDIR to install under a different root directory.
set -eu
cd "$(dirname "$0")/.."
root="${DESTDIR:-}"
install -D -m 755 node_modules/.bin/node "$root/usr/local/lib/ruche/node"
install -D -m 644 dist/ruche.mjs "$root/usr/local/lib/ruche/ruche.mjs"
install -D -m 755 packaging/ruche "$root/usr/local/bin/ruche"
install -D -m 644 packaging/ruche.service "$root/etc/systemd/system/ruche.service"
