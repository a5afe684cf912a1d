import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { archiveOf, member, membersOf, savedByDocker } from '../../../test/support/engine/embedded/images/archive.ts';
import { idOf, tlsCluster } from '../../../test/support/rpc/tls-cluster.ts';
import type { EngineImage } from '../../engine/index.ts';
import { imageById, imageHeld, nodeRole, rpcError } from '../../rpc/index.ts';
import { ImageSearch, MISS_MEMORY_MS, SHUN_FACTOR, SILENCE_MS } from './image-search.ts';

const { archive, id } = savedByDocker(['made-there:1'], [archiveOf([member('true')])]);
const forged = savedByDocker(['made-there:1'], [archiveOf([member('false')])]).archive;

let cluster: Awaited<ReturnType<typeof tlsCluster>>;
let clock: ManualClock;
let search: ImageSearch;
let asked: string[];
/** The workers that were asked for an archive. */
let opened: string[];
let isFound: boolean;
let onLoad: () => void;
let warned: string[];
/** The names of the files of each archive that came to the engine whole. */
let loaded: string[][];
beforeEach(async () => {
  cluster = await tlsCluster({ m: 'manager', a: 'worker', b: 'worker', c: 'worker' });
  [clock, asked, warned, loaded] = [new ManualClock(0), [], [], []];
  [opened, isFound, onLoad] = [[], true, () => undefined];
  const engine = { findImage: async () => (isFound ? ({ id } as EngineImage) : undefined) };
  const peers = cluster.node('m');
  peers.answer(nodeRole, () => ({ isManager: false }));
  await cluster.listen('m', peers);
  const loadImages = async (given: AsyncIterable<Uint8Array>) => {
    onLoad();
    loaded.push((await membersOf(given as AsyncIterable<Buffer>)).map(({ header }) => header.name));
  };
  const log = { info: () => undefined, warn: (facts: object) => void warned.push(JSON.stringify(facts)) };
  search = new ImageSearch({
    nodeId: idOf('m'),
    peers,
    engine,
    archives: { loadImages },
    clock,
    log,
    workers: () => ['a', 'b', 'c'].map(idOf),
  });
});
afterEach(() => cluster.close());

const bring = async () => (await search.bring(id)).isHere;

/** Connects a worker that has these bytes for every id, or says so and sends nothing, or has no image. */
async function worker(letter: string, has?: Buffer | 'silence'): Promise<void> {
  const peers = cluster.node(letter);
  peers.answer(imageHeld, () => {
    asked.push(letter);
    return { isHeld: has !== undefined };
  });
  peers.accept(imageById, async (stream) => {
    opened.push(letter);
    if (!Buffer.isBuffer(has)) return;
    await stream.send(has);
    stream.end();
  });
  await peers.call(idOf('m'), nodeRole, undefined);
}

test('who lies is passed over and named, and those who wait for the same image share one search', async () => {
  await Promise.all([worker('a'), worker('b', forged), worker('c', archive)]);
  expect(await Promise.all([bring(), bring()])).toEqual([true, true]);
  expect(asked.sort()).toEqual(['a', 'b', 'c']);
  expect(loaded.map((names) => names.length)).toEqual([3]);
  expect(warned).toEqual([expect.stringMatching(`${idOf('b')}.*is not in it`)]);
});

/** Resolves when a silent worker has been asked for its archive. */
const untilAwaited = () => expect.poll(() => opened).toContain('a');

test('who sends nothing is given up, and passed over for much longer', async () => {
  await Promise.all([worker('a', 'silence'), worker('b', archive)]);
  const brought = bring();
  await untilAwaited();
  clock.advance(SILENCE_MS);
  expect(await brought).toBe(true);
  expect(warned).toEqual([expect.stringContaining(`took longer than ${SILENCE_MS} ms`)]);
  clock.advance(SILENCE_MS * (SHUN_FACTOR - 1));
  expect(await bring()).toBe(true);
  expect(opened).toEqual(['a', 'b', 'b', 'b', 'b']);
});

test('a transfer that breaks is tried again with the next search, and ever more seldom while it keeps breaking', async () => {
  await worker('a', archive);
  onLoad = () => {
    clock.advance(60_000);
    throw new Error('no space left on device');
  };
  for (const waitMs of [MISS_MEMORY_MS, 60_000, 180_000]) {
    expect(await bring()).toBe(false);
    clock.advance(waitMs);
  }
  expect(warned.map((facts) => JSON.parse(facts).passedOverMs)).toEqual([0, 60_000, 180_000]);
  onLoad = () => undefined;
  expect(await bring()).toBe(true);
});

test('a manager that stops waits for no worker', async () => {
  await Promise.all([worker('a', 'silence'), worker('b', archive)]);
  const brought = bring();
  await untilAwaited();
  await search.close();
  expect([await brought, opened]).toEqual([false, ['a']]);
});

test('what the engine does not know by its id afterwards was not brought', async () => {
  isFound = false;
  await worker('a', archive);
  expect([await bring(), await bring(), loaded.length]).toEqual([false, false, 1]);
});

test('after a search in vain the workers are left alone for a while', async () => {
  await worker('a');
  expect([await bring(), await bring(), asked]).toEqual([false, false, ['a']]);
  await worker('b', archive);
  clock.advance(MISS_MEMORY_MS);
  expect(await bring()).toBe(true);
});

test('who asks is told what went wrong, also while the worker is passed over; of an image that nobody has there is nothing to tell', async () => {
  expect(await search.bring(id)).toEqual({ isHere: false });
  clock.advance(MISS_MEMORY_MS);
  await worker('a', archive);
  onLoad = () => {
    clock.advance(60_000);
    throw rpcError('call-refused', { text: 'no space\n\u001bleft' });
  };
  const told: unknown[] = [];
  for (const waitMs of [0, MISS_MEMORY_MS, MISS_MEMORY_MS, 0]) {
    told.push((await search.bring(id)).failure?.message);
    clock.advance(waitMs);
  }
  const from = `from node ${idOf('a')} to ${idOf('m')}:`;
  const why = rpcError('call-refused', { text: 'no space  left' }).message;
  const full = `${from} ${why}`;
  expect(told).toEqual([full, full, full, `${from} not tried for now, after: ${why}`]);
});
