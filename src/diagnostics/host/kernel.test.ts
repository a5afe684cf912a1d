import { describe, expect, test } from 'vitest';
import {
  appArmorFinding,
  btrfsFinding,
  cgroupV1Finding,
  cgroupV2Finding,
  overlayFinding,
  selinuxFinding,
  wireguardFinding,
} from './kernel.ts';

describe('overlayfs', () => {
  const without = 'nodev\tsysfs\nnodev\ttmpfs\n\text4\n';

  test('is available if the kernel lists it', () => {
    expect(overlayFinding(`${without}nodev\toverlay\n`, '').state).toBe('ok');
  });

  test.each(['', '.xz', '.zst', '.gz'])('is available as a module that is not loaded yet (.ko%s)', (extension) => {
    const modules = `kernel/fs/fuse/fuse.ko${extension}:\nkernel/fs/overlayfs/overlay.ko${extension}: kernel/x.ko\n`;
    expect(overlayFinding(without, modules)).toMatchObject({ state: 'ok', detail: expect.stringMatching(/module/) });
  });

  test('is missing if it is neither built in nor a module', () => {
    const other = 'kernel/fs/myoverlay.ko:\nkernel/fs/fuse/fuse.ko: kernel/fs/overlayfs/overlay.ko\n';
    expect(overlayFinding(without, other)).toMatchObject({ state: 'missing', fix: expect.stringMatching(/kernel/) });
  });
});

test('WireGuard requires the wg tool and either the kernel module or wireguard-go', () => {
  const modules = 'kernel/net/tls/tls.ko\nkernel/drivers/net/wireguard/wireguard.ko.xz\n';
  expect(wireguardFinding(true, modules, undefined)).toMatchObject({ state: 'ok', detail: 'supported by the kernel' });
  expect(wireguardFinding(true, '/sys/module/wireguard', undefined).state).toBe('ok');
  expect(wireguardFinding(true, '', '/usr/bin/wireguard-go').state).toBe('ok');
  expect(wireguardFinding(false, modules, undefined).fix).toMatch(/^apt-get install wireguard-tools &&/);
  expect(wireguardFinding(true, '', undefined).fix).toContain('wireguard-go');
});

describe('AppArmor', () => {
  test('requires apparmor_parser only if AppArmor is enabled', () => {
    expect(appArmorFinding(false, undefined).state).toBe('ok');
    expect(appArmorFinding(true, '/sbin/apparmor_parser').state).toBe('ok');
    expect(appArmorFinding(true, undefined)).toMatchObject({ state: 'missing', fix: 'apt-get install apparmor' });
  });
});

describe('cgroups', () => {
  test('version 2 requires the memory, cpu and pids controllers', () => {
    expect(cgroupV2Finding('cpuset cpu io memory hugetlb pids rdma misc\n').state).toBe('ok');
    expect(cgroupV2Finding('cpuset cpu io pids\n')).toMatchObject({
      state: 'missing',
      detail: 'version 2, missing controllers: memory',
    });
  });

  test('version 1 recognizes co-mounted hierarchies', () => {
    expect(cgroupV1Finding(['cpu,cpuacct', 'memory', 'pids', 'systemd']).state).toBe('ok');
    expect(cgroupV1Finding(['cpu,cpuacct', 'systemd']).detail).toBe('version 1, missing controllers: memory, pids');
  });
});

test('names what a host is missing for a volume pool', () => {
  const host = { filesystems: '\tbtrfs\n', modules: '', hasTools: true, hasLoopDevices: true };
  expect(btrfsFinding(host).state).toBe('ok');
  expect(btrfsFinding({ ...host, filesystems: '', modules: 'kernel/fs/btrfs/btrfs.ko.xz: a.ko' }).state).toBe('ok');
  expect(btrfsFinding({ ...host, filesystems: '' })).toMatchObject({ state: 'note', fix: 'boot a kernel with btrfs' });
  expect(btrfsFinding({ ...host, hasTools: false }).fix).toContain('btrfs-progs');
  expect(btrfsFinding({ ...host, hasLoopDevices: false }).fix).toContain('modprobe loop');
});

test('notes SELinux only if it is enforcing', () => {
  expect([undefined, '0', '1'].map((enforce) => selinuxFinding(enforce).state)).toEqual(['ok', 'ok', 'note']);
});
