#!/bin/sh
# Creates the image rsyslog:local from Debian's rsyslog and BusyBox.
set -e
root=$(mktemp -d)
trap 'rm -r "$root"' EXIT
cp --parents /usr/lib/*/rsyslog/imptcp.so /usr/lib/*/rsyslog/lmnet.so "$root"
ruche image pack "$root" --tag rsyslog:local --program busybox --program /usr/sbin/rsyslogd
