// @slow

import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { buildArchive, dockerSaveArchive, member, readMembers } from '../../test/support/images/archive.ts';
import { idOf, tlsCluster } from '../../test/support/rpc/tls-cluster.ts';
import { imageExists, imageFetch, nodeRole, rpcError } from '../rpc/index.ts';
import { IDLE_TIMEOUT_MS } from './byte-streams.ts';
import { ImageSearch, MAX_BACKOFF_FACTOR, MISS_CACHE_MS } from './image-search.ts';

const { archive, id } = dockerSaveArchive(['made-there:1'], [buildArchive([member('true')])]);
const forged = dockerSaveArchive(['made-there:1'], [buildArchive([member('false')])]).archive;

let cluster: Awaited<ReturnType<typeof tlsCluster>>;
let clock: ManualClock;
let search: ImageSearch;
let queried: string[];
/** The workers from which an archive was requested. */
let opened: string[];
let onLoad: () => void;
let warnings: string[];
/** The file names in each archive that the store received completely. */
let loaded: string[][];
beforeEach(async () => {
  cluster = await tlsCluster({ m: 'manager', a: 'worker', b: 'worker', c: 'worker' });
  [clock, queried, warnings, loaded] = [new ManualClock(0), [], [], []];
  [opened, onLoad] = [[], () => undefined];
  const peers = cluster.node('m');
  peers.handleCall(nodeRole, () => ({ isManager: false }));
  await cluster.listen('m', peers);
  const addArchive = async (_id: string, input: AsyncIterable<Buffer>) => {
    onLoad();
    loaded.push((await readMembers(input)).map(({ header }) => header.name));
  };
  const log = { info: () => undefined, warn: (fields: object) => void warnings.push(JSON.stringify(fields)) };
  search = new ImageSearch({
    nodeId: idOf('m'),
    peers,
    addArchive,
    clock,
    log,
    workers: () => ['a', 'b', 'c'].map(idOf),
  });
});
afterEach(() => cluster.close());

const fetchImage = async () => (await search.fetch(id)).isAvailable;

/**
 * Connects a worker. It serves the buffer for every ID, claims to have the image but sends nothing (`silence`), or has
 * no image.
 */
async function worker(letter: string, content?: Buffer | 'silence'): Promise<void> {
  const peers = cluster.node(letter);
  peers.handleCall(imageExists, () => {
    queried.push(letter);
    return { exists: content !== undefined };
  });
  peers.handleStream(imageFetch, async (stream) => {
    opened.push(letter);
    if (!Buffer.isBuffer(content)) return;
    await stream.send(content);
    stream.end();
  });
  await peers.call(idOf('m'), nodeRole, undefined);
}

test('skips and logs a worker that sends a forged archive, and shares one search between callers', async () => {
  await Promise.all([worker('a'), worker('b', forged), worker('c', archive)]);
  expect(await Promise.all([fetchImage(), fetchImage()])).toEqual([true, true]);
  expect(queried.sort()).toEqual(['a', 'b', 'c']);
  expect(loaded.map((names) => names.length)).toEqual([3]);
  expect(warnings).toEqual([expect.stringMatching(`${idOf('b')}.*does not contain`)]);
});

/** Resolves when the archive has been requested from the silent worker. */
const waitForArchiveRequest = () => expect.poll(() => opened).toContain('a');

test('times out a worker that sends nothing, and then skips it for much longer', async () => {
  await Promise.all([worker('a', 'silence'), worker('b', archive)]);
  const fetching = fetchImage();
  await waitForArchiveRequest();
  clock.advance(IDLE_TIMEOUT_MS);
  expect(await fetching).toBe(true);
  expect(warnings).toEqual([expect.stringContaining('took longer than 5 min')]);
  clock.advance(IDLE_TIMEOUT_MS * (MAX_BACKOFF_FACTOR - 1));
  expect(await fetchImage()).toBe(true);
  expect(opened).toEqual(['a', 'b', 'b', 'b', 'b']);
});

test('retries a failed transfer on the next search, with increasing backoff', async () => {
  await worker('a', archive);
  onLoad = () => {
    clock.advance(60_000);
    throw new Error('no space left on device');
  };
  for (const waitMs of [MISS_CACHE_MS, 60_000, 180_000]) {
    expect(await fetchImage()).toBe(false);
    clock.advance(waitMs);
  }
  expect(warnings.map((fields) => JSON.parse(fields).backoffMs)).toEqual([0, 60_000, 180_000]);
  onLoad = () => undefined;
  expect(await fetchImage()).toBe(true);
});

test('close aborts a transfer without waiting for the worker', async () => {
  await Promise.all([worker('a', 'silence'), worker('b', archive)]);
  const fetching = fetchImage();
  await waitForArchiveRequest();
  await search.close();
  expect([await fetching, opened]).toEqual([false, ['a']]);
});

test('caches a failed search for a while', async () => {
  await worker('a');
  expect([await fetchImage(), await fetchImage(), queried]).toEqual([false, false, ['a']]);
  await worker('b', archive);
  clock.advance(MISS_CACHE_MS);
  expect(await fetchImage()).toBe(true);
});

test('reports a transfer error, also during backoff, but no error for an image that no worker has', async () => {
  expect(await search.fetch(id)).toEqual({ isAvailable: false });
  clock.advance(MISS_CACHE_MS);
  await worker('a', archive);
  onLoad = () => {
    clock.advance(60_000);
    throw rpcError('call-rejected', { text: 'no space\n\u001bleft' });
  };
  const messages: unknown[] = [];
  for (const waitMs of [0, MISS_CACHE_MS, MISS_CACHE_MS, 0]) {
    messages.push((await search.fetch(id)).failure?.message);
    clock.advance(waitMs);
  }
  const prefix = `from node ${idOf('a')} to ${idOf('m')}:`;
  const reason = rpcError('call-rejected', { text: 'no space  left' }).message;
  const full = `${prefix} ${reason}`;
  expect(messages).toEqual([full, full, full, `${prefix} backing off after an earlier error: ${reason}`]);
});
