import { Readable } from 'node:stream';
import { pack } from 'tar-stream';
import { expect, test } from 'vitest';
import { findChangedPaths, type ReadableLayer } from './changed-paths.ts';

/** Each entry is `NAME` or `NAME=CONTENT`. */
function layer(entries: readonly string[]): ReadableLayer {
  const open = () => {
    const archive = pack();
    for (const [name = '', content = ''] of entries.map((entry) => entry.split('=')))
      archive.entry({ name, type: name.endsWith('/') ? 'directory' : 'file' }, content);
    archive.finalize();
    return Readable.from(archive);
  };
  return { digest: entries.join(), open };
}

test.each([
  ['a file in a lower layer', [['app/data/a/b'], ['other']], true],
  ['only directories and placeholders', [['app/data/', 'app/data/a/', 'app/data/.gitkeep', 'app/database']], false],
  ['a file whose parent was deleted', [['app/data/a'], ['.wh.app']], false],
  ['a directory that was emptied', [['app/data/a'], ['app/data/.wh..wh..opq']], false],
  ['a directory that was emptied and filled', [['app/data/.wh..wh..opq', 'app/data/b']], true],
])('without an earlier image, tells whether a directory has files: %s', async (_name, layers, isFilled) => {
  expect(await findChangedPaths(layers.map(layer), [], ['/app/data'])).toEqual(isFilled ? ['/app/data'] : []);
});

test.each([
  ['other content', ['app/data/a=2', 'app/data/b'], true],
  ['another name', ['app/data/c=1', 'app/data/b'], true],
  ['fewer files', ['app/data/b'], true],
  ['the same files beside new code', ['app/data/b', 'app/code', 'app/data/a=1'], false],
])('compares a directory with that of an earlier image, without their common base: %s', async (_name, top, differs) => {
  const base = { digest: 'base', open: () => expect.unreachable() };
  const earlier = [base, layer(['app/data/a=1', 'app/data/b'])];
  expect(await findChangedPaths([base, layer(top)], earlier, ['/app/data'])).toEqual(differs ? ['/app/data'] : []);
});
