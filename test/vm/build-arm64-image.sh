#!/bin/sh
# Builds a minimal Debian server for an emulated arm64 machine: disk.img, vmlinuz, initrd.img and busybox.
#
# Usage: build-arm64-image.sh SUITE DIRECTORY PACKAGES
#
# The packages are only unpacked, because their scripts would have to be emulated too. This script does the little of their work that the
# guest needs. The kernel command line supplies the guest's address and SSH key.
set -eu

directory=$2
root=$directory/root
rm -rf --one-file-system "$root" "$directory/initrd"
mkdir -p "$root"
for folder in bin sbin lib; do
  mkdir -p "$root/usr/$folder"
  ln -s "usr/$folder" "$root/$folder"
done

unshare --mount mmdebstrap --quiet --variant=extract --architectures=arm64 --skip=check/empty,essential/unlink,cleanup \
  --include='?essential' --include=apt,mawk,kmod,systemd,openssh-server,busybox-static,linux-image-cloud-arm64 --include="$3" \
  --extract-hook='for file in "$1"/var/cache/apt/archives/*.deb; do
      dpkg-deb --field "$file"; printf "Status: install ok installed\n\n"
    done >"$1/status"' \
  "$1" "$root"

cd "$root"
mkdir -p var/lib/dpkg/info var/lib/dpkg/updates etc/systemd/system/multi-user.target.wants
sed '/^Conffiles:/d' status >var/lib/dpkg/status
echo 1 >var/lib/dpkg/info/format
rm -rf status var/cache/apt/archives/*.deb var/lib/apt/lists/*_* etc/apt/apt.conf.d/* etc/apt/sources.list usr/share/doc usr/share/locale
ln -s mawk usr/bin/awk
cp usr/share/base-passwd/passwd.master etc/passwd
cp usr/share/base-passwd/group.master etc/group
printf 'sshd:*:100:65534::/run/sshd:/bin/false\nhaproxy:*:101:101::/:/bin/false\n' >>etc/passwd
echo 'haproxy:*:101:' >>etc/group
echo arm >etc/hostname
: >etc/resolv.conf
tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
ssh-keygen -q -t ed25519 -N '' -f etc/ssh/ssh_host_ed25519_key
echo 'HostKey /etc/ssh/ssh_host_ed25519_key' >etc/ssh/sshd_config
ln -s /lib/systemd/system/ssh.service etc/systemd/system/multi-user.target.wants
# Each of these units would take seconds, and the guest needs none.
rm -f lib/systemd/system/multi-user.target.wants/* lib/systemd/system/timers.target.wants/* lib/systemd/system-generators/*
find lib/systemd/system/sysinit.target.wants -type l ! -name systemd-journald.service -delete

kernel=$(ls lib/modules)
depmod -b "$root" "$kernel"

# The initial file system loads the drivers, and sets up the network in place of udev and systemd-networkd.
mkdir -p "$directory/initrd/root" "$directory/initrd/dev"
cp bin/busybox "$directory/initrd"
modules=
for driver in virtio_mmio virtio_blk virtio_net virtio-rng crc32c_generic ext4; do
  # A line of modules.dep lists a module and then its dependencies, which must be loaded from the last to the first.
  for module in $(grep "/$driver.ko:" "lib/modules/$kernel/modules.dep" | tr -d : | tr ' ' '\n' | tac); do
    [ -e "$directory/initrd/${module##*/}" ] || modules="$modules ${module##*/}"
    cp "lib/modules/$kernel/$module" "$directory/initrd"
  done
done
cat >"$directory/initrd/init" <<END
#!/busybox sh
for module in $modules; do /busybox insmod "/\$module"; done
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 /dev/vda /root
/busybox ip address add "\$address/24" dev eth0
/busybox ip link set eth0 up
/busybox ip route add default via "\$gateway"
/busybox mkdir -p /root/root/.ssh
echo "\$key" >/root/root/.ssh/authorized_keys
exec /busybox switch_root /root /lib/systemd/systemd --unit=multi-user.target
END
chmod +x "$directory/initrd/init"
(cd "$directory/initrd" && find . | busybox cpio -o -H newc) >"$directory/initrd.img"

mv "boot/vmlinuz-$kernel" "$directory/vmlinuz"
cp bin/busybox "$directory"
mke2fs -q -t ext4 -d "$root" "$directory/disk.partial" 8G
cd "$directory"
rm -rf --one-file-system root initrd
mv disk.partial disk.img
