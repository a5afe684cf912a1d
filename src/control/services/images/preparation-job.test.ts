import { expect, test } from 'vitest';
import { settledWorld } from '../../../../test/support/control/settled.ts';
import { toImage } from '../../../../test/support/control/specs.ts';
import { OVERLAP_LABEL, type TaskExamination } from '../../../model/index.ts';
import type { JobOutcome } from '../../runtime/leader-job.ts';
import { type FetchObstacle, preparationJob, templatesToPrepare } from './preparation-job.ts';

const never = new AbortController().signal;

/** Starts an update whose download only this test can end. */
function fetching(obstacle?: FetchObstacle, examination?: TaskExamination | string) {
  const { world, ID } = settledWorld(1);
  world.agents.setBehavior('web:2', { fetchMs: 3_600_000 });
  const overlap = { Labels: { [OVERLAP_LABEL]: 'if-listening' }, UpdateConfig: { Order: 'start-first' } } as const;
  world.updateService(ID, (spec) => ({ ...toImage('web:2')(spec), ...(examination && overlap) }));
  world.settle();
  const job = preparationJob(
    async () => obstacle,
    async () => ({ tasks: [examination ?? expect.unreachable()], traffic: [] }),
  );
  const [key = ''] = job.keys(world.view);
  const input = () => job.input(world.view, key) ?? expect.unreachable('the task needs no work');
  const attempt = async () => {
    const outcome = await job.perform(input(), never).then(
      (result): JobOutcome<typeof result> => ({ kind: 'succeeded', result }),
      (error): JobOutcome<never> => ({ kind: 'failed', error, failures: 1 }),
    );
    const write = job.record(world.view, key, outcome, { now: world.clock.now(), random: world.random });
    if (write !== undefined) world.apply([write]);
    return world.view.get('task', key)?.Internal.Preparation;
  };
  const nodeId = input().request?.nodeId ?? expect.unreachable('no node');
  return { world, nodeId, input, attempt };
}

test('only the chosen node may fetch the image, and only until it has it', async () => {
  const { world, nodeId, attempt } = fetching();
  const allowed = () => [...world.view.list('node')].filter(({ ID }) => templatesToPrepare(world.view, ID).length > 0);
  expect(allowed().map(({ ID }) => ID)).toEqual([nodeId]);
  expect(await attempt()).toMatchObject({ State: 'done', NodeID: nodeId });
  expect(allowed()).toEqual([]);
});

test('a permanent error fails the preparation', async () => {
  const { attempt } = fetching({ message: 'No such image', isTemporary: false });
  expect(await attempt()).toMatchObject({ State: 'failed', Err: 'No such image' });
});

test('a temporary error is shown, and the attempt is repeated with the same input', async () => {
  const { input, attempt } = fetching({ message: 'too many requests', isTemporary: true });
  const before = input();
  expect(await attempt()).toMatchObject({ State: 'fetching', Err: 'too many requests' });
  expect(input()).toEqual(before);
});

test('the scheduler chooses again if the node goes down', async () => {
  const { world, nodeId, attempt } = fetching({ message: 'unused', isTemporary: false });
  world.loseNode(nodeId);
  expect(await attempt()).toMatchObject({ State: 'requested' });
});

const examined = { hasHealthCheck: false, isListening: false, openPorts: [], singleAddressPorts: [], responses: [] };

test.each([
  [{ ...examined, isSilent: true }, true],
  [examined, false],
  ['the node cannot list the sockets', false],
])('a task that is examined as %j counts as silent: %s', async (examination, isSilent) => {
  expect('IsSilent' in ((await fetching(undefined, examination).attempt()) ?? {})).toBe(isSilent);
});
