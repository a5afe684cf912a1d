import { expect, test, vi } from 'vitest';
import { StackWorld, service } from '../../../test/support/control/stack-world.ts';
import { cluster } from '../../../test/support/store/fixtures.ts';
import type { ImagePin, TaskErrorReason, TaskStatus } from '../../model/index.ts';
import { taskProblems } from './problems.ts';

test.each<[string, Partial<TaskStatus>]>([
  ['network', { State: 'new', Reason: 'allocation-pending' }],
  ['health', { State: 'starting', Reason: 'health-check-failed' }],
  ['health', { ErrReason: 'exit-unhealthy' }],
  ['waiting', { State: 'preparing', ErrReason: 'image-pending' }],
  ['image', { ErrReason: 'image-unavailable' }],
  ['crash', { ErrReason: 'exit' }],
  ['start', { ErrReason: 'other', Err: 'No such image' }],
  ['start', { ErrReason: 'from-a-newer-node' as TaskErrorReason }],
])('reports the problem %s for %j, whatever the wording', (Reason, status) => {
  const store = cluster({ nodes: [{}], services: [{}], tasks: [{ node: 'node1' }] });
  const [task = expect.unreachable('no task')] = store.list('task');
  const Status: TaskStatus = { ...task.Status, State: 'failed', Message: 'reworded', Err: 'reworded', ...status };
  expect(taskProblems(store, { ...task, Status }, 0)).toMatchObject([{ Reason }]);
});

test('a job that works without passing the health check of its image has no problem', () => {
  const store = cluster({ nodes: [{}], services: [{}], tasks: [{ node: 'node1' }] });
  const [task = expect.unreachable('no task')] = store.list('task');
  const Status: TaskStatus = { ...task.Status, State: 'starting', Reason: 'health-check-failed' };
  const run = { ...task, JobIteration: { Index: 1 }, Status };
  expect(taskProblems(store, run, 0)).toEqual([]);
  const stopped: TaskStatus = { ...Status, State: 'failed', Err: 'unhealthy', ErrReason: 'exit-unhealthy' };
  expect(taskProblems(store, { ...run, Status: stopped }, 0)).toMatchObject([{ Reason: 'health' }]);
});

test('explains that a task waits for the node that has its data', () => {
  const world = new StackWorld();
  const container = { Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' } as const] };
  world.deploy([service('db', 'db:1', { Labels: { 'ruche.volume.affinity': 'require' }, container })]);
  const task = world.assignedTask(world.named('db').ID);
  world.setState(task.NodeID, 'down');
  expect(taskProblems(world.view, task, world.clock.now())).toMatchObject([
    { Reason: 'node', Hint: expect.stringContaining('which has its data') },
  ]);
});

test.each<[ImagePin | undefined, string]>([
  [undefined, 'Check the image name. A private image needs "ruche registry login docker.io"'],
  [{ Source: 'registry', Digest: 'sha256:a' }, 'may have deleted the pinned digest'],
  [{ Source: 'cluster', Images: [] }, 'built or loaded in the cluster'],
])('the advice for a missing image depends on its pin: %j', (Pin, advice) => {
  const store = cluster({ nodes: [{}], services: [{}], tasks: [{ node: 'node1' }] });
  const [task = expect.unreachable('no task')] = store.list('task');
  const template = store.template(task.ServiceID, task.Internal.SpecVersion) ?? expect.unreachable('no template');
  vi.spyOn(store, 'template').mockReturnValue({ ...template, ...(Pin && { Image: { State: 'pinned', Pin } }) });
  const Status: TaskStatus = { ...task.Status, State: 'rejected', Err: 'no', ErrReason: 'image-unavailable' };
  expect(taskProblems(store, { ...task, Status }, 0)).toMatchObject([{ Hint: expect.stringContaining(advice) }]);
});
