// @slow

import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { gateOnly } from '../../test/support/skip.ts';
import { encryptBackup, openBackup } from './backup-file.ts';

const metadata = { clusterId: 'c1', createdAt: '2026-01-02T03:04:05Z' };
const state = ['one', 'two', 'three'];

async function* streamOf(chunks: Iterable<Uint8Array | string>): AsyncGenerator<Uint8Array> {
  for (const part of chunks) yield Buffer.from(part as string);
}

async function createBackup(passphrase = 'secret'): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const part of encryptBackup(metadata, passphrase, streamOf(state), new SeededRandom(1))) chunks.push(part);
  return Buffer.concat(chunks);
}

/** Decrypts a backup that is fed in small chunks. Returns its contents, or the error code. */
async function read(backup: Uint8Array, passphrase = 'secret'): Promise<string> {
  const chunks = Array.from({ length: Math.ceil(backup.length / 7) }, (_, at) => backup.subarray(at * 7, at * 7 + 7));
  try {
    const found: string[] = [];
    for await (const chunk of (await openBackup(streamOf(chunks), passphrase)).chunks) found.push(chunk.toString());
    return found.join();
  } catch (error) {
    return (error as { code: string }).code;
  }
}

test('round-trips the contents and exposes the cluster ID and creation time', async () => {
  const backup = await createBackup();
  expect(await read(backup)).toBe('one,two,three');
  expect(await openBackup(streamOf([backup]), 'secret')).toMatchObject(metadata);
  expect(backup.includes('two')).toBe(false);
});

test('opens a backup whose passphrase was read with a byte order mark, as 0.6 did', async () => {
  expect(await read(await createBackup('\ufeffsecret'), 'secret')).toBe('one,two,three');
});

test('rejects a wrong passphrase', async () => {
  expect(await read(await createBackup(), 'Secret')).toBe('backup-key-wrong');
});

test('distinguishes other files and newer formats from damaged backups', async () => {
  const backup = await createBackup();
  expect(await read(Buffer.from('{"some":"file"}\n'))).toBe('backup-unreadable');
  expect(await read(Buffer.alloc(10_000))).toBe('backup-unreadable');
  for (const version of [1, 3]) {
    const other = backup.toString('latin1').replace('"version":2', `"version":${version}`);
    expect(await read(Buffer.from(other, 'latin1'))).toBe('backup-version');
  }
});

test('detects modified, truncated and appended bytes', gateOnly, async () => {
  const backup = await createBackup();
  const body = backup.indexOf('\n') + 1;
  const results = new Set<string>();
  // Test one offset in each part of a frame, because every attempt takes about 0.1 s.
  for (const at of [body, body + 5, body + 25, body + 30, backup.length - 1]) {
    const changed = Buffer.from(backup);
    changed[at] = (changed[at] ?? 0) ^ 1;
    results.add(await read(changed));
  }
  results.add(await read(backup.subarray(0, -20)));
  results.add(await read(backup.subarray(0, -1)));
  results.add(await read(Buffer.concat([backup, Buffer.from('x')])));
  const renamed = Buffer.from(backup.toString('latin1').replace('"c1"', '"c2"'), 'latin1');
  results.add(await read(renamed));
  expect([...results].sort()).toEqual(['backup-damaged', 'backup-key-wrong']);
});
