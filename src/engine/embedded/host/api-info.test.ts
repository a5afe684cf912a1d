import { expect, test } from 'vitest';
import { toHostFeatures } from './api-info.ts';

test('reports AppArmor and cgroup namespaces only when containers use them', () => {
  expect(toHostFeatures({ cgroupVersion: 1, canLimitSwap: false })).toEqual({
    cgroupVersion: 1,
    canLimitSwap: false,
    securityOptions: ['name=seccomp,profile=builtin'],
  });
  const modern = { cgroupVersion: 2, canLimitSwap: true, appArmorProfile: 'ruche-default' } as const;
  expect(toHostFeatures(modern).securityOptions).toEqual([
    'name=apparmor',
    'name=seccomp,profile=builtin',
    'name=cgroupns',
  ]);
});
