import { afterEach, beforeEach, expect, test } from 'vitest';
import { simulatedError } from '../../test/support/engine/simulated/errors.ts';
import { SimulatedEngine } from '../../test/support/engine/simulated/index.ts';
import { idOf, tlsCluster } from '../../test/support/rpc/tls-cluster.ts';
import { createLog } from '../daemon/log.ts';
import type { PeerFetchResult } from '../engine/index.ts';
import type { Task, TaskTemplate } from '../model/index.ts';
import { systemClock } from '../os/index.ts';
import type { View } from '../store/index.ts';
import { transferFailure } from './image-search.ts';
import type { TaskSource } from './task-access.ts';
import { fetchWholeArchive, serveWholeArchives } from './whole-archives.ts';

const { signal } = new AbortController();

let cluster: Awaited<ReturnType<typeof tlsCluster>>;
let image: string;
/** How the manager gets a copy of an image that its engine lacks. */
let ensure: () => Promise<void>;
let warnings: string[];
/** Whether the manager's store has the worker's task. If `isBehind` is set, a read barrier adds it. */
let hasTask: boolean;
let isBehind: boolean;
beforeEach(async () => {
  cluster = await tlsCluster({ m: 'manager', w: 'worker' });
  image = 'made-here:1';
  ensure = () => expect.unreachable('workers must not be searched by image name');
  warnings = [];
  hasTask = true;
  isBehind = false;
});
afterEach(() => cluster.close());

/** Makes the worker fetch the image from the manager and store it with `loadImages`. */
async function fetch(loadImages?: (archive: AsyncIterable<Uint8Array>) => Promise<void>): Promise<PeerFetchResult> {
  const [source, engine] = [
    new SimulatedEngine({ clock: systemClock() }),
    new SimulatedEngine({ clock: systemClock() }),
  ];
  source.addImage('made-here:1');
  const manager: TaskSource = {
    // The code under test reads only these fields.
    view: () =>
      ({
        count: () => 0,
        find: () => [],
        get: () => undefined,
        tasksOfNode: () => (hasTask ? [{ ServiceID: 's', Internal: { SpecVersion: 1 } } as Task] : []),
        template: () => ({ Spec: { ContainerSpec: { Image: image } } }) as TaskTemplate,
      }) as unknown as View,
    readBarrier: async () => {
      hasTask ||= isBehind;
    },
  };
  const peers = cluster.node('m');
  const clock = systemClock();
  const replicas = { ensure, has: async () => false, archive: () => expect.unreachable('there is no copy') };
  serveWholeArchives({ peers, clock, engine: source, archives: source, replicas, manager: () => manager });
  await cluster.listen('m', peers);
  const log = Object.assign(createLog('silent'), {
    warn: ({ reason }: { readonly reason: string }) => void warnings.push(reason),
  });
  const archives = {
    saveImage: (name: string) => engine.saveImage(name),
    loadImages: loadImages ?? ((archive: AsyncIterable<Uint8Array>) => engine.loadImages(archive)),
  };
  const worker = { nodeId: idOf('w'), peers: cluster.node('w'), archives, log, clock };
  return await fetchWholeArchive(worker, idOf('m'), image, signal);
}

test('a manager waits for a read barrier before it rejects a request for an unknown task', async () => {
  [hasTask, isBehind] = [false, true];
  expect((await fetch()).isAvailable).toBe(true);
});

test("rejects a request for an image that none of the worker's tasks uses", async () => {
  hasTask = false;
  expect(await fetch()).toEqual({ isAvailable: false });
  expect(warnings).toEqual([`no task on this node uses image ${image}`]);
});

test('reports a local load error as a failure, not as a missing image', async () => {
  const outage = simulatedError('simulated-outage');
  const failingLoad = async (archive: AsyncIterable<Uint8Array>) => {
    await Array.fromAsync(archive);
    throw outage;
  };
  const { isAvailable, failure } = await fetch(failingLoad);
  expect([isAvailable, failure?.message]).toEqual([false, `from node ${idOf('m')} to ${idOf('w')}: ${outage.message}`]);
  expect(warnings).toHaveLength(1);
});

test("forwards a manager's failure to fetch from a worker to the requesting node", async () => {
  image = `sha256:${'a'.repeat(64)}`;
  ensure = () => Promise.reject(transferFailure({ from: idOf('x'), to: idOf('m') }, new Error('/a/path')).failure);
  const { isAvailable, failure } = await fetch();
  expect([isAvailable, failure?.message]).toEqual([
    false,
    `from node ${idOf('x')} to ${idOf('m')}: see the receiving node's log for details`,
  ]);
});
