#!/bin/sh
# Stops all containers and removes what install.sh installed. With --purge, it also deletes the configuration, the
# cluster state, the images and the volumes.
set -eu
case "$(id -u) $*" in
  '0 ' | '0 --purge') ;;
  *)
    echo "usage: sudo $0 [--purge]" >&2
    exit 1
    ;;
esac

if [ -d /run/systemd/system ]; then
  systemctl disable --quiet ruche.service
  systemctl stop ruche.service
fi
/usr/local/lib/ruche/host-setup remove
while read -r file; do rm -f "/usr/local/$file"; done </usr/local/lib/ruche/installed-files
rm -rf /usr/local/lib/ruche /usr/local/share/doc/ruche /var/cache/ruche
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
if [ $# -eq 1 ]; then
  rm -rf --one-file-system /etc/ruche /var/lib/ruche
  if getent group ruche >/dev/null; then groupdel ruche; fi
fi
