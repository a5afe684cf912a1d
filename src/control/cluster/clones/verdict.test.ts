import { expect, test } from 'vitest';
import { ComposeWorld } from '../../../../test/support/control/compose-world.ts';
import { Labels, service } from '../../../../test/support/control/stack-world.ts';
import type { Clone, FailureLog, StoredStack } from '../../../model/index.ts';
import { concludeStage } from './verdict.ts';

const NOW = 10_000;
const job = { Spec: { Name: 'copy_migrate' }, Origin: 'shop_migrate', IsJob: true };
const Stages = ['data', 'release', 'control'].map((Kind) => ({ Kind, Services: [job], Snapshots: [] }));
const rehearsal = {
  ID: 'copy',
  Spec: { Name: 'copy', Stack: 'shop', Purpose: 'rehearsal' },
  Status: { State: 'deploying', Stage: 1, Results: [] },
  Internal: { Revision: 1, Plan: { Stages } },
} as unknown as Clone;

/** Lets the job fail in the current stage, and returns the clone afterward. */
function failJob(clone: Clone, FailureLog: FailureLog): Clone | undefined {
  const Failure = { Service: 'copy_migrate', Message: 'it exited with code 1' };
  const Deployment = { Phase: 'rollout', Services: [], FailureLog };
  const stack = { History: [{ Number: 1, State: 'failed', Failure }], Deployment } as unknown as StoredStack;
  const [change] = concludeStage(new ComposeWorld().view, clone, stack, NOW)?.changes ?? [];
  return change?.kind === 'put' && change.table === 'clone' ? change.object : undefined;
}

const read: FailureLog = { State: 'read', Lines: [] };
const unreadable: FailureLog[] = [
  { State: 'unavailable', Reason: 'the node does not respond' },
  { State: 'requested', WaitUntil: NOW },
];
const failed = { State: 'failed', Message: 'the job shop_migrate failed: it exited with code 1' };

test('a rehearsal is inconclusive if the logs show that both versions of a job fail alike', () => {
  const control = failJob(rehearsal, read) ?? expect.unreachable();
  expect(control.Status).toMatchObject({ State: 'preparing', Stage: 2 });
  expect(failJob(control, read)?.Status.State).toBe('inconclusive');
});

test('a rehearsal waits for the log of a failed job', () => {
  expect(failJob(rehearsal, { State: 'requested', WaitUntil: NOW + 1 })).toBeUndefined();
});

test.each(unreadable)('a rehearsal fails if the log of either version is $State, so --yes cannot deploy it', (log) => {
  expect(failJob(rehearsal, log)?.Status).toMatchObject(failed);
  const control = failJob(rehearsal, read) ?? expect.unreachable();
  expect(failJob(control, log)?.Status).toMatchObject(failed);
});

test.each([
  [
    'waits for a dependency with data',
    [{ Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions: { Labels } }],
    false,
  ],
  ['does not wait for one without data', [], true],
] as const)('a command in a clone %s', (_name, Mounts, isOpenEarly) => {
  const world = new ComposeWorld();
  world.agents.setBehavior('db:1', { readiness: 'pending' });
  const probed = { 'ruche.probe.readiness': 'tcp://:3306' };
  const services = [
    service('db', 'db:1', { container: { Mounts, Labels: probed } }),
    service('app', 'app:1', { after: { db: 'started' } }),
  ];
  const Services = services.map((each) => ({ ...each, Origin: each.Spec?.Name }));
  const clone = {
    ...rehearsal,
    Spec: { Name: 'shop', Stack: 'shop', Purpose: 'exec', Service: 'shop_app' },
    Status: { State: 'deploying', Stage: 0, Results: [] },
    Internal: { Plan: { Stages: [{ Kind: 'data', Services, Snapshots: [] }] } },
  } as unknown as Clone;
  world.start(services);
  world.run(10);
  expect(world.taskIds('app')).toHaveLength(1);
  expect(concludeStage(world.view, clone, world.stack, world.now) !== undefined).toBe(isOpenEarly);
});
