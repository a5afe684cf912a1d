import { expect, test } from 'vitest';
import { toReplicas, web } from '../../../../test/support/control/specs.ts';
import type { ServiceSpec } from '../../../model/index.ts';
import { updateWarnings } from './service-warnings.ts';

const db = (Image: string, overrides: Partial<ServiceSpec>) =>
  web(1, {
    TaskTemplate: { ContainerSpec: { Image, Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] } },
    ...overrides,
  });
const onUpdate = { UpdateConfig: { Order: 'start-first' } } as const;
const onRollback = { RollbackConfig: { Order: 'start-first' } } as const;
const warning = (kind: string) => [expect.stringContaining(`with --${kind}-order start-first, the old and the new`)];

test('warns about a shared volume whenever start-first replaces the tasks', () => {
  expect(updateWarnings(db('db:1', onUpdate), db('db:2', onUpdate), 'update')).toEqual(warning('update'));
  expect(updateWarnings(db('db:2', onRollback), db('db:1', onRollback), 'rollback')).toEqual(warning('rollback'));
});

test('warns once when start-first is configured', () => {
  expect(updateWarnings(db('db:1', {}), db('db:1', onUpdate), 'update')).toEqual(warning('update'));
  expect(updateWarnings(db('db:1', {}), db('db:2', onUpdate), 'update')).toEqual(warning('update'));
});

test('does not repeat the warning if no task is replaced with start-first', () => {
  expect(updateWarnings(db('db:1', onUpdate), toReplicas(2)(db('db:1', onUpdate)), 'update')).toEqual([]);
  expect(updateWarnings(db('db:1', onRollback), db('db:2', onRollback), 'update')).toEqual([]);
});
