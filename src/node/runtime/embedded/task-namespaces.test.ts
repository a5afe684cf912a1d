import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { TaskId } from '../../../model/index.ts';
import { taskNamespaces } from './task-namespaces.ts';

const unexpectedCall = () => Promise.reject(new Error('unexpected call'));
const options = {
  run: unexpectedCall,
  engine: { listContainers: unexpectedCall, inspectContainer: unexpectedCall },
  configNetworks: { settingsOf: () => ({}) },
  bridges: { addBridgeRecords: () => new Map(), confirm: unexpectedCall, flush: unexpectedCall },
  runDirectory: '/run/none',
  clock: new ManualClock(),
  log: { warn: () => undefined },
};
const id = 'abcdefghijklmnopqrstuvwxy';

test("lists only the namespaces of this daemon's tasks", async () => {
  const namespaces = [`ruche-${id}`, `ruche-0123456789ab-${id}`, 'ruche-docker-e2e-x1', 'ruche-lab', id, 'other'];
  const listed = (owner: string) => taskNamespaces({ ...options, owner, list: async () => namespaces }).tasks.list();
  expect(await listed('ruche')).toEqual([id]);
  expect(await listed('ruche-0123456789ab')).toEqual([id as TaskId]);
  expect(await listed('ruche-000000000000')).toEqual([]);
});
