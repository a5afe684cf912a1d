import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, expect, test } from 'vitest';
import { FileWorker } from './file-worker.ts';

const worker = new FileWorker();
let directory = '';
const at = (...names: string[]) => join(directory, ...names);
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'ruche-file-worker-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));
afterAll(() => worker.close());

test('makes directories, links and files, in order', async () => {
  await worker.perform([
    { kind: 'directory', path: at('a'), mode: 0o700 },
    { kind: 'directory', path: at('a/b'), mode: 0o755 },
    { kind: 'link', path: at('a/l'), target: '/somewhere' },
    { kind: 'file', path: at('a/b/text'), text: 'content', mode: 0o640 },
  ]);
  expect(statSync(at('a')).mode & 0o777).toBe(0o700);
  expect(readlinkSync(at('a/l'))).toBe('/somewhere');
  expect(readFileSync(at('a/b/text'), 'utf8')).toBe('content');
  expect(statSync(at('a/b/text')).mode & 0o777).toBe(0o640);
});

test.each([true, false])('replaces a file whole, readable for its owner only (name synced: %s)', async (syncsName) => {
  const path = at('state');
  for (const text of ['a long first content', 'second'])
    await worker.perform([{ kind: 'replace', path, text, syncsName }]);
  expect(readFileSync(path, 'utf8')).toBe('second');
  expect(statSync(path).mode & 0o777).toBe(0o600);
  expect(readdirSync(directory)).toEqual(['state']);
});

test('a failure ends its order, leaves what was done before, and names code and path', async () => {
  const order = worker.perform([
    { kind: 'file', path: at('first'), text: '', mode: 0o600 },
    { kind: 'file', path: at('none/second'), text: '', mode: 0o600 },
    { kind: 'file', path: at('third'), text: '', mode: 0o600 },
  ]);
  await expect(order).rejects.toMatchObject({
    code: 'engine-files-failed',
    params: { systemCode: 'ENOENT', path: at('none/second') },
  });
  expect(readdirSync(directory)).toEqual(['first']);
});

test('a replacement that fails leaves the content before', async () => {
  writeFileSync(at('state'), 'before');
  // A directory in the draft's place can't be opened for writing.
  mkdirSync(at('.state.new'));
  const order = worker.perform([{ kind: 'replace', path: at('state'), text: 'after', syncsName: true }]);
  await expect(order).rejects.toMatchObject({ params: { systemCode: 'EISDIR' } });
  expect(readFileSync(at('state'), 'utf8')).toBe('before');
});

test('removal and renaming take what is there, and nothing is no failure', async () => {
  mkdirSync(at('bundle/upper/deep'), { recursive: true });
  writeFileSync(at('bundle/upper/deep/file'), 'x');
  writeFileSync(at('file'), 'x');
  await worker.perform([
    { kind: 'rename', path: at('bundle'), to: at('doomed') },
    { kind: 'remove-directory', path: at('doomed') },
    { kind: 'remove-file', path: at('file') },
    { kind: 'sync', path: directory },
  ]);
  expect(readdirSync(directory)).toEqual([]);
  await worker.perform([
    { kind: 'rename', path: at('bundle'), to: at('doomed') },
    { kind: 'remove-directory', path: at('doomed') },
    { kind: 'remove-file', path: at('file') },
  ]);
});

test('orders at once are all carried out, and share the syncs of a directory', async () => {
  const names = Array.from({ length: 50 }, (_, n) => `file${n}`);
  await Promise.all(
    names.map((name) =>
      worker.perform([
        { kind: 'file', path: at(name), text: name, mode: 0o600 },
        { kind: 'sync', path: directory },
      ]),
    ),
  );
  expect(readdirSync(directory)).toHaveLength(50);
  await expect(worker.perform([{ kind: 'sync', path: at('none') }])).rejects.toMatchObject({
    params: { systemCode: 'ENOENT' },
  });
  await worker.perform([{ kind: 'sync', path: directory }]);
});

test('a thread that was ended tells who waits, and the next order has a new one', async () => {
  const own = new FileWorker();
  const waiting = own.perform([{ kind: 'file', path: at('lost'), text: '', mode: 0o600 }]);
  const [, refused] = await Promise.allSettled([own.close(), waiting]);
  if (refused.status === 'rejected') expect(refused.reason).toMatchObject({ code: 'engine-tool-failed' });
  await own.perform([{ kind: 'file', path: at('next'), text: '', mode: 0o600 }]);
  await own.close();
  expect(existsSync(at('next'))).toBe(true);
});

test('a write for which the disk has no room says where', async () => {
  const writing = worker.perform([
    { kind: 'directory', path: at('before'), mode: 0o700 },
    { kind: 'file', path: '/dev/full', text: 'x', mode: 0o600 },
  ]);
  await expect(writing).rejects.toThrow('no space left on device: free some on the disk that holds /dev/full');
});
