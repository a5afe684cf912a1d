import { expect, test } from 'vitest';
import { serveJson } from '../../../../test/support/json-server.ts';
import { hour, trashedCopy } from '../../../../test/support/trashed-copy.ts';
import { describeRestorePlan, type RestorePlanInfo } from '../../../contract/index.ts';
import { chooseTrashedVolume } from './trash.ts';

const record = (ID: string, at: number) => ({
  ID,
  Stack: 'shop',
  Generation: 2,
  Branches: [{ Generation: 2, At: hour(at) }],
});
const Snapshots = [trashedCopy('rows', 1, 'replaced', 'node1', 4), trashedCopy('logs', 1, 'replaced', 'node1', 4)];

async function choose(records: readonly unknown[], Missing: readonly unknown[] = []) {
  const daemon = await serveJson(({ url = '' }) => (url.endsWith('volume-records') ? records : { Snapshots, Missing }));
  return await chooseTrashedVolume(daemon, 'rows', undefined);
}

test('a name does not undo only a part of an operation', async () => {
  await expect(choose([record('rows', 4), record('logs', 4)])).rejects.toThrow(
    'ruche volume restore --snapshot srows1re --snapshot slogs1re',
  );
  expect(await choose([record('rows', 4), record('logs', 3)])).toEqual(Snapshots[0]);
});

test('a removed volume needs its ID while a node may have a later generation', async () => {
  expect(await choose([])).toEqual(Snapshots[0]);
  await expect(choose([], [{ Hostname: 'node2', Reason: 'it is down' }])).rejects.toThrow('--snapshot srows1re');
});

test.each(['removed', 'replaced', 'superseded'] as const)('a plan does not date %s data by its removal', (reason) => {
  const plan = {
    Hostname: 'node1',
    Volumes: [{ Name: 'rows', Exists: true }],
    Restarted: [],
    Moved: [],
    Services: ['db'],
  };
  const steps = describeRestorePlan(plan as unknown as RestorePlanInfo, [trashedCopy('rows', 1, reason, 'node2', 5)]);
  expect(steps).toEqual([
    expect.stringContaining('on node2, in the trash since 2030-01-01T05:00:00Z'),
    'This discards the writes since that data was last in use.',
  ]);
});

test('a plan that restores the data of another volume states that all current data is discarded', () => {
  const Volumes = [{ Name: 'staging_rows', Exists: true }];
  const plan = { Hostname: 'node1', Volumes, Restarted: [], Moved: [], Services: ['db'] } as unknown as RestorePlanInfo;
  const [, ...consequences] = describeRestorePlan(plan, [trashedCopy('rows', 1, 'removed', 'node2', 5)]);
  expect(consequences).toEqual(['This discards all current data of volume staging_rows.']);
});
