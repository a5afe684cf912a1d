import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { cluster, nodeObject, put, write } from '../../../../test/support/store/fixtures.ts';
import { assert } from '../../../base/index.ts';
import type { NodeId, TaskId } from '../../../model/index.ts';
import { type Candidate, FAILURE_THRESHOLD, FAILURE_WINDOW_MS } from './candidate.ts';
import { ChooserCache } from './chooser.ts';
import { hasCapacity } from './filters.ts';
import { NodeSet } from './node-set.ts';
import { createRequest, type Request, requestKey } from './request.ts';

const bySpread = (labels: readonly string[]) => labels.map((label) => ({ owner: 'node' as const, label }));

/** A node set in which the test schedules and removes the tasks of two services. */
function createScheduler(nodes: number, labels: readonly string[], maxReplicas = 0) {
  const store = cluster({ services: [{}, {}] });
  const [own, other] = Array.from(store.list('template'), (template) => createRequest(template));
  assert(own !== undefined && other !== undefined, 'each service must have a template');
  const request: Request = { ...own, requirements: { ...own.requirements, spread: bySpread(labels), maxReplicas } };
  const nodeSet = new NodeSet();
  for (let at = 0; at < nodes; at++)
    nodeSet.addNode(nodeObject({ id: `node${at}`, labels: { zone: `zone${at % 3}`, rack: `rack${at % 7}` } }));
  const choosers = new ChooserCache();
  const tasks: TaskId[] = [];
  const changes = { nodes: false, capacity: false };
  let created = 0;
  const scheduler = {
    nodeSet,
    request,
    other,
    now: FAILURE_WINDOW_MS,
    schedule(chosen: Request, count: number, check?: (candidate: Candidate | undefined) => void) {
      const chooser = choosers.take(nodeSet, chosen, count, scheduler.now);
      for (let at = 0; at < count; at++) {
        const candidate = chooser.best();
        check?.(candidate);
        if (candidate === undefined) break;
        const id = `task${created++}` as TaskId;
        tasks.push(id);
        nodeSet.assign(id, candidate, chosen);
        chooser.placed();
      }
      choosers.keep(chooser);
    },
    /** Removes a task, and returns its node. */
    remove(at: number) {
      const [id] = tasks.splice(at % Math.max(1, tasks.length), 1);
      return id && nodeSet.syncTask(store, undefined, id, scheduler.now, changes)?.candidate;
    },
    drain(at: number) {
      const node = nodeSet.candidate(`node${at % nodes}` as NodeId)?.node;
      assert(node !== undefined, 'the node must exist');
      write(store, [put('node', { ...node, Spec: { ...node.Spec, Availability: 'drain' } })]);
      nodeSet.syncNode(store, node.ID, changes);
    },
  };
  return scheduler;
}

/** Checks a choice against the definition of the order, by examining all nodes. */
function expectBest({ nodeSet, request, now }: ReturnType<typeof createScheduler>, chosen: Candidate | undefined) {
  const { service, requirements } = request;
  const fits = (candidate: Candidate) => hasCapacity(candidate, request);
  let nodes = [...nodeSet.candidates()].filter(({ isReady }) => isReady);
  expect(chosen === undefined).toBe(!nodes.some(fits));
  if (chosen === undefined) return;
  const tasksOn = (branch: readonly Candidate[]) => branch.reduce((sum, node) => sum + service.activeOn(node), 0);
  for (const { label } of requirements.spread) {
    const labelOf = ({ node }: Candidate) => node.Spec.Labels?.[label];
    const branches = [...Map.groupBy(nodes, labelOf).values()].filter((branch) => branch.some(fits));
    nodes = nodes.filter((node) => labelOf(node) === labelOf(chosen));
    expect(tasksOn(nodes)).toBe(Math.min(...branches.map(tasksOn)));
  }
  const rank = (node: Candidate) => {
    const failures = node.recentFailures(requestKey(request), now);
    return ((failures < FAILURE_THRESHOLD ? 0 : failures) * 1_000 + service.activeOn(node)) * 1_000 + node.activeTasks;
  };
  expect(nodes.filter(fits).includes(chosen)).toBe(true);
  expect(rank(chosen)).toBe(Math.min(...nodes.filter(fits).map(rank)));
}

const step = fc.record({
  kind: fc.constantFrom('own', 'own', 'own', 'other', 'remove', 'remove', 'remove', 'fail', 'wait', 'drain'),
  value: fc.nat(1_000),
});

test('chooses the best node of the emptiest branch while tasks and nodes change', async () => {
  await fc.assert(
    fc.property(
      fc.constantFrom(1, 5, 70),
      fc.constantFrom([], ['zone'], ['zone', 'rack']),
      fc.constantFrom(0, 2),
      fc.nat(150),
      fc.array(step, { minLength: 10, maxLength: 40 }),
      (nodes, labels, maxReplicas, replicas, steps) => {
        const scheduler = createScheduler(nodes, labels, maxReplicas);
        const { request, other } = scheduler;
        scheduler.schedule(request, replicas);
        for (const { kind, value } of steps) {
          const count = 1 + (value % 5);
          if (kind === 'own') scheduler.schedule(request, count, (chosen) => expectBest(scheduler, chosen));
          else if (kind === 'other') scheduler.schedule(other, count);
          else if (kind === 'wait') scheduler.now += FAILURE_WINDOW_MS;
          else if (kind === 'drain') scheduler.drain(value);
          else {
            const node = scheduler.remove(value);
            for (let at = 0; kind === 'fail' && at < FAILURE_THRESHOLD; at++)
              node?.recordFailure(requestKey(request), scheduler.now);
          }
        }
      },
    ),
  );
});

/** Counts how often the scheduler reads a node's number of tasks of a service. */
function countReads({ service }: Request, work: () => void): number {
  const activeOn = vi.spyOn(service, 'activeOn');
  work();
  const reads = activeOn.mock.calls.length;
  activeOn.mockRestore();
  return reads;
}

test.each([[[]], [['zone', 'rack']]])(
  'a rolling update does not rank all nodes for each batch: spread %j',
  (labels) => {
    const scheduler = createScheduler(1_000, labels);
    scheduler.schedule(scheduler.request, 3_000);
    const reads = countReads(scheduler.request, () => {
      for (let batch = 0; batch < 500; batch++) {
        scheduler.remove(0);
        scheduler.remove(0);
        scheduler.schedule(scheduler.request, 2);
      }
    });
    expect(reads / 1_000).toBeLessThan(20);
  },
);

test('a small service with spread preferences does not read all nodes', () => {
  const scheduler = createScheduler(2_000, ['zone', 'rack']);
  expect(countReads(scheduler.request, () => scheduler.schedule(scheduler.request, 50))).toBeLessThan(200);
});

test('services with fewer tasks than branches fill all branches evenly', () => {
  const { nodeSet, request, schedule } = createScheduler(30, ['zone']);
  const [template] = cluster({ service: {} }).list('template');
  assert(template !== undefined, 'the service must have a template');
  for (let count = 0; count < 15; count++) schedule({ ...request, service: createRequest(template).service }, 2);
  expect(Array.from(nodeSet.candidates(), ({ activeTasks }) => activeTasks)).toEqual(Array(30).fill(1));
});
