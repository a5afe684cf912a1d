import { afterEach, beforeEach, expect, test } from 'vitest';
import { Unavailable } from '../../base/index.ts';
import { SimulatedEngine } from '../../engine/simulated/index.ts';
import type { Task, TaskTemplate } from '../../model/index.ts';
import { idOf, tlsCluster } from '../../rpc/testing/tls-cluster.ts';
import { createLog } from '../log.ts';
import { systemClock } from '../system.ts';
import { fetchImage, serveImages, type TaskKeeper } from './image-exchange.ts';

const { signal } = new AbortController();
const image = 'made-here:1';
const search = { bring: () => expect.unreachable('workers are not asked for names') };

let cluster: Awaited<ReturnType<typeof tlsCluster>>;
let warned: string[];
/** Whether the manager's store has the worker's task, and whether a barrier brings it. */
let isKnown: boolean;
let isBehind: boolean;
beforeEach(async () => {
  cluster = await tlsCluster({ m: 'manager', w: 'worker' });
  warned = [];
  isKnown = true;
  isBehind = false;
});
afterEach(() => cluster.close());

/** Has the worker ask the manager for the image, and keep it as `loadImages` says. */
async function fetch(loadImages?: () => Promise<void>): Promise<{ isHere: boolean; engine: SimulatedEngine }> {
  const [source, engine] = [
    new SimulatedEngine({ clock: systemClock() }),
    new SimulatedEngine({ clock: systemClock() }),
  ];
  source.addImage(image);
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
  const isHere = await fetchImage({ peers: cluster.node('w'), archives, log, search }, [idOf('m')], image, signal);
  return { isHere, engine };
}

test('a manager that does not know of the task yet asks before it refuses', async () => {
  [isKnown, isBehind] = [false, true];
  expect((await fetch()).isHere).toBe(true);
});

test('an image of no task of the worker is refused', async () => {
  isKnown = false;
  expect((await fetch()).isHere).toBe(false);
  expect(warned).toEqual([`no task of this node runs image ${image}`]);
});

test('what goes wrong here is told, and not taken for an image that is nowhere', async () => {
  const full = () => Promise.reject(new Unavailable('simulated-outage'));
  expect((await fetch(full)).isHere).toBe(false);
  expect(warned).toHaveLength(1);
});
