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
  # A volume that is still mounted has data from elsewhere, which can be on the same file system.
  if grep -qF " $(readlink -m /var/lib/ruche)/" /proc/self/mounts; then
    echo "ruche: /var/lib/ruche was kept, because it contains mounts; reboot, and then delete it" >&2
  else
    rm -rf --one-file-system /var/lib/ruche || echo "ruche: mount points were left in place" >&2
  fi
  rm -rf --one-file-system /etc/ruche || echo "ruche: /etc/ruche was left in place" >&2
  if getent group ruche >/dev/null; then groupdel ruche; fi
fi
