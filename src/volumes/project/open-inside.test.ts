import { closeSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openInside } from './open-inside.ts';

/** Reads `link` in a volume. The node has the directory `present` beside that volume. */
function readThrough(target: string): string {
  const node = mkdtempSync(join(tmpdir(), 'ruche-subpath-'));
  onTestFinished(() => rmSync(node, { recursive: true }));
  const volume = join(node, 'volume');
  mkdirSync(join(volume, 'conf'), { recursive: true });
  mkdirSync(join(node, 'present'));
  writeFileSync(join(volume, 'conf/file'), 'content');
  symlinkSync(target.replace('NODE', node), join(volume, 'link'));
  const fd = openInside(volume, 'link');
  onTestFinished(() => closeSync(fd));
  return readFileSync(`/proc/self/fd/${fd}`, 'utf8');
}

test('follows links that stay in the volume', () => {
  expect(readThrough('conf/../conf/./file')).toBe('content');
  expect(() => readThrough('conf/missing')).toThrow('cannot open link in the volume: ENOENT');
  expect(() => readThrough('link')).toThrow('too many symbolic links');
});

test.for(['NODE/NAME', '../NAME', 'conf/../../NAME/x', '../NAME/../volume/conf/file'])(
  'fails in the same way for %s, whether or not the node has that path',
  (target) => {
    for (const name of ['present', 'absent'])
      expect(() => readThrough(target.replace('NAME', name))).toThrow(
        /^a symbolic link leads from link out of the volume$/,
      );
  },
);
