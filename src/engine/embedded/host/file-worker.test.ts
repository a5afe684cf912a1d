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
const tempPath = (...names: string[]) => join(directory, ...names);
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'ruche-file-worker-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));
afterAll(() => worker.close());

test('creates directories, links and files in order', async () => {
  await worker.perform([
    { kind: 'directory', path: tempPath('a'), mode: 0o700 },
    { kind: 'directory', path: tempPath('a/b'), mode: 0o755 },
    { kind: 'link', path: tempPath('a/l'), target: '/somewhere' },
    { kind: 'file', path: tempPath('a/b/text'), text: 'content', mode: 0o640 },
  ]);
  expect(statSync(tempPath('a')).mode & 0o777).toBe(0o700);
  expect(readlinkSync(tempPath('a/l'))).toBe('/somewhere');
  expect(readFileSync(tempPath('a/b/text'), 'utf8')).toBe('content');
  expect(statSync(tempPath('a/b/text')).mode & 0o777).toBe(0o640);
});

test.each([true, false])(
  'replaces a file atomically with owner-only permissions (directory synced: %s)',
  async (syncDirectory) => {
    const path = tempPath('state');
    for (const text of ['a long first content', 'second'])
      await worker.perform([{ kind: 'replace', path, text, syncDirectory }]);
    expect(readFileSync(path, 'utf8')).toBe('second');
    expect(statSync(path).mode & 0o777).toBe(0o600);
    expect(readdirSync(directory)).toEqual(['state']);
  },
);

test('stops at the first failure, keeps earlier steps, and reports the code and path', async () => {
  const request = worker.perform([
    { kind: 'file', path: tempPath('first'), text: '', mode: 0o600 },
    { kind: 'file', path: tempPath('none/second'), text: '', mode: 0o600 },
    { kind: 'file', path: tempPath('third'), text: '', mode: 0o600 },
  ]);
  await expect(request).rejects.toMatchObject({
    code: 'engine-files-failed',
    params: { systemCode: 'ENOENT', path: tempPath('none/second') },
  });
  expect(readdirSync(directory)).toEqual(['first']);
});

test('keeps the old content when a replace fails', async () => {
  writeFileSync(tempPath('state'), 'before');
  // A directory at the temporary file's path cannot be opened for writing.
  mkdirSync(tempPath('.state.new'));
  const request = worker.perform([{ kind: 'replace', path: tempPath('state'), text: 'after', syncDirectory: true }]);
  await expect(request).rejects.toMatchObject({ params: { systemCode: 'EISDIR' } });
  expect(readFileSync(tempPath('state'), 'utf8')).toBe('before');
});

test('removes and renames existing paths and ignores missing ones', async () => {
  mkdirSync(tempPath('bundle/upper/deep'), { recursive: true });
  writeFileSync(tempPath('bundle/upper/deep/file'), 'x');
  writeFileSync(tempPath('file'), 'x');
  await worker.perform([
    { kind: 'rename', path: tempPath('bundle'), to: tempPath('doomed') },
    { kind: 'remove-directory', path: tempPath('doomed') },
    { kind: 'remove-file', path: tempPath('file') },
    { kind: 'sync', path: directory },
  ]);
  expect(readdirSync(directory)).toEqual([]);
  await worker.perform([
    { kind: 'rename', path: tempPath('bundle'), to: tempPath('doomed') },
    { kind: 'remove-directory', path: tempPath('doomed') },
    { kind: 'remove-file', path: tempPath('file') },
  ]);
});

test('completes concurrent requests that sync the same directory', async () => {
  const names = Array.from({ length: 50 }, (_, n) => `file${n}`);
  await Promise.all(
    names.map((name) =>
      worker.perform([
        { kind: 'file', path: tempPath(name), text: name, mode: 0o600 },
        { kind: 'sync', path: directory },
      ]),
    ),
  );
  expect(readdirSync(directory)).toHaveLength(50);
  await expect(worker.perform([{ kind: 'sync', path: tempPath('none') }])).rejects.toMatchObject({
    params: { systemCode: 'ENOENT' },
  });
  await worker.perform([{ kind: 'sync', path: directory }]);
});

test('settles pending requests on close and starts a new thread for the next request', async () => {
  const closingWorker = new FileWorker();
  const waiting = closingWorker.perform([{ kind: 'file', path: tempPath('lost'), text: '', mode: 0o600 }]);
  const [, outcome] = await Promise.allSettled([closingWorker.close(), waiting]);
  if (outcome.status === 'rejected') expect(outcome.reason).toMatchObject({ code: 'engine-tool-failed' });
  await closingWorker.perform([{ kind: 'file', path: tempPath('next'), text: '', mode: 0o600 }]);
  await closingWorker.close();
  expect(existsSync(tempPath('next'))).toBe(true);
});

test('reports the path when the disk is full', async () => {
  const writing = worker.perform([
    { kind: 'directory', path: tempPath('before'), mode: 0o700 },
    { kind: 'file', path: '/dev/full', text: 'x', mode: 0o600 },
  ]);
  await expect(writing).rejects.toThrow('no space left on device: free up space on the disk that contains /dev/full');
});
