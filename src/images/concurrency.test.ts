// @slow

import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { buildArchive } from '../../test/support/images/archive.ts';
import { neverAborted, singleChunk, testStore } from '../../test/support/images/store.ts';
import { randomCases } from '../../test/support/tier.ts';
import { RucheError } from '../base/index.ts';

// Use few bodies and names, so that operations collide on the same layers and tags.
const operation = fc.record({
  kind: fc.constantFrom('import', 'import', 'tag', 'remove', 'force', 'prune'),
  body: fc.constantFrom('one', 'two'),
  name: fc.constantFrom('a:1', 'b:1', 'c:1'),
  other: fc.constantFrom('a:1', 'b:1', 'c:1'),
});

test('keeps every listed image complete and leaves no garbage after concurrent operations', async () => {
  await fc.assert(
    fc.property(fc.array(operation, { minLength: 4, maxLength: 14 }), async (operations) => {
      const store = await testStore();
      try {
        const images = await store.open();
        const outcomes = await Promise.allSettled(
          operations.map(async ({ kind, body, name, other }) => {
            if (kind === 'tag') return await images.tag(name, other);
            if (kind === 'remove' || kind === 'force') return await images.remove(name, { force: kind === 'force' });
            if (kind === 'prune') return await images.prune(new Map([['dangling', ['false']]]));
            return await images.import(singleChunk(buildArchive([{ name: 'file', body }])), {
              reference: name,
              signal: neverAborted,
            });
          }),
        );
        for (const outcome of outcomes) {
          if (outcome.status === 'rejected') expect(outcome.reason).toMatchObject({ code: 'image-unknown' });
        }
        await images.collectGarbage();
        const listed = images.list();
        for (const { Id } of listed) {
          const [layer = ''] = (await images.resolve(Id))?.layers ?? [];
          expect(await readFile(join(layer, 'file'), 'utf8')).toMatch(/one|two/);
        }
        const layers = new Set(listed.flatMap(({ Id }) => images.inspect(Id).RootFS.Layers ?? []));
        expect(await readdir(join(store.directory, 'l'))).toHaveLength(layers.size);
        expect(await readdir(join(store.directory, 'blobs/sha256'))).toHaveLength(layers.size + listed.length);
        expect(await readdir(join(store.directory, 'tmp'))).toEqual([]);
        const reopened = await store.open();
        expect(reopened.list()).toEqual(listed);
        expect(store.warnings).toEqual([]);
      } finally {
        await store.remove();
      }
    }),
    { numRuns: randomCases(15) },
  );
});

test('rejects invalid requests with a RucheError instead of a plain error', async () => {
  const store = await testStore();
  try {
    const images = await store.open();
    const outcomes = await Promise.allSettled([
      images.remove('nothere'),
      images.tag('nothere', 'x'),
      images.pull('Bad Name', { signal: neverAborted }),
      images.load(singleChunk(Buffer.alloc(0)), { signal: neverAborted }),
      images.import(singleChunk(Buffer.alloc(0)), { changes: ['RUN x'], signal: neverAborted }),
      images.import(singleChunk(Buffer.alloc(0)), { platform: 'a/b/c/d', signal: neverAborted }),
    ]);
    expect(() => images.save(['nothere'], neverAborted)).toThrow('No such image: nothere:latest');
    for (const outcome of outcomes)
      expect(outcome).toMatchObject({ status: 'rejected', reason: expect.any(RucheError) });
  } finally {
    await store.remove();
  }
});
