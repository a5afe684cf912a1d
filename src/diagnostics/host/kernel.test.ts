import { describe, expect, test } from 'vitest';
import {
  appArmorFinding,
  overlayFinding,
  splitCgroupsFinding,
  unifiedCgroupsFinding,
  wireguardFinding,
} from './kernel.ts';

describe('overlayfs', () => {
  const without = 'nodev\tsysfs\nnodev\ttmpfs\n\text4\n';

  test('is there when the kernel lists it', () => {
    expect(overlayFinding(`${without}nodev\toverlay\n`, '').state).toBe('ok');
  });

  test.each(['', '.xz', '.zst', '.gz'])('is there as a module that is not loaded yet (.ko%s)', (ending) => {
    const modules = `kernel/fs/fuse/fuse.ko${ending}:\nkernel/fs/overlayfs/overlay.ko${ending}: kernel/x.ko\n`;
    expect(overlayFinding(without, modules)).toMatchObject({ state: 'ok', detail: /module/ });
  });

  test('is missing without either', () => {
    const other = 'kernel/fs/myoverlay.ko:\nkernel/fs/fuse/fuse.ko: kernel/fs/overlayfs/overlay.ko\n';
    expect(overlayFinding(without, other)).toMatchObject({ state: 'missing', mend: /kernel/ });
  });
});

test('WireGuard is a tool, and a kernel or a process that does the work', () => {
  const modules = 'kernel/net/tls/tls.ko\nkernel/drivers/net/wireguard/wireguard.ko.xz\n';
  expect(wireguardFinding(true, modules, undefined)).toMatchObject({ state: 'ok', detail: 'in the kernel' });
  expect(wireguardFinding(true, '/sys/module/wireguard', undefined).state).toBe('ok');
  expect(wireguardFinding(true, '', '/usr/bin/wireguard-go').state).toBe('ok');
  expect(wireguardFinding(false, modules, undefined).mend).toMatch(/^apt-get install wireguard-tools &&/);
  expect(wireguardFinding(true, '', undefined).mend).toContain('wireguard-go');
});

describe('AppArmor', () => {
  test('asks for its parser only where the kernel has it on', () => {
    expect(appArmorFinding(false, undefined).state).toBe('ok');
    expect(appArmorFinding(true, '/sbin/apparmor_parser').state).toBe('ok');
    expect(appArmorFinding(true, undefined)).toMatchObject({ state: 'missing', mend: 'apt-get install apparmor' });
  });
});

describe('control groups', () => {
  test('version 2 is enough with memory, cpu and pids', () => {
    expect(unifiedCgroupsFinding('cpuset cpu io memory hugetlb pids rdma misc\n').state).toBe('ok');
    expect(unifiedCgroupsFinding('cpuset cpu io pids\n')).toMatchObject({
      state: 'missing',
      detail: 'version 2 without memory',
    });
  });

  test('version 1 counts hierarchies that are mounted together', () => {
    expect(splitCgroupsFinding(['cpu,cpuacct', 'memory', 'pids', 'systemd']).state).toBe('ok');
    expect(splitCgroupsFinding(['cpu,cpuacct', 'systemd']).detail).toBe('version 1 without memory, pids');
  });
});
