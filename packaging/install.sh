#!/bin/sh
# Installs or upgrades Ruche from the unpacked tarball that contains this script. Running tasks are not affected.
set -eu
cd "$(dirname "$0")"

fail() {
  echo "ruche: $*" >&2
  exit 1
}

[ $# -eq 0 ] || fail "this script takes no arguments; to uninstall, run: /usr/local/lib/ruche/uninstall.sh"
[ -d files ] || fail "run this script from an unpacked tarball; to build one, run: npm run package"
[ "$(id -u)" -eq 0 ] || fail "the installation requires root; run: sudo $0"
[ ! -e /usr/lib/ruche/node ] || fail "Ruche is installed as a Debian package; upgrade it with apt-get"

files/lib/ruche/node --version >/dev/null ||
  fail "this tarball does not run here; it must match the architecture ($(uname -m)), it needs glibc 2.28 or newer and libatomic (the package libatomic1 or libatomic), and its directory must allow programs to run"
if ! findings=$(files/lib/ruche/node files/lib/ruche/ruche.mjs doctor); then
  echo "$findings" | sed -n '/^MISSING/,$p' >&2
  fail "this host does not meet the requirements, so nothing was installed; apply the fixes above, and install again"
fi

# All files are copied before any is replaced, so that a full disk leaves the installed version intact.
files=$(cd files && find . -type f | cut -c 3-)
trap 'for file in $files; do rm -f "/usr/local/$file.new"; done' EXIT
for file in $files; do
  mode=644
  case $(stat -c %A "files/$file") in *x*) mode=755 ;; esac
  install -D -m "$mode" "files/$file" "/usr/local/$file.new"
done
for file in $files; do mv -f "/usr/local/$file.new" "/usr/local/$file"; done
# A tarball without runc must not inherit that of an earlier one, which nothing would update.
[ -e files/lib/ruche/runc ] || rm -f /usr/local/lib/ruche/runc /usr/local/lib/ruche/libseccomp.so.2
echo "$files" >/usr/local/lib/ruche/installed-files

/usr/local/lib/ruche/host-setup configure
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  systemctl enable --quiet ruche.service
  systemctl restart ruche.service
fi
/usr/local/lib/ruche/host-setup instructions
