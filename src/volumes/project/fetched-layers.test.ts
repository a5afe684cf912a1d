import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { neverAborted } from '../../../test/support/images/store.ts';
import { computeDigest } from '../../images/index.ts';
import { FetchedLayers } from './fetched-layers.ts';

const fail = () => expect.unreachable('nothing is logged');
const digestOf = (content: string) => computeDigest(Buffer.from(content));

async function setUp() {
  const parent = await mkdtemp(join(tmpdir(), 'ruche-fetched-'));
  onTestFinished(() => rm(parent, { recursive: true }));
  const [directory, clock] = [join(parent, 'layers'), new ManualClock()];
  /** What the managers have, by digest. */
  const blobs = new Map<string, string>();
  const sizesByImage = new Map<string, number[]>();
  const addImage = (...layers: string[]) => {
    const rootfs = { type: 'layers', diff_ids: layers.map(digestOf) };
    const config = JSON.stringify({ os: 'linux', architecture: 'unknown', rootfs });
    for (const content of [config, ...layers]) blobs.set(digestOf(content), content);
    sizesByImage.set(
      digestOf(config),
      [config, ...layers].map(({ length }) => length),
    );
    return digestOf(config);
  };
  const fetched = new FetchedLayers({
    directory,
    clock,
    limits: { clock, thresholds: { diskPressurePercent: 0, diskPressureBytes: 0 } },
    log: { debug: fail, info: fail, warn: fail, error: fail },
    async openImage(id) {
      const [configBytes = 0, ...layerBytes] = sizesByImage.get(id) ?? [];
      return {
        sizes: async () => ({ configBytes, layerBytes }),
        read: (digest) => Readable.from([Buffer.from(blobs.get(digest) ?? '')]),
      };
    },
  });
  const read = async (image: string, layer: string) =>
    text((await fetched.openImage(image, neverAborted)).read(digestOf(layer), neverAborted));
  return { fetched, directory, clock, blobs, addImage, read };
}

test('only the new layers are fetched, and they need no manager until they expire', async () => {
  const { fetched, directory, clock, blobs, addImage, read } = await setUp();
  const [present, image] = [addImage('shared'), addImage('shared', 'new')];
  await fetched.fetch({ image, present }, neverAborted);
  blobs.clear();
  expect([await read(image, 'shared'), await read(image, 'new')]).toEqual(['', 'new']);
  clock.advance(3_600_000);
  await expect.poll(() => existsSync(directory)).toBe(false);
});

test('a damaged layer fails the download, and is not kept', async () => {
  const { fetched, blobs, addImage, read } = await setUp();
  const image = addImage('good');
  blobs.set(digestOf('good'), 'evil');
  await expect(fetched.fetch({ image }, neverAborted)).rejects.toThrow();
  blobs.set(digestOf('good'), 'good');
  expect(await read(image, 'good')).toBe('good');
});
