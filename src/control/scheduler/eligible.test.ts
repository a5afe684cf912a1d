import fc from 'fast-check';
import { expect, test } from 'vitest';
import { cluster, nodeObject } from '../../../test/support/store/fixtures.ts';
import { assert } from '../../base/index.ts';
import type { Node, NodeId, TaskId } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isEligible } from './filters.ts';
import { Books } from './node-set.ts';
import { requestOf } from './request.ts';

const inZone = {
  TaskTemplate: { ContainerSpec: { Image: 'busybox' }, Placement: { Constraints: ['node.labels.zone==a'] } },
};

/** Books whose nodes are written without a log, and requests of two kinds. */
function emptyBooks() {
  const store = cluster({ nodes: 0, services: [{}, { spec: inZone }] });
  const requests = Array.from(store.list('template'), (template) => requestOf(template));
  const nodes = new Map<string, Node>();
  const view: View = Object.assign(Object.create(store), {
    get: (_table: string, id: string) => nodes.get(id),
    tasksOfNode: () => [],
  });
  const books = new Books();
  const write = (id: string, node: Node | undefined) => {
    if (node === undefined) nodes.delete(id);
    else nodes.set(id, node);
    books.readNode(view, id as NodeId, { nodes: false, room: false });
  };
  return { books, requests, view, write };
}

const step = fc.record({
  what: fc.constantFrom('a', 'b', 'down', 'remove', 'place', 'place many', 'end', 'ask', 'ask'),
  at: fc.nat(5),
});

test('the eligible nodes, and their order, are what a walk over all would find, whatever came and went', () => {
  fc.assert(
    fc.property(fc.array(step, { size: 'medium' }), (steps) => {
      const { books, requests, view, write } = emptyBooks();
      const placed: TaskId[] = [];
      let tasks = 0;
      const end = (id: TaskId) => books.readTask(view, undefined, id, 0, { nodes: false, room: false });
      for (const { what, at } of steps) {
        const id = `node${at}`;
        const request = requests[at % 2];
        assert(request !== undefined, 'a template a service');
        const candidate = books.candidate(id as NodeId);
        if (what === 'a' || what === 'b') write(id, nodeObject({ id, labels: { zone: what } }));
        if (what === 'down') write(id, nodeObject({ id, state: 'down' }));
        if (what === 'remove') write(id, undefined);
        if (what === 'end') for (const task of placed.splice(at, 1)) end(task);
        if (what === 'place' && candidate !== undefined) {
          placed.push(`task${++tasks}` as TaskId);
          books.place(`task${tasks}` as TaskId, candidate, request);
        }
        // More changes than are remembered.
        if (what === 'place many' && candidate !== undefined)
          for (let time = 0; time < 9_000; time++) books.touched.note(candidate, 6);
        if (what !== 'ask') continue;
        const ladder = books.eligible(request);
        const wanted = [...books.candidates()].filter((one) => isEligible(one, request));
        expect(
          ladder
            .all()
            .map(({ node }) => node.ID)
            .sort(),
        ).toEqual(wanted.map(({ node }) => node.ID).sort());
        expect(ladder.size).toBe(wanted.length);
        const counts = ladder.all().map(({ activeTasks }) => activeTasks);
        expect(counts).toEqual(counts.toSorted((a, b) => a - b));
      }
    }),
  );
});

test('a node that changes costs no look at the others', () => {
  const { books, requests, write } = emptyBooks();
  let looks = 0;
  const watched = nodeObject({ id: 'watched' });
  write('watched', new Proxy(watched, { get: (node, field) => ++looks && Reflect.get(node, field) }));
  for (const request of requests) books.eligible(request);
  looks = 0;
  write('other', nodeObject({ id: 'other', labels: { zone: 'a' } }));
  expect(requests.map((request) => books.eligible(request).size)).toEqual([2, 1]);
  expect(looks).toBe(0);
});

test('a kind of request whose filter throws keeps no other from the news of a node', () => {
  const { books, requests, write } = emptyBooks();
  const [, inZoneA] = requests;
  assert(inZoneA !== undefined, 'a template a service');
  const constraints = [{ key: undefined as unknown as string, isEqual: true, value: '' }];
  const broken = { ...inZoneA, asks: { ...inZoneA.asks, nodeKey: 'broken', constraints } };
  for (const request of [broken, inZoneA]) books.eligible(request);
  write('node', nodeObject({ id: 'node', labels: { zone: 'a' } }));
  expect(books.eligible(inZoneA).size).toBe(1);
  expect(() => books.eligible(broken)).toThrow(TypeError);
});
