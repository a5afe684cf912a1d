// @slow

import { expect, test } from 'vitest';
import { RouteWorld, routed } from '../../../../test/support/control/route-world.ts';
import type { RequestedService } from '../../../../test/support/control/stack-world.ts';
import { currentOperationOf } from '../../../control/index.ts';
import type { TaskId } from '../../../model/index.ts';
import { BusyTasks } from './busy-tasks.ts';

const ROUTES = ['a.test/'];

/** Runs a release until its old task, which has a grace period of 20 seconds and a request in progress, is due to stop. */
function stopping(next: RequestedService, settings: Record<string, string> = {}) {
  const world = new RouteWorld();
  world.changeSettings({ Labels: { 'ruche.ingress.enabled': 'true', ...settings } });
  world.agents.setBehavior('app:1', { stopMs: 100_000 });
  world.deploy([routed('web', 'app:1', ROUTES, { container: { StopGracePeriod: 20e9 } })]);
  const { ID: taskId, NodeID: nodeId } = world.assignedTask(world.named('web').ID);
  const proxy = [...world.view.list('node')].find(({ ID }) => ID !== nodeId) ?? expect.unreachable('no other node');
  const report = (BusyTasks: TaskId[], StreamingTasks: TaskId[] = []) => {
    const Description = {
      ...proxy.Description,
      Internal: { ...proxy.Description?.Internal, Proxy: { Ports: [], BusyTasks, StreamingTasks } },
    };
    world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'node', object: { ...proxy, Description } }] }]);
  };
  world.start([next]);
  while (world.view.get('task', taskId)?.DesiredState === 'running') world.run(1);
  report([taskId]);
  const drained: TaskId[] = [];
  const busy = new BusyTasks({
    view: world.view,
    clock: world.clock,
    notifyDrained: (_node, ids) => drained.push(...ids),
  });
  const operation = currentOperationOf(world.view, world.view.get('task', taskId) ?? expect.unreachable('no task'));
  const drain = () => busy.release([{ taskId, nodeId, operation, since: world.clock.now() }]);
  const isDrainedAfter = (seconds: number) => {
    world.run(seconds);
    return drained.includes(taskId);
  };
  drain();
  return { world, taskId, nodeId, report, drain, isDrainedAfter, loseProxy: () => world.loseNode(proxy.ID) };
}

test.each(['web', 'renamed'])('a task waits for its request while the service %s has its route', (key) => {
  const { report, isDrainedAfter } = stopping(routed(key, 'app:2', ROUTES));
  expect(isDrainedAfter(35)).toBe(false);
  report([]);
  expect(isDrainedAfter(1)).toBe(true);
});

test('the wait ends after 60 seconds, even if the drain is repeated', () => {
  const { drain, isDrainedAfter } = stopping(routed('web', 'app:2', ROUTES));
  expect(isDrainedAfter(59)).toBe(false);
  drain();
  expect(isDrainedAfter(2)).toBe(true);
});

test('an event stream gets only the grace period', () => {
  const { taskId, report, isDrainedAfter } = stopping(routed('web', 'app:2', ROUTES));
  report([taskId], [taskId]);
  expect([isDrainedAfter(19), isDrainedAfter(2)]).toEqual([false, true]);
});

test("the stack's next deployment ends the longer wait", () => {
  const { world, isDrainedAfter } = stopping(routed('web', 'app:2', ROUTES));
  expect(isDrainedAfter(30)).toBe(false);
  world.start([routed('web', 'app:2', ROUTES), routed('other', 'app:2', ['b.test/'])]);
  expect(isDrainedAfter(1)).toBe(true);
});

test('a shutdown of its host ends the longer wait', () => {
  const { world, nodeId, isDrainedAfter } = stopping(routed('web', 'app:2', ROUTES));
  expect(isDrainedAfter(30)).toBe(false);
  world.changeNode(nodeId, (node) => {
    const Internal = { ...node.Description?.Internal, IsShuttingDown: true as const };
    return { ...node, Description: { ...node.Description, Internal } };
  });
  expect(isDrainedAfter(1)).toBe(true);
});

test('the last task of a version stays for five seconds, even without a request', () => {
  const { report, isDrainedAfter } = stopping(routed('web', 'app:2', ROUTES));
  report([]);
  expect([isDrainedAfter(4), isDrainedAfter(2)]).toEqual([false, true]);
});

test('the report of a node that is down delays nothing', () => {
  const { loseProxy, isDrainedAfter } = stopping(routed('web', 'app:2', ROUTES));
  loseProxy();
  expect(isDrainedAfter(6)).toBe(true);
});

test('a request does not prolong the outage of a stop-first update', () => {
  const { isDrainedAfter } = stopping(routed('web', 'app:2', ROUTES, { UpdateConfig: { Order: 'stop-first' } }));
  expect(isDrainedAfter(0)).toBe(true);
});

test('the report of a node that is not an ingress node delays nothing', () => {
  const { isDrainedAfter } = stopping(routed('web', 'app:2', ROUTES), { 'ruche.ingress.node-label': 'edge=true' });
  expect(isDrainedAfter(6)).toBe(true);
});
