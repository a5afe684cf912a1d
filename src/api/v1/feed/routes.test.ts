// @slow

import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import {
  cluster,
  clusterObject,
  nodeObject,
  put,
  serviceObject,
  taskObject,
  write,
} from '../../../../test/support/store/fixtures.ts';
import { type FeedMessage, type FeedObject, feedKinds, feedMessageSchema } from '../../../contract/index.ts';
import { findViolation, STACK_LABEL, timestamp } from '../../../model/index.ts';
import type { Commit, Store } from '../../../store/index.ts';
import { MAX_HISTORY_CHANGES, parseCursor } from '../../docker/swarm/events/history.ts';
import { EventJournal } from '../../docker/swarm/events/journal.ts';
import { eventMatches } from '../../docker/swarm/events/routes.ts';
import type { ApiPorts } from '../../ports.ts';
import { BATCH_MS, Feed, MAX_MESSAGE_OBJECTS } from './routes.ts';

/** Serves a store as one manager would. While `isDeaf` is set, it misses commits, as it does when it installs a snapshot. */
function managerOf(store: Store) {
  const clock = new ManualClock(1_000);
  const state = { isDeaf: false };
  const manager = { view: () => store, leader: () => 'node1', readBarrier: async () => undefined };
  const watchCommits = (listener: (commit: Commit) => void) =>
    store.onCommit((commit) => state.isDeaf || listener(commit));
  const ports = { clock, swarm: { manager: () => manager, watchCommits }, engineInfo: {} } as unknown as ApiPorts;
  const journal = new EventJournal(ports);
  return { clock, state, journal, feed: new Feed(ports, journal.changes) };
}

class Client {
  readonly objects = new Map<string, FeedObject>();
  resets = 0;
  #cursor: string | undefined;
  #read: () => Promise<string> = () => Promise.reject(new Error('not connected'));

  connect({ feed, clock }: ReturnType<typeof managerOf>, stack?: string): this {
    const cursor = this.#cursor === undefined ? undefined : parseCursor(this.#cursor);
    const includesStack = (other: string | undefined) => stack === undefined || other === stack;
    const lines = feed.follow({ cursor, kinds: feedKinds, includesStack, signal: new AbortController().signal });
    this.#read = async () => {
      const next = lines.next();
      while ((await Promise.race([next, nextTurn()])) === undefined) clock.advance(10 * BATCH_MS);
      return (await next).value;
    };
    return this;
  }

  async step(): Promise<FeedMessage> {
    const message: FeedMessage = JSON.parse(await this.#read());
    expect(findViolation(feedMessageSchema, message)).toBeUndefined();
    if (message.Type === 'sync') this.#cursor = message.Cursor;
    else if (message.Type === 'reset') {
      this.objects.clear();
      this.#cursor = undefined;
      this.resets++;
    } else {
      expect(message.Put.length).toBeLessThanOrEqual(MAX_MESSAGE_OBJECTS);
      for (const object of message.Put) this.objects.set(object.ID, object);
      for (const { ID } of message.Remove) this.objects.delete(ID);
    }
    return message;
  }

  async sync(): Promise<this> {
    while ((await this.step()).Type !== 'sync');
    return this;
  }
}

const inStack = (id: string, stack: string) => ({ id, spec: { Labels: { [STACK_LABEL]: stack } } });

function overflow(store: Store): void {
  const changes = Array.from({ length: 500 }, (_, at) => put('task', taskObject(store, {}, at + 1)));
  for (let count = 0; count <= MAX_HISTORY_CHANGES; count += changes.length) write(store, changes);
}

describe('the feed', () => {
  test.each([undefined, 'a'])(
    'misses no change when a client of stack %s switches managers at any point',
    async (stack) => {
      const random = new SeededRandom(7);
      const store = cluster({ nodes: 3, services: [inStack('s0', 'a'), inStack('s1', 'b')] });
      const [one, other] = [managerOf(store), managerOf(store)];
      const client = await new Client().connect(one, stack).sync();
      for (let step = 1; step <= 600; step++) {
        const number = random.below(8);
        const [id, service, node] = [`t${number}`, `s${number % 2}`, `node${1 + (number % 3)}`];
        const isHeads = random.below(2) === 0;
        const actions = [
          () =>
            write(store, [
              put('task', taskObject(store, { id, service, node, state: isHeads ? 'running' : 'failed' })),
            ]),
          () => write(store, [{ kind: 'remove', table: 'task', id }]),
          () => write(store, [put('node', nodeObject({ id: node, state: isHeads ? 'ready' : 'down' }))]),
          () =>
            write(store, [
              {
                kind: 'put',
                table: 'service',
                object: serviceObject(inStack(service, isHeads ? 'a' : 'b')),
                newVersion: true,
              },
            ]),
          () => client.connect(isHeads ? one : other, stack),
          () => client.step(),
        ];
        await actions[random.below(actions.length)]?.();
        if (step % 10 !== 0) continue;
        await (await client.sync()).sync();
        expect(client.objects).toEqual((await new Client().connect(one, stack).sync()).objects);
      }
      expect(client.resets).toBe(1);
    },
  );

  test('reveals neither the objects nor the removals of other stacks', async () => {
    const store = cluster({ nodes: 1, services: [inStack('theirs', 'b'), inStack('ours', 'a')], tasks: [{}] });
    const client = await new Client().connect(managerOf(store), 'a').sync();
    expect([...client.objects.keys()]).toEqual(['node1', 'ours']);
    write(store, [{ kind: 'remove', table: 'task', id: 'task1' }]);
    expect((await client.step()).Type).toBe('sync');
  });

  test('retains nothing for a client that stops reading, and then sends it a new snapshot', async () => {
    const store = cluster({ service: {} });
    const manager = managerOf(store);
    const client = await new Client().connect(manager).sync();
    overflow(store);
    const { changes } = manager.journal;
    expect([...changes.recordsAfter({ lineage: '', index: 0 })].length).toBeLessThanOrEqual(MAX_HISTORY_CHANGES);
    await client.sync();
    expect([client.resets, client.objects.size]).toEqual([2, 501]);
  });

  test.each([true, false])(
    'sends a new snapshot after the manager missed commits (later commit: %s)',
    async (hasLater) => {
      const store = cluster({ nodes: 2 });
      const manager = managerOf(store);
      const client = await new Client().connect(manager).sync();
      manager.state.isDeaf = true;
      write(store, [{ kind: 'remove', table: 'node', id: 'node2' }]);
      manager.state.isDeaf = false;
      if (hasLater) write(store, [put('node', nodeObject())]);
      expect([...(await client.sync()).objects.keys()]).toEqual(['node1']);
    },
  );

  test('sends a new snapshot for a cursor from another epoch', async () => {
    const client = await new Client().connect(managerOf(cluster({ nodes: 1 }))).sync();
    const restored = cluster({ nodes: 1 });
    const manager = managerOf(restored);
    const object = clusterObject();
    write(restored, [
      { kind: 'put', table: 'cluster', object: { ...object, Internal: { ...object.Internal, Epoch: 2 } } },
    ]);
    expect((await client.connect(manager).sync()).resets).toBe(2);
  });
});

describe('resumable events', () => {
  const { signal } = new AbortController();
  async function read({ journal }: ReturnType<typeof managerOf>, filters: Record<string, string[]>, from?: string) {
    const cursor = await journal.startOf(from === undefined ? 'oldest' : parseCursor(from), signal);
    const matches = eventMatches.bind(undefined, new Map(Object.entries(filters)));
    return await Array.fromAsync(journal.follow({ cursor, matches, until: 1n, signal }));
  }

  test('include tasks and rollouts only if the type filter names them', async () => {
    const store = cluster({ nodes: 1, service: { name: 'web' } });
    const manager = managerOf(store);
    const UpdateStatus = { State: 'paused' as const, StartedAt: timestamp(0), Message: 'update paused' };
    write(store, [put('task', taskObject(store))]);
    write(store, [put('task', taskObject(store, { node: 'node1', state: 'failed', status: { Err: 'oops' } }))]);
    write(store, [put('service', { ...serviceObject({ name: 'web' }), UpdateStatus })]);
    write(store, [{ kind: 'remove', table: 'service', id: 'service1' }]);
    write(store, [{ kind: 'remove', table: 'task', id: 'task1' }]);
    const actions = async (filters: Record<string, string[]>) =>
      (await read(manager, filters)).map(({ Type, Action }) => `${Type} ${Action}`);
    expect(await actions({})).toEqual(['service update', 'service remove']);
    expect(await actions({ type: ['task', 'rollout'], service: ['web'] })).toEqual([
      'task create',
      'task failed',
      'rollout paused',
      'task remove',
    ]);
    expect(await actions({ type: ['task'], node: ['node1'] })).toEqual(['task failed', 'task remove']);
    expect(await actions({ type: ['task'], task: ['web.2'] })).toEqual([]);
  });

  test('continue on another manager from the middle of a commit', async () => {
    const store = cluster({ service: {} });
    const [one, other] = [managerOf(store), managerOf(store)];
    write(
      store,
      Array.from({ length: 600 }, (_, at) => put('task', taskObject(store, {}, at + 1))),
    );
    const all = await read(one, { type: ['task'] });
    expect(all).toHaveLength(600);
    expect(await read(other, { type: ['task'] }, all[9]?.cursor)).toEqual(all.slice(10));
    await expect(read(managerOf(store), {}, all[9]?.cursor)).rejects.toMatchObject({ code: 'cursor-expired' });
  });

  test('fail instead of skipping events if the reader falls behind', async () => {
    const store = cluster({ service: {} });
    const { journal } = managerOf(store);
    const events = journal.follow({ cursor: await journal.startOf('head', signal), matches: () => true, signal });
    overflow(store);
    await expect(events.next()).rejects.toMatchObject({ code: 'cursor-expired' });
  });
});
