#!/bin/sh
# Creates the images prometheus:local and alertmanager:local from Debian's packages.
set -e
root=$(mktemp -d)
trap 'rm -r "$root"' EXIT
cp --parents -rL /usr/share/prometheus "$root"
ruche image pack "$root" --tag prometheus:local --program prometheus --change 'ENTRYPOINT ["prometheus"]'
ruche image pack "$root" --tag alertmanager:local --program prometheus-alertmanager \
  --change 'ENTRYPOINT ["prometheus-alertmanager"]'
