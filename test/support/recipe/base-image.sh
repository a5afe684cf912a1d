#!/bin/sh
# Usage: base-image.sh ARCHIVE PACKAGE,...
# Packs a substitute for debian:trixie-slim that already has the packages, so that the recipe's Dockerfile builds without a network.
set -e
[ ! -e "$1" ] || exit 0
root=$1.root
rm -rf --one-file-system "$root"
unshare --mount mmdebstrap --quiet --variant=extract --include="base-files,libc-bin,busybox,$2" trixie "$root"
cd "$root"
for applet in $(chroot . /usr/bin/busybox --list); do [ -e "usr/bin/$applet" ] || ln -sf busybox "usr/bin/$applet"; done
mkdir -p usr/lib/locale
gunzip usr/share/i18n/charmaps/UTF-8.gz
chroot . localedef -i en_US -f UTF-8 en_US.UTF-8
printf 'root:x:0:0::/:/bin/sh\npostgres:x:999:999::/var/lib/postgresql:/bin/sh\n' > etc/passwd
printf 'root:x:0:\npostgres:x:999:\n' > etc/group
mkdir -p usr/local/sbin
for done_already in apt-get groupadd useradd localedef; do
  echo '#!/bin/sh' > "usr/local/sbin/$done_already"
  chmod +x "usr/local/sbin/$done_already"
done
# An installation would compile these modules.
chroot . python3 -E -c 'import patroni.__main__, patroni.api, patroni.ctl, patroni.dcs.etcd3, patroni.ha, patroni.validator, psycopg2.sql'
rm -rf usr/share/doc usr/share/man usr/share/locale usr/share/i18n usr/share/perl* var/cache/* var/lib/apt etc/apt dev/* \
  usr/lib/*/libLLVM* usr/lib/*/libz3* usr/lib/*/*perl* usr/lib/*/gconv usr/lib/postgresql/*/lib/bitcode usr/lib/postgresql/*/lib/llvmjit*
tar -cf "$1.partial" .
mv "$1.partial" "$1"
rm -rf --one-file-system "$root"
