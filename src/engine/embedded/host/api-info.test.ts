import { expect, test } from 'vitest';
import { shownHost } from './api-info.ts';

test('a host tells of AppArmor and cgroup namespaces only where its containers have them', () => {
  expect(shownHost({ cgroupVersion: 1, canLimitSwap: false })).toEqual({
    cgroupVersion: 1,
    canLimitSwap: false,
    securityOptions: ['name=seccomp,profile=builtin'],
  });
  const modern = { cgroupVersion: 2, canLimitSwap: true, appArmorProfile: 'ruche-default' } as const;
  expect(shownHost(modern).securityOptions).toEqual(['name=apparmor', 'name=seccomp,profile=builtin', 'name=cgroupns']);
});
