import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { openBackup, sealBackup } from './backup-file.ts';

const facts = { clusterId: 'c1', createdAt: '2026-01-02T03:04:05Z' };
const state = ['one', 'two', 'three'];

async function* each(pieces: Iterable<Uint8Array | string>): AsyncGenerator<Uint8Array> {
  for (const piece of pieces) yield Buffer.from(piece as string);
}

async function written(): Promise<Buffer> {
  const pieces: Uint8Array[] = [];
  for await (const piece of sealBackup(facts, 'secret', each(state), new SeededRandom(1))) pieces.push(piece);
  return Buffer.concat(pieces);
}

/** What a backup holds, or why it does not open. Its bytes come in small pieces. */
async function read(backup: Uint8Array, passphrase = 'secret'): Promise<string> {
  const pieces = Array.from({ length: Math.ceil(backup.length / 7) }, (_, at) => backup.subarray(at * 7, at * 7 + 7));
  try {
    const found: string[] = [];
    for await (const chunk of (await openBackup(each(pieces), passphrase)).chunks) found.push(chunk.toString());
    return found.join();
  } catch (error) {
    return (error as { code: string }).code;
  }
}

test('a backup holds what was sealed, and says of which cluster and when', async () => {
  const backup = await written();
  expect(await read(backup)).toBe('one,two,three');
  expect(await openBackup(each([backup]), 'secret')).toMatchObject(facts);
  expect(backup.includes('two')).toBe(false);
});

test('another passphrase opens nothing', async () => {
  expect(await read(await written(), 'Secret')).toBe('backup-key-wrong');
});

test('what is no backup, or of a later version, is told apart from one that is damaged', async () => {
  const backup = await written();
  expect(await read(Buffer.from('{"some":"file"}\n'))).toBe('backup-unreadable');
  expect(await read(Buffer.alloc(10_000))).toBe('backup-unreadable');
  expect(await read(Buffer.from(backup.toString('latin1').replace('"version":1', '"version":2'), 'latin1'))).toBe(
    'backup-newer',
  );
});

test('no byte can be changed, cut or added unnoticed', async () => {
  const backup = await written();
  const body = backup.indexOf('\n') + 1;
  const answers = new Set<string>();
  // One in each part of the frames; each try costs a tenth of a second.
  for (const at of [body, body + 5, body + 25, body + 30, backup.length - 1]) {
    const changed = Buffer.from(backup);
    changed[at] = (changed[at] ?? 0) ^ 1;
    answers.add(await read(changed));
  }
  answers.add(await read(backup.subarray(0, -20)));
  answers.add(await read(backup.subarray(0, -1)));
  answers.add(await read(Buffer.concat([backup, Buffer.from('x')])));
  const renamed = Buffer.from(backup.toString('latin1').replace('"c1"', '"c2"'), 'latin1');
  answers.add(await read(renamed));
  expect([...answers].sort()).toEqual(['backup-damaged', 'backup-key-wrong']);
});
