import { expect, test } from 'vitest';
import { cluster, nodeObject, put, write } from '../../test/support/store/fixtures.ts';
import type { Commit } from './change.ts';
import { snapshotSlices } from './codec/snapshot.ts';

const node = (number: number) => put('node', nodeObject({}, number));

test('returns the commits since the watch was created, in ordered batches', async () => {
  const store = cluster();
  const watch = store.watch();
  const first = write(store, [node(1)]);
  const second = write(store, [node(2)]);
  expect(await watch.next()).toEqual({ kind: 'commits', commits: [first, second] });
  const waiting = watch.next();
  const third = write(store, [node(3)]);
  expect(await waiting).toEqual({ kind: 'commits', commits: [third] });
});

test('reports an overflow to a slow watcher and then resumes', async () => {
  const store = cluster();
  const watch = store.watch({ backlog: 3 });
  for (let number = 1; number <= 4; number++) write(store, [node(number)]);
  expect(await watch.next()).toEqual({ kind: 'overflow' });
  const commit = write(store, [node(5)]);
  expect(await watch.next()).toEqual({ kind: 'commits', commits: [commit] });
});

test('closes a watch when its signal is aborted, even during a wait', async () => {
  const store = cluster();
  const controller = new AbortController();
  const batches: unknown[] = [];
  const reading = (async () => {
    for await (const batch of store.watch({ signal: controller.signal })) batches.push(batch);
  })();
  write(store, [node(1)]);
  await Promise.resolve();
  controller.abort();
  await reading;
  write(store, [node(2)]);
  expect(batches.length).toBeLessThanOrEqual(1);
  expect(await store.watch({ signal: controller.signal }).next()).toBeUndefined();
});

test('calls a listener synchronously for each commit until it unsubscribes', () => {
  const store = cluster();
  const received: Commit[] = [];
  const unsubscribe = store.onCommit((commit) => received.push(commit));
  const commit = write(store, [node(1)]);
  expect(received).toEqual([commit]);
  unsubscribe();
  write(store, [node(2)]);
  expect(received).toHaveLength(1);
});

test('reports an overflow to watchers after a restore', async () => {
  const store = cluster();
  const watch = store.watch();
  write(store, [node(1)]);
  async function* chunks() {
    yield* snapshotSlices(cluster({ nodes: 2 }).capture());
  }
  await store.restore(chunks());
  expect(await watch.next()).toEqual({ kind: 'overflow' });
  expect(store.count('node')).toBe(2);
});
