import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { cluster, nodeObject } from '../../../../test/support/store/fixtures.ts';
import { assert } from '../../../base/index.ts';
import type { Node, NodeId, TaskId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isEligible } from './filters.ts';
import { NodeSet } from './node-set.ts';
import { createRequest } from './request.ts';

const inZone = {
  TaskTemplate: { ContainerSpec: { Image: 'busybox' }, Placement: { Constraints: ['node.labels.zone==a'] } },
};

/** Creates an empty node set that is written without a Raft log, and requests of two kinds. */
function emptyNodeSet() {
  const store = cluster({ nodes: 0, services: [{}, { spec: inZone }] });
  const requests = Array.from(store.list('template'), (template) => createRequest(template));
  const nodes = new Map<string, Node>();
  const view: View = Object.assign(Object.create(store), {
    get: (_table: string, id: string) => nodes.get(id),
    tasksOfNode: () => [],
  });
  const nodeSet = new NodeSet();
  const write = (id: string, node: Node | undefined) => {
    if (node === undefined) nodes.delete(id);
    else nodes.set(id, node);
    nodeSet.syncNode(view, id as NodeId, { nodes: false, capacity: false });
  };
  return { nodeSet, requests, view, write };
}

const step = fc.record({
  action: fc.constantFrom('a', 'b', 'down', 'remove', 'place', 'place many', 'end', 'query', 'query'),
  at: fc.nat(5),
});

test('the eligible nodes and their order match a full scan after any sequence of changes', async () => {
  await fc.assert(
    fc.property(fc.array(step, { size: 'medium' }), (steps) => {
      const { nodeSet, requests, view, write } = emptyNodeSet();
      const placed: TaskId[] = [];
      let tasks = 0;
      const endTask = (id: TaskId) => nodeSet.syncTask(view, undefined, id, 0, { nodes: false, capacity: false });
      const changeNode = (id: string, action: string) => {
        if (action === 'a' || action === 'b') write(id, nodeObject({ id, labels: { zone: action } }));
        if (action === 'down') write(id, nodeObject({ id, state: 'down' }));
        if (action === 'remove') write(id, undefined);
      };
      for (const { action, at } of steps) {
        const id = `node${at}`;
        const request = requests[at % 2];
        assert(request !== undefined, 'each service must have a template');
        const candidate = nodeSet.candidate(id as NodeId);
        changeNode(id, action);
        if (action === 'end') for (const task of placed.splice(at, 1)) endTask(task);
        if (action === 'place' && candidate !== undefined) {
          placed.push(`task${++tasks}` as TaskId);
          nodeSet.assign(`task${tasks}` as TaskId, candidate, request);
        }
        // Record more changes than the log retains.
        if (action === 'place many' && candidate !== undefined)
          for (let time = 0; time < 9_000; time++) nodeSet.changedNodes.record(candidate, 6);
        if (action !== 'query') continue;
        const queue = nodeSet.eligible(request).queue();
        const expected = [...nodeSet.candidates()].filter((node) => isEligible(node, request));
        expect(
          queue
            .all()
            .map(({ node }) => node.ID)
            .sort(),
        ).toEqual(expected.map(({ node }) => node.ID).sort());
        expect(queue.size).toBe(expected.length);
        const counts = queue.all().map(({ activeTasks }) => activeTasks);
        expect(counts).toEqual(counts.toSorted((a, b) => a - b));
      }
    }),
  );
});

test('a node change does not read other nodes', () => {
  const { nodeSet, requests, write } = emptyNodeSet();
  let reads = 0;
  const watched = nodeObject({ id: 'watched' });
  write('watched', new Proxy(watched, { get: (node, field) => ++reads && Reflect.get(node, field) }));
  for (const request of requests) nodeSet.eligible(request);
  reads = 0;
  write('other', nodeObject({ id: 'other', labels: { zone: 'a' } }));
  expect(requests.map((request) => nodeSet.eligible(request).queue().size)).toEqual([2, 1]);
  expect(reads).toBe(0);
});

test('a request kind whose filter throws does not block node updates for other kinds', () => {
  const { nodeSet, requests, write } = emptyNodeSet();
  const [, inZoneA] = requests;
  assert(inZoneA !== undefined, 'each service must have a template');
  const constraints = [{ key: undefined as unknown as string, isEqual: true, value: '' }];
  const broken = { ...inZoneA, requirements: { ...inZoneA.requirements, nodeKey: 'broken', constraints } };
  for (const request of [broken, inZoneA]) nodeSet.eligible(request);
  write('node', nodeObject({ id: 'node', labels: { zone: 'a' } }));
  expect(nodeSet.eligible(inZoneA).queue().size).toBe(1);
  expect(() => nodeSet.eligible(broken)).toThrow(TypeError);
});
