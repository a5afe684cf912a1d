import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { listEntries, selectFiles } from './context.ts';
import { ContextReader } from './context-reader.ts';
import { summarizeContext } from './summary.ts';

/** Creates a context whose files are old enough for the reader to rely on their metadata. */
function setUp(files: Record<string, string>) {
  const context = fs.mkdtempSync(join(tmpdir(), 'ruche-reader-'));
  for (const [name, content] of Object.entries({ Dockerfile: 'FROM a', ...files })) {
    fs.writeFileSync(join(context, name), content);
    fs.chmodSync(join(context, name), 0o644);
  }
  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 60_000);
  onTestFinished(() => {
    clock.mockRestore();
    fs.rmSync(context, { recursive: true });
  });
  return { context, clock, reader: new ContextReader() };
}

test('the digest is that of version 0.5, so an upgrade builds nothing', async () => {
  const { context, reader } = setUp({ empty: '', small: 'text', video: 'frame'.repeat(1_000_001) });
  fs.symlinkSync('small', join(context, 'link'));
  expect((await summarizeContext({ context }, reader)).digest).toBe(
    '5c0e6ed6c2b5aa353065c19c7566552c2488352b99b48c0ac928d313e57d4b70',
  );
});

test('a file that has been read for the digest is not opened again', async () => {
  const { context, reader } = setUp({ a: 'content of a' });
  const entries = listEntries(await selectFiles({ context }), undefined);
  const digest = await reader.digest(entries);
  fs.rmSync(join(context, 'a'));
  const chunks = await Array.fromAsync(reader.chunks(entries), (read) => read());
  expect(chunks.join('')).toContain('content of a');
  expect(await reader.digest(entries)).toBe(digest);
});

test('a write changes the digest, even if it keeps the size and the modification time', async () => {
  const { context, reader } = setUp({ a: 'old' });
  const path = join(context, 'a');
  fs.utimesSync(path, 1, 1);
  const before = await summarizeContext({ context }, reader);
  const { ctimeMs } = fs.statSync(path);
  // The file system's clock must advance, as it has in the two seconds that the test skips.
  while (fs.statSync(path).ctimeMs === ctimeMs) {
    fs.writeFileSync(path, 'new');
    fs.utimesSync(path, 1, 1);
  }
  expect((await summarizeContext({ context }, reader)).digest).not.toBe(before.digest);
});

test('a file that has just changed is read again, because a second write may leave its metadata the same', async () => {
  const { context, clock, reader } = setUp({ a: 'old' });
  clock.mockReturnValue(fs.statSync(join(context, 'a')).ctimeMs + 1);
  const entries = listEntries(await selectFiles({ context }), undefined);
  const before = await reader.digest(entries);
  fs.writeFileSync(join(context, 'a'), 'new');
  expect(await reader.digest(entries)).not.toBe(before);
});
