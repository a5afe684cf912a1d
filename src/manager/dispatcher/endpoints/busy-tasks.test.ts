import { expect, test } from 'vitest';
import { RouteWorld, routed } from '../../../../test/support/control/route-world.ts';
import type { RequestedService } from '../../../../test/support/control/stack-world.ts';
import type { TaskId } from '../../../model/index.ts';
import { BusyTasks } from './busy-tasks.ts';

const ROUTES = ['a.test/'];

/** Runs a release until its old task, which has a grace period of 40 seconds and a request in progress, is due to stop. */
function stopping(next: RequestedService, settings: Record<string, string> = {}) {
  const world = new RouteWorld();
  world.changeSettings({ Labels: { 'ruche.ingress.enabled': 'true', ...settings } });
  world.agents.setBehavior('app:1', { stopMs: 100_000 });
  world.deploy([routed('web', 'app:1', ROUTES, { container: { StopGracePeriod: 40e9 } })]);
  const { ID: taskId, NodeID: nodeId } = world.assignedTask(world.named('web').ID);
  const proxy = [...world.view.list('node')].find(({ ID }) => ID !== nodeId) ?? expect.unreachable('no other node');
  const report = (tasks: TaskId[]) => {
    const Description = {
      ...proxy.Description,
      Internal: { ...proxy.Description?.Internal, Proxy: { Ports: [], BusyTasks: tasks } },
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
  const drain = () => busy.release([{ taskId, nodeId, since: world.clock.now() }]);
  const isDrainedAfter = (seconds: number) => {
    world.run(seconds);
    return drained.includes(taskId);
  };
  drain();
  return { report, drain, isDrainedAfter, loseProxy: () => world.loseNode(proxy.ID) };
}

test.each(['web', 'renamed'])('a task waits for its request while the service %s has its route', (key) => {
  const { report, isDrainedAfter } = stopping(routed(key, 'app:2', ROUTES));
  expect(isDrainedAfter(35)).toBe(false);
  report([]);
  expect(isDrainedAfter(1)).toBe(true);
});

test('the wait ends with the grace period, even if the drain is repeated', () => {
  const { drain, isDrainedAfter } = stopping(routed('web', 'app:2', ROUTES));
  expect(isDrainedAfter(39)).toBe(false);
  drain();
  expect(isDrainedAfter(2)).toBe(true);
});

test('the report of a node that is down delays nothing', () => {
  const { loseProxy, isDrainedAfter } = stopping(routed('web', 'app:2', ROUTES));
  loseProxy();
  expect(isDrainedAfter(1)).toBe(true);
});

test('a request does not prolong the outage of a stop-first update', () => {
  const { isDrainedAfter } = stopping(routed('web', 'app:2', ROUTES, { UpdateConfig: { Order: 'stop-first' } }));
  expect(isDrainedAfter(0)).toBe(true);
});

test('the report of a node that is not an ingress node delays nothing', () => {
  const { isDrainedAfter } = stopping(routed('web', 'app:2', ROUTES), { 'ruche.ingress.node-label': 'edge=true' });
  expect(isDrainedAfter(0)).toBe(true);
});
