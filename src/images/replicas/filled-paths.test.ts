import { Readable } from 'node:stream';
import { pack } from 'tar-stream';
import { expect, test } from 'vitest';
import { findFilledPaths } from './filled-paths.ts';

function layer(names: readonly string[]): () => AsyncIterable<Buffer> {
  return () => {
    const archive = pack();
    for (const name of names) archive.entry({ name, type: name.endsWith('/') ? 'directory' : 'file' }, '');
    archive.finalize();
    return Readable.from(archive);
  };
}

test.each([
  ['a file in a lower layer', [['app/data/a/b'], ['other']], true],
  ['only directories and placeholders', [['app/data/', 'app/data/a/', 'app/data/.gitkeep', 'app/database']], false],
  ['a file whose parent was deleted', [['app/data/a'], ['.wh.app']], false],
  ['a directory that was emptied', [['app/data/a'], ['app/data/.wh..wh..opq']], false],
  ['a directory that was emptied and filled', [['app/data/.wh..wh..opq', 'app/data/b']], true],
])('tells whether a directory has files: %s', async (_name, layers, isFilled) => {
  expect(await findFilledPaths(layers.map(layer), ['/app/data'])).toEqual(isFilled ? ['/app/data'] : []);
});
