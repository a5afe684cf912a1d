import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { TaskId } from '../../../model/index.ts';
import { taskNamespaces } from './task-namespaces.ts';

const notAsked = () => Promise.reject(new Error('not asked for'));
const options = {
  run: notAsked,
  engine: { listContainers: notAsked, inspectContainer: notAsked },
  configNetworks: { settingsOf: () => ({}) },
  bridges: { complete: () => new Map(), confirm: notAsked, durable: notAsked },
  runDirectory: '/run/none',
  clock: new ManualClock(),
  log: { warn: () => undefined },
};
const id = 'abcdefghijklmnopqrstuvwxy';

test('only namespaces of this owner’s tasks are listed', async () => {
  const there = [`ruche-${id}`, `ruche-0123456789ab-${id}`, 'ruche-docker-e2e-x1', 'ruche-lab', id, 'other'];
  const listed = (owner: string) => taskNamespaces({ ...options, owner, list: async () => there }).tasks.list();
  expect(await listed('ruche')).toEqual([id]);
  expect(await listed('ruche-0123456789ab')).toEqual([id as TaskId]);
  expect(await listed('ruche-000000000000')).toEqual([]);
});
