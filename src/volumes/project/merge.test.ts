// @slow

import { hash } from 'node:crypto';
import * as fs from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { BARE_HEADER, encodeHeader, padding } from '../../images/tar/index.ts';
import { isProjectManifest, type ProjectEntry } from '../../model/index.ts';
import { findChanges, parentOf } from './changes.ts';
import { findConflicts, merge } from './merge.ts';

type Files = Readonly<Record<string, string>>;

let root: string;
beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'ruche-merge-'));
});
afterEach(() => fs.rmSync(root, { recursive: true }));

function entriesOf(files: Files): ProjectEntry[] {
  const paths = new Set(Object.keys(files));
  for (const path of paths) paths.add(parentOf(path));
  return [...paths].sort().map((path) => {
    const text = files[path];
    return {
      path,
      kind: text === undefined ? 'directory' : 'file',
      mode: 0o755,
      content: text ? hash('sha256', text) : '',
      sizeBytes: text?.length ?? 0,
    };
  });
}

async function* archiveOf(files: Files): AsyncGenerator<Buffer> {
  for (const text of Object.values(files))
    yield Buffer.concat([
      encodeHeader({ ...BARE_HEADER, name: hash('sha256', text), sizeBytes: text.length }),
      Buffer.from(text),
      padding(text.length),
    ]);
}

/** Returns the conflicts. */
async function update(
  bases: readonly Files[],
  next: Files,
  { overwrites = false, sent = next } = {},
): Promise<string[]> {
  const changes = findChanges(bases.map(entriesOf), entriesOf(next));
  const conflicts = findConflicts(root, changes);
  await merge(root, { changes, user: userInfo(), kept: overwrites ? [] : conflicts }, archiveOf(sent));
  return conflicts;
}

function setFiles(files: Files): void {
  for (const name of fs.readdirSync(root)) fs.rmSync(join(root, name), { recursive: true });
  for (const [path, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(join(root, path)), { recursive: true });
    fs.writeFileSync(join(root, path), text);
  }
}

function actualFiles(): Files {
  const paths = fs
    .readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((path) => fs.lstatSync(join(root, path)).isFile());
  return Object.fromEntries(paths.map((path) => [path, fs.readFileSync(join(root, path), 'utf8')]));
}

const versions: Files[] = [
  {},
  { a: '' },
  { a: '1' },
  { a: '2' },
  { 'a/b': '1' },
  { 'a/b': '2', 'a/c': '2' },
  { 'a/b/c': '1' },
];
const pairs = versions.flatMap((base) => versions.map((next) => ({ base, next })));

test('any version can follow any other, also after an interrupted update', async () => {
  for (const { base, next } of pairs) {
    setFiles({ ...base, own: 'data' });
    expect(await update([base], next)).toEqual([]);
    expect(actualFiles()).toEqual({ ...next, own: 'data' });
    expect(await update([base, next], base)).toEqual([]);
    expect(actualFiles()).toEqual({ ...base, own: 'data' });
  }
});

test.each(['a', 'a/b', 'a/own', 'a/b/c'])(
  "the application's file %s is replaced only on request, and only if it is a conflict",
  async (path) => {
    for (const { base, next } of pairs) {
      setFiles({ [path]: 'x' });
      const conflicts = await update([base], next);
      expect(actualFiles()[path]).toBe('x');
      await update([base], next, { overwrites: true });
      expect(actualFiles()[path] === 'x').toBe(conflicts.length === 0);
    }
  },
);

test('nothing is written or deleted through a link', async () => {
  setFiles({ 'own/b': '1' });
  fs.symlinkSync('own', join(root, 'a'));
  expect(await update([{ 'a/b': '1' }], { 'a/c': '2' }, { overwrites: true })).toEqual(['a']);
  expect(actualFiles()).toEqual({ 'own/b': '1', 'a/c': '2' });
});

test('an incomplete download changes nothing', async () => {
  setFiles({ a: '1' });
  await expect(update([{ a: '1' }], { b: '2', c: '3' }, { sent: { b: '2' } })).rejects.toThrow('incomplete');
  expect(fs.readdirSync(root)).toEqual(['a']);
});

test.each(['..', '../a', '/a', 'a/', 'a/b', 'a', 'missing/b'])(
  'a manifest with the file a cannot have the path %s',
  (path) => {
    const entries = entriesOf({ a: '1' });
    expect(isProjectManifest({ stack: 'shop', entries })).toBe(true);
    expect(isProjectManifest({ stack: 'shop', entries: [...entries, { ...entries[1], path }] })).toBe(false);
  },
);
