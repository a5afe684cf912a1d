import { expect, onTestFinished, test, vi } from 'vitest';
import { serveJson } from '../../../../test/support/json-server.ts';
import type { RecoveryPlan, RecoveryProgress } from '../../../contract/index.ts';
import { type NewMachine, NodeReplacement } from './node.ts';

const ADD_COMMAND = 'ruche node add --role manager --label zone=a';
const db = {
  ID: 'db',
  Name: 'db',
  Unstable: 1,
  Down: 1,
  Unplaced: 0,
  Desired: 3,
  Reason: 'broken',
  IsFetchingImage: false,
};

/** Replaces a manager of a cluster whose progress never changes. */
async function replace(
  plan: Partial<RecoveryPlan>,
  progress: Partial<RecoveryProgress>,
  machine?: NewMachine,
  pollMs = 3_600_000,
) {
  const Spec = { Role: 'manager', Labels: { zone: 'a', 'ruche.ssh': 'old' } };
  const responses: Record<string, object> = {
    '/nodes/old': {
      ID: 'old',
      Version: { Index: 1 },
      Spec,
      Description: { Hostname: 'old' },
      Status: { State: 'down' },
    },
    '/nodes': [],
    '/ruche/v1/nodes/old/recovery': { Items: [], Warnings: [], Services: ['db'], CanBackUp: true, ...plan },
    '/ruche/v1/recovery': { IsWorking: false, Volumes: [], Services: [], ...progress },
    '/ruche/v1/backups/state': {
      ServedRequest: 'r',
      Snapshots: [{ ID: 's', Kind: 'cluster', Volumes: [], SizeBytes: 1 }],
    },
    '/ruche/v1/session': { User: { Grants: [{ Role: 'admin' }] } },
    '/ruche/v1/endpoint': { Names: [] },
    '/ruche/v1/status': { Health: 'healthy' },
  };
  // By default, each request for the progress takes longer than any timeout.
  let polls = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => polls * pollMs);
  const socket = await serveJson(({ url = '' }) => {
    if (url === '/ruche/v1/recovery') polls++;
    return responses[url];
  });
  const report = vi.fn();
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => void vi.restoreAllMocks());
  const replacement = new NodeReplacement(
    socket,
    'old',
    { yes: true, ...(machine && { advertise: 'eth1', packagesKey: 'key.asc' }) },
    report,
  );
  const error = await replacement.run(machine).catch(String);
  return {
    error,
    elapsedMs: polls * pollMs,
    report,
    output: write.mock.calls.map(([text]) => text).join(''),
    advice: replacement.advice.join('\n'),
  };
}

test('succeeds without a wait if only a redundant replica needs a machine, and says how to add one', async () => {
  const { error, output, report } = await replace({}, { Services: [{ ...db, Unplaced: 1 }] });
  expect(error).toBeUndefined();
  expect(report.mock.calls).toEqual([['old', 'removed']]);
  expect(output).toContain('db needs another node for 1 replica');
  expect(output).toContain(`${ADD_COMMAND} USER@HOST`);
});

test.each([
  ['no replica of a service has a node', { Services: [{ ...db, Unplaced: 1, Desired: 1 }] }],
  ['a service does not recover', { Services: [db] }],
  ['a volume is missing', { Volumes: [{ ID: 'v', Name: 'data', IsBlocked: true, Message: 'broken' }] }],
])('fails if %s', async (_case, progress) => {
  expect((await replace({}, progress)).error).toMatch(/incomplete:.*broken/s);
});

test('fails if a service that may need the data does not stop failing', async () => {
  const { error, output } = await replace({ Services: [], Failing: ['db'] }, { Services: [db] });
  expect(error).toContain('db was failing before this command, and still is: broken');
  expect(output).toContain('Saved the cluster state');
});

test('does not wait long for services while data is missing', async () => {
  const Volumes = [{ ID: 'v', Name: 'data', IsBlocked: true, Message: 'it needs a node' }];
  const { error, elapsedMs } = await replace({}, { Volumes, Services: [db] }, undefined, 20_000);
  expect(error).toContain('it needs a node');
  expect(elapsedMs).toBeLessThan(90_000);
});

test('fails if a replica has no node even with the new machine', async () => {
  const machine = { target: 'root@new', check: async () => () => Promise.resolve() };
  const { error } = await replace({}, { Services: [{ ...db, Unplaced: 1 }] }, machine);
  expect(error).toContain('db needs another node for 1 replica');
});

test('does the other steps if the machine cannot join, and keeps its role, labels and options in the advice', async () => {
  const add = vi.fn().mockRejectedValue(new Error('a port is blocked'));
  const { error, output, advice } = await replace({}, {}, { target: 'root@new', check: async () => add });
  expect(add).toHaveBeenCalledWith({ role: 'manager', labels: { zone: 'a' } });
  expect(error).toContain('a port is blocked');
  expect(output).toContain('Saved the cluster state');
  expect(advice).toContain(`${ADD_COMMAND} --packages-key key.asc --advertise eth1 root@new`);
});
