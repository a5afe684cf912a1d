// @slow
// Managers and a worker with real stores on disk and real TLS connections. They share one cluster state.
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { buildArchive, dockerSaveArchive, inChunks, readMembers } from '../../test/support/images/archive.ts';
import { idOf, tlsCluster } from '../../test/support/rpc/tls-cluster.ts';
import { clusterObject, nodeObject, put, serviceObject, taskObject, write } from '../../test/support/store/fixtures.ts';
import { SECOND_COPY_WAIT_MS, uploadCreation } from '../control/index.ts';
import { createLog } from '../daemon/log.ts';
import { computeDigest, digestHex, type ImageSource, parseDigest, ReplicaStore } from '../images/index.ts';
import type { Peers } from '../rpc/index.ts';
import { Store } from '../store/index.ts';
import { ImageReplicas, UNUSED_COPY_GRACE_MS } from './image-replicas.ts';
import { type CatalogManager, ImageReplicator, SWEEP_INTERVAL_MS } from './image-replicator.ts';
import { ImageUploads, UNFINISHED_UPLOAD_MS } from './image-uploads.ts';
import { loadLayers, serveLayers } from './layer-transfer.ts';
import { managerSource } from './manager-source.ts';

const { signal } = new AbortController();
const log = createLog('silent');
const layer = (body: string) => buildArchive([{ name: 'file', body }]);
const [base, top1, top2] = [layer('base'), layer('one'), layer('two')];
const v1 = dockerSaveArchive(['app:v1'], [base, top1]);
const v2 = dockerSaveArchive(['app:v2'], [base, top2]);

let cluster: Awaited<ReturnType<typeof tlsCluster>>;
let worker: Peers;
let root: string;
let store: Store;
let clock: ManualClock;
let managers: Record<'a' | 'b' | 'c', Awaited<ReturnType<typeof startManager>>>;

const catalog: CatalogManager = {
  view: () => store,
  readBarrier: async () => undefined,
  leader: () => idOf('a'),
  storeNow: () => clock.now(),
  watch: (listener) => store.onCommit(listener),
  update: async (build) => {
    const entry = { version: 1, epoch: 1, storeTime: clock.now(), transactions: [build(store, clock.now())] } as const;
    return store.apply(store.index + 1, entry).outcomes[0] ?? expect.unreachable('a transaction has an outcome');
  },
};

async function startManager(letter: string) {
  const nodeId = idOf(letter);
  const peers = cluster.node(letter);
  const state = {
    hasSpace: true,
    engine: new Map<string, Buffer>(),
    exportsOfBase: 0,
    served: [] as string[],
    onServe: (): unknown => undefined,
  };
  const replicas: ImageReplicas = new ImageReplicas({
    ...{ nodeId, peers, clock, log, directory: join(root, letter) },
    hasSpace: async () => state.hasSpace,
    engine: {
      findImage: async (id) => (state.engine.has(id) ? { id, repoDigests: [], baseLayer: 'base' } : undefined),
    },
    layers: {
      existingLayers: async () => new Set(),
      saveLayers: (id, isOmitted) => {
        if (!isOmitted(computeDigest(base))) state.exportsOfBase += 1;
        return inChunks(state.engine.get(id) ?? Buffer.of());
      },
    },
    managersFor: () => ['a', 'b', 'c'].filter((other) => other !== letter).map(idOf),
    workers: () => [],
    onChange: (id) => replicator.sync(id),
  });
  const uploads = new ImageUploads(replicas, clock);
  const replicator = new ImageReplicator({
    ...{ nodeId, replicas, clock, log, manager: () => catalog, isWorker: () => false },
    isNeeded: () => expect.unreachable('a manager reads its own state'),
    uploadedBlobs: () => uploads.blobs(),
  });
  const source = (id: string): ImageSource => ({
    ...replicas.source(id),
    read: (digest, inner) => {
      state.served.push(digest);
      state.onServe();
      return replicas.source(id).read(digest, inner);
    },
  });
  serveLayers({ peers, clock, manager: () => catalog, replicas: { source, ensure: replicas.ensure.bind(replicas) } });
  const listener = await cluster.listen(letter, peers);
  store.onCommit((commit) => replicator.onCommit(commit));
  replicator.start();
  const blobs = join(root, letter, 'blobs/sha256');
  const die = () => {
    peers.close('the manager died');
    void listener.close();
  };
  return Object.assign(state, { replicas, replicator, uploads, blobs, die });
}

beforeEach(async () => {
  cluster = await tlsCluster({ a: 'manager', b: 'manager', c: 'manager', o: 'manager', w: 'worker' });
  worker = cluster.node('w');
  root = await mkdtemp(join(tmpdir(), 'ruche-replicas-'));
  [store, clock] = [new Store(), new ManualClock(0)];
  const swarm = clusterObject();
  const ManagerStatus = { Reachability: 'reachable', Addr: '' } as const;
  write(store, [
    put('cluster', swarm),
    ...['a', 'b', 'c'].map((letter) =>
      put('node', { ...nodeObject({ id: idOf(letter), role: 'manager' }), ManagerStatus }),
    ),
  ]);
  managers = { a: await startManager('a'), b: await startManager('b'), c: await startManager('c') };
  for (const { id, archive } of [v1, v2]) managers.a.engine.set(id, archive);
});
afterEach(async () => {
  await Promise.all(Object.values(managers).map(({ replicator }) => replicator.stop()));
  await cluster.close();
  await rm(root, { recursive: true });
});

const entry = (id: string) => store.get('replicatedImage', id)?.Spec;
const replicated = (id: string) => expect.poll(() => entry(id)?.Copies.length, { timeout: 20_000 }).toBe(3);

/** Creates a service with a task on the worker. */
function deploy(image: string, number = 1): void {
  write(store, [put('service', serviceObject({ image }, number))]);
  write(store, [put('task', taskObject(store, { service: `service${number}`, node: idOf('w') }, number))]);
}

/** Lets sweeps run until a value is reached. */
const sweepUntil = <T>(read: () => T | Promise<T>) =>
  expect.poll(
    () => {
      clock.advance(SWEEP_INTERVAL_MS);
      return read();
    },
    { timeout: 20_000, interval: 20 },
  );

/** An engine on the worker that records the blobs of each complete archive. */
function workerEngine(existing: readonly Buffer[] = []) {
  const blobs = new Set<string>();
  const loader: Parameters<typeof loadLayers>[0] = {
    log,
    engine: { findImage: async (id) => (blobs.has(id) ? { id, repoDigests: [] } : undefined) },
    layers: {
      existingLayers: async () => new Set(existing.map(computeDigest)),
      saveLayers: () => expect.unreachable(),
    },
    archives: {
      loadImages: async (archive) => {
        for (const { header } of await readMembers(archive as AsyncIterable<Buffer>))
          blobs.add(header.name.replace('blobs/sha256/', 'sha256:'));
      },
    },
  };
  return { blobs, loader };
}

const from = (letter: string, id: string) => managerSource({ peers: worker, clock }, idOf(letter), id);

test('copies a needed image to all managers, and then only the layers that a new version adds', async () => {
  deploy(v1.id);
  await replicated(v1.id);
  expect(entry(v1.id)).toMatchObject({ Platform: 'linux/amd64', SizeBytes: base.length + top1.length, Failures: [] });
  managers.a.served.length = 0;
  deploy(v2.id, 2);
  await replicated(v2.id);
  expect(new Set(managers.a.served)).toEqual(new Set([v2.id, computeDigest(top2)]));
});

test('exports and copies a layer only once for images that arrive together', async () => {
  // Only the calls below may start transfers.
  for (const { replicator } of Object.values(managers)) await replicator.stop();
  for (const { replicas } of [managers.a, managers.b])
    await Promise.all([v1, v2].map(({ id }) => replicas.ensure(id, 'cluster', signal)));
  expect(managers.a.exportsOfBase).toBe(1);
  expect(managers.a.served.filter((digest) => digest === computeDigest(base))).toHaveLength(1);
  expect([await managers.b.replicas.has(v1.id), await managers.b.replicas.has(v2.id)]).toEqual([true, true]);
});

test('reports the missing bytes of a copy between managers, also to a caller that joins it', async () => {
  const { replicas } = managers.b;
  await replicas.ensure(v1.id, 'cluster', signal);
  const reports: number[][] = [];
  await Promise.all([
    replicas.ensure(v2.id, 'cluster', signal),
    replicas.ensure(v2.id, 'cluster', signal, (...bytes) => reports.push(bytes)),
  ]);
  expect(reports.at(-1)).toEqual([top2.length, top2.length]);
});

test('a worker fetches only the layers that it lacks, also after the source of the image has died', async () => {
  deploy(v1.id);
  await replicated(v1.id);
  managers.a.die();
  managers.b.served.length = 0;
  const { loader } = workerEngine([base]);
  expect(await loadLayers(loader, from('b', v1.id), v1.id, signal)).toBe(v1.id);
  expect(managers.b.served).toEqual([v1.id, computeDigest(top1)]);
});

test('a worker gets neither an image nor a layer that its tasks do not use', async () => {
  deploy(v1.id);
  write(store, [put('service', serviceObject({ image: v2.id }, 2))]);
  await replicated(v2.id);
  await expect(from('a', v2.id).sizes(signal)).rejects.toThrow('no task on this node uses image');
  const read = (id: string) => Array.fromAsync(from('a', id).read(computeDigest(top2), signal));
  await expect(read(v2.id)).rejects.toThrow('no task on this node uses image');
  await expect(read(v1.id)).rejects.toThrow('No such image');
});

test('a worker gets the files of a project only with a task that mounts them', async () => {
  const label = 'ruche.project.directories';
  const ContainerSpec = {
    Image: 'web',
    Labels: { [label]: JSON.stringify([{ Path: './html', Volume: 'html', Kind: 'content', Image: v1.id }]) },
    EnabledLabels: [label] as [typeof label],
    Mounts: [{ Type: 'volume' as const, Source: 'html', Target: '/html' }],
  };
  write(store, [put('service', serviceObject({ spec: { TaskTemplate: { ContainerSpec } } }))]);
  write(store, [put('task', taskObject(store, { node: idOf('b') }, 1))]);
  await replicated(v1.id);
  const read = () => Array.fromAsync(from('a', v1.id).read(computeDigest(top1), signal));
  await expect(read()).rejects.toThrow('no task on this node uses image');
  write(store, [put('task', taskObject(store, { node: idOf('w') }, 2))]);
  expect(Buffer.concat(await read())).toEqual(top1);
});

test.each([
  ['other bytes', layer('owl'), 'verification failed'],
  ['too many bytes', Buffer.concat([top1, top1]), 'is larger than'],
  ['too few bytes', top1.subarray(0, 512), 'verification failed'],
])('a node loads and stores nothing from a source that sends %s for a layer', async (_name, forged, message) => {
  deploy(v1.id);
  await replicated(v1.id);
  const honest = managers.a.replicas.source(v1.id);
  const source: ImageSource = {
    ...honest,
    read: (digest, inner) => (digest === computeDigest(top1) ? inChunks(forged) : honest.read(digest, inner)),
  };
  const { blobs, loader } = workerEngine();
  await expect(loadLayers(loader, source, v1.id, signal)).rejects.toThrow(message);
  expect(blobs.size).toBe(0);
  const empty = await ReplicaStore.open({
    directory: join(root, 'x'),
    clock,
    hasSpace: async () => true,
    onDamaged: () => undefined,
  });
  await expect(empty.copyFrom(source, parseDigest(v1.id, 'the test'), signal)).rejects.toThrow(message);
  expect([await empty.find(v1.id), await readdir(join(root, 'x/tmp'))]).toEqual([undefined, []]);
});

test.each([
  ['corrupt', (path: string) => writeFile(path, layer('owl'))],
  ['deleted', (path: string) => rm(path)],
])('a manager that finds its layer %s fails the transfer and copies the layer again', async (_name, damage) => {
  deploy(v1.id);
  await replicated(v1.id);
  await damage(join(managers.b.blobs, digestHex(computeDigest(top1))));
  const load = () => loadLayers(workerEngine().loader, from('b', v1.id), v1.id, signal);
  await expect(load()).rejects.toThrow('was damaged');
  await expect.poll(() => managers.b.replicas.has(v1.id)).toBe(true);
  expect(await load()).toBe(v1.id);
});

test('reports a full disk, and copies the image when there is space again', async () => {
  managers.c.hasSpace = false;
  deploy(v1.id);
  const failure = { NodeID: idOf('c'), Reason: expect.stringContaining('not enough disk space') };
  await expect
    .poll(() => entry(v1.id), { timeout: 20_000 })
    .toMatchObject({ Copies: [idOf('a'), idOf('b')], Failures: [failure] });
  managers.c.hasSpace = true;
  await sweepUntil(() => entry(v1.id)).toMatchObject({ Copies: ['a', 'b', 'c'].map(idOf), Failures: [] });
});

test('continues from another manager when the source dies during a transfer', async () => {
  await managers.c.replicator.stop();
  deploy(v1.id);
  await expect.poll(() => entry(v1.id)?.Copies.length, { timeout: 20_000 }).toBe(2);
  managers.a.onServe = () => managers.a.served.at(-1) === computeDigest(top1) && managers.a.die();
  await managers.c.replicas.ensure(v1.id, 'cluster', signal);
  expect(managers.b.served).toEqual([v1.id, computeDigest(top1)]);
});

test('reports an image that no node has, and finds it after it has been loaded', async () => {
  managers.a.engine.clear();
  deploy(v1.id);
  const reasons = () => entry(v1.id)?.Failures.map(({ Reason }) => Reason);
  await expect.poll(reasons, { timeout: 20_000 }).toEqual(Array(3).fill('no available node has the image'));
  managers.b.engine.set(v1.id, v1.archive);
  await sweepUntil(() => entry(v1.id)?.Copies.length).toBe(3);
});

test('replicate resolves when a second manager has a copy', async () => {
  await managers.b.replicator.replicate(v1.id, signal);
  expect(entry(v1.id)?.Copies.length).toBeGreaterThanOrEqual(2);
});

test('replicate for a deployment resolves when the catalog has the first copy', async () => {
  await Promise.all([managers.b.replicator.stop(), managers.c.replicator.stop()]);
  await managers.a.replicator.replicate(v1.id, signal, 1);
  expect(entry(v1.id)?.Copies).toEqual([idOf('a')]);
});

test('replicate waits only once for a slow copy, so that two services with one image meet one deadline', async () => {
  // A manager that has stopped copying reports neither a copy nor a failure.
  await Promise.all([managers.b.replicator.stop(), managers.c.replicator.stop()]);
  const { replicator } = managers.a;
  const hasEnded = (wait: Promise<void>) => Promise.race([wait.then(() => true), setImmediate(false)]);
  const first = replicator.replicate(v1.id, signal);
  expect(await hasEnded(first)).toBe(false);
  clock.advance(SECOND_COPY_WAIT_MS);
  await first;
  expect(await hasEnded(replicator.replicate(v1.id, signal))).toBe(true);
  expect(await hasEnded(replicator.replicate(v2.id, signal))).toBe(false);
});

test('removes an unused image after a grace period, but not the layers that a needed image shares', async () => {
  deploy(v1.id);
  deploy(v2.id, 2);
  await Promise.all([replicated(v1.id), replicated(v2.id)]);
  write(store, [{ kind: 'remove', table: 'service', id: 'service1' }]);
  await sweepUntil(() => entry(v1.id)).toBeUndefined();
  expect(clock.now()).toBeGreaterThanOrEqual(UNUSED_COPY_GRACE_MS);
  const remaining = [computeDigest(base), computeDigest(top2), v2.id].map((digest) => digest.slice(7)).sort();
  for (const { blobs } of Object.values(managers))
    await sweepUntil(async () => (await readdir(blobs)).sort()).toEqual(remaining);
  expect(entry(v2.id)?.Copies).toHaveLength(3);
});

const configOf = (layers: readonly Buffer[], architecture = 'amd64') =>
  Buffer.from(JSON.stringify({ os: 'linux', architecture, rootfs: { diff_ids: layers.map(computeDigest) } }));

test("an upload needs only the layers that its own stack lacks, and cannot use another stack's", async () => {
  const { uploads } = managers.a;
  const missing = (stack: string | undefined, ...layers: Buffer[]) =>
    uploads.addImages(store, stack, [configOf(layers)]);
  await uploads.addLayer('shop', computeDigest(base), inChunks(gzipSync(base)), signal);
  expect(await missing('shop', base, top1)).toEqual({ missing: [computeDigest(top1)] });
  await uploads.addLayer('shop', computeDigest(top1), inChunks(top1), signal);
  const stored = await missing('shop', base, top1);
  if (!('images' in stored)) expect.unreachable('all layers were sent');
  write(store, uploadCreation(store, { Name: 'app', Stack: 'shop', Images: stored.images }, undefined, 0).changes);
  await replicated(computeDigest(configOf([base, top1])));
  expect(await missing('shop', base, top2)).toEqual({ missing: [computeDigest(top2)] });
  expect(await missing('blog', base, top2)).toEqual({ missing: [base, top2].map(computeDigest) });
  expect(await missing(undefined, base, top2)).toEqual({ missing: [computeDigest(top2)] });
});

test('rejects an uploaded layer with another digest, and two images for one platform', async () => {
  const { uploads } = managers.a;
  await expect(uploads.addLayer('shop', computeDigest(top1), inChunks(top2), signal)).rejects.toThrow('verification');
  await expect(uploads.addImages(store, 'shop', [configOf([top1]), configOf([top2])])).rejects.toThrow('two images');
  await expect(uploads.addImages(store, 'shop', [configOf([], '\u001b[2J')])).rejects.toThrow('platform is not valid');
});

test("a configuration that is sent as a layer does not become an image with another stack's layers", async () => {
  const { uploads, replicas } = managers.a;
  await uploads.addLayer('blog', computeDigest(base), inChunks(base), signal);
  const config = configOf([base]);
  for (const body of [config, gzipSync(config)])
    await expect(uploads.addLayer('shop', computeDigest(config), inChunks(body), signal)).rejects.toThrow('not a tar');
  expect(await replicas.has(computeDigest(config))).toBe(false);
});

test("the stalled uploads of one stack do not hold up another stack's", async () => {
  const { uploads, replicas } = managers.a;
  const resumed = Promise.withResolvers<void>();
  async function* stall(): AsyncGenerator<Buffer> {
    await resumed.promise;
    yield top1;
  }
  const stalled = Array.from({ length: 8 }, () => uploads.addLayer('shop', computeDigest(top1), stall(), signal));
  await uploads.addLayer('blog', computeDigest(base), inChunks(base), signal);
  const copies = await replicas.store();
  expect([base, top1].map((each) => copies.hasBlob(computeDigest(each)))).toEqual([true, false]);
  resumed.resolve();
  await Promise.all(stalled);
});

test('keeps the layers of an unfinished upload for an hour', async () => {
  const { uploads, blobs } = managers.a;
  await uploads.addLayer('shop', computeDigest(base), inChunks(base), signal);
  clock.advance(UNFINISHED_UPLOAD_MS - 10 * SWEEP_INTERVAL_MS);
  await sweepUntil(() => readdir(blobs)).toEqual([]);
  expect(clock.now()).toBeGreaterThanOrEqual(UNFINISHED_UPLOAD_MS);
});

test('the limit on uploads counts the uncompressed layers of each stack', async () => {
  const limit = { view: store, maxBytes: base.length + top1.length - 1 };
  const add = (stack: string, layer: Buffer) =>
    managers.a.uploads.addLayer(stack, computeDigest(layer), inChunks(gzipSync(layer)), signal, limit);
  await add('shop', base);
  await expect(add('shop', top1)).rejects.toThrow('ruche.limits.stack-uploads');
  await add('blog', top1);
});
