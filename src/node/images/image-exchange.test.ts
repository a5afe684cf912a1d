import { afterEach, beforeEach, expect, test } from 'vitest';
import { SimulatedEngine } from '../../../test/support/engine/simulated/index.ts';
import { idOf, tlsCluster } from '../../../test/support/rpc/tls-cluster.ts';
import { createLog } from '../../daemon/log.ts';
import { systemClock } from '../../daemon/system.ts';
import { engineError, type Fetched } from '../../engine/index.ts';
import type { Task, TaskTemplate } from '../../model/index.ts';
import { fetchImage, serveImages, type TaskKeeper } from './image-exchange.ts';
import { notBrought } from './image-search.ts';

const { signal } = new AbortController();

let cluster: Awaited<ReturnType<typeof tlsCluster>>;
let image: string;
/** Of the manager; a worker has nobody to search. */
let search: { bring: () => Promise<Fetched> };
let warned: string[];
/** Whether the manager's store has the worker's task, and whether a barrier brings it. */
let isKnown: boolean;
let isBehind: boolean;
beforeEach(async () => {
  cluster = await tlsCluster({ m: 'manager', w: 'worker' });
  image = 'made-here:1';
  search = { bring: () => expect.unreachable('workers are not asked for names') };
  warned = [];
  isKnown = true;
  isBehind = false;
});
afterEach(() => cluster.close());

/** Has the worker ask the manager for the image, and keep it as `loadImages` says. */
async function fetch(loadImages?: (archive: AsyncIterable<Uint8Array>) => Promise<void>): Promise<Fetched> {
  const [source, engine] = [
    new SimulatedEngine({ clock: systemClock() }),
    new SimulatedEngine({ clock: systemClock() }),
  ];
  source.addImage('made-here:1');
  const manager: TaskKeeper = {
    // No more of them is read.
    view: () => ({
      tasksOfNode: () => (isKnown ? [{ ServiceID: 's', Internal: { SpecVersion: 1 } } as Task] : []),
      template: () => ({ Spec: { ContainerSpec: { Image: image } } }) as TaskTemplate,
    }),
    readBarrier: async () => {
      isKnown ||= isBehind;
    },
  };
  const peers = cluster.node('m');
  serveImages(peers, { engine: source, archives: source, search }, () => manager);
  await cluster.listen('m', peers);
  const log = Object.assign(createLog('silent'), {
    warn: ({ reason }: { readonly reason: string }) => void warned.push(reason),
  });
  const archives = {
    saveImage: (name: string) => engine.saveImage(name),
    loadImages: loadImages ?? ((archive: AsyncIterable<Uint8Array>) => engine.loadImages(archive)),
  };
  const nobody = { bring: async () => ({ isHere: false }) };
  const worker = { nodeId: idOf('w'), peers: cluster.node('w'), archives, log, search: nobody };
  return await fetchImage(worker, [idOf('m')], image, signal);
}

test('a manager that does not know of the task yet asks before it refuses', async () => {
  [isKnown, isBehind] = [false, true];
  expect((await fetch()).isHere).toBe(true);
});

test('an image of no task of the worker is refused', async () => {
  isKnown = false;
  expect(await fetch()).toEqual({ isHere: false });
  expect(warned).toEqual([`no task of this node runs image ${image}`]);
});

test('what goes wrong here is told, and not taken for an image that is nowhere', async () => {
  const outage = engineError('simulated-outage');
  const full = async (archive: AsyncIterable<Uint8Array>) => {
    await Array.fromAsync(archive);
    throw outage;
  };
  const { isHere, failure } = await fetch(full);
  expect([isHere, failure?.message]).toEqual([false, `from node ${idOf('m')} to ${idOf('w')}: ${outage.message}`]);
  expect(warned).toHaveLength(1);
});

test('why a manager did not get an image from a worker reaches who asked for it', async () => {
  image = `sha256:${'a'.repeat(64)}`;
  search = { bring: async () => notBrought({ from: idOf('x'), to: idOf('m') }, new Error('/a/path')) };
  const { isHere, failure } = await fetch();
  expect([isHere, failure?.message]).toEqual([
    false,
    `from node ${idOf('x')} to ${idOf('m')}: the log of the latter says why`,
  ]);
});
