import { expect, test } from 'vitest';
import { SERVICE_ID_LABEL } from '../../../model/index.ts';
import type { ContainerRecord } from '../containers/record.ts';
import { describeUserNamespaces, toHostFeatures } from './api-info.ts';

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

test('a repaired node reports the services whose running tasks were denied a user namespace', () => {
  const task = (service: string, fields: Partial<ContainerRecord>, isRunning = true) => {
    const create = { Image: 'web', Labels: { [SERVICE_ID_LABEL]: service } };
    const state = { kind: isRunning ? 'running' : 'exited' };
    return { isRunning, record: { create, state, createdAt: '2026-01-01T00:00:00Z', ...fields } as ContainerRecord };
  };
  const containers = [
    task('denied', { hasUserNamespace: false }),
    task('replaced', { hasUserNamespace: false }, false),
    task('replaced', { hasUserNamespace: true }),
    task('nfs', { hasUserNamespace: false, unmappedTarget: '/data' }),
    task('host', {}),
  ];
  expect(describeUserNamespaces(containers, 'too old')).toEqual({ UserNamespaceObstacle: 'too old' });
  expect(describeUserNamespaces(containers, undefined)).toEqual({
    UnmappedServices: ['nfs'],
    ServicesAwaitingUserNamespace: ['denied'],
  });
});
