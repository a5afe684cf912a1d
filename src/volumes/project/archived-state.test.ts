// @slow

import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { BARE_HEADER, END_OF_ARCHIVE, encodeComment, encodeHeader, readTar } from '../../images/tar/index.ts';
import { MAX_PROJECT_ENTRIES } from '../../model/index.ts';
import { decodeArchivedState, encodeArchivedState, hasArchivedState } from './archived-state.ts';

const files = Buffer.concat([encodeHeader({ ...BARE_HEADER, name: 'file' }), END_OF_ARCHIVE]);

function archiveWith(paths: readonly string[]): Buffer {
  const root = { path: '', kind: 'directory', mode: 0o755, content: '', sizeBytes: 0 } as const;
  const entries = [
    root,
    ...paths.map((path) => ({ ...root, path, kind: 'file' as const, content: hash('sha256', path) })),
  ];
  const blocks = encodeArchivedState({ bases: [{ version: '1', entries }], hasUntracked: false });
  return Buffer.concat([blocks ?? expect.unreachable(), files]);
}

test('the listing of the largest directory fits, and both tar and an import skip it', async () => {
  const input = archiveWith(Array.from({ length: MAX_PROJECT_ENTRIES - 1 }, (_, at) => `file-${at}.php`));
  expect(decodeArchivedState(input)?.bases[0]?.entries.length).toBe(MAX_PROJECT_ENTRIES);
  expect(execFileSync('tar', ['-t'], { input, encoding: 'utf8' })).toBe('file\n');
  expect(await Array.fromAsync(readTar(Readable.from([input])), ({ header }) => header.name)).toEqual(['file']);
});

test('other archives have no state', () => {
  for (const start of [files, encodeComment('a commit'), Buffer.alloc(0)])
    expect(decodeArchivedState(start)).toBeUndefined();
});

test('the start of an archive shows whether it has a state', async () => {
  async function* endless(start: Buffer) {
    yield start;
    for (;;) yield Buffer.alloc(65_536);
  }
  expect(await hasArchivedState(endless(archiveWith(['file'])))).toBe(true);
  expect(await hasArchivedState(endless(files))).toBe(false);
});

test('a listing cannot name a path outside of the volume', () => {
  expect(() => decodeArchivedState(archiveWith(['../escape']))).toThrow('do not form a tree');
});
