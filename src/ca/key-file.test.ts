import { chmod, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { type NodeKeys, readKeyFile, writeKeyFile } from './key-file.ts';
import { createUnlockKey } from './unlock-key.ts';

let directory: string;
let path: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-key-file-'));
  path = join(directory, 'node.key');
});
afterEach(() => rm(directory, { recursive: true }));

const keys: NodeKeys = {
  dataKey: Buffer.alloc(32, 1),
  identity: { nodeId: 'n', certificate: 'certificate', privateKey: 'private' },
};
const unlockKey = createUnlockKey(new SeededRandom(1));

describe('the key file', () => {
  test('is read as it was written, for its owner only', async () => {
    expect(await readKeyFile(path)).toBeUndefined();
    await writeKeyFile(path, keys);
    expect((await stat(path)).mode & 0o777).toBe(0o600);
    expect(await readKeyFile(path)).toEqual(keys);
    const more: NodeKeys = { dataKey: Buffer.alloc(32, 2), olderDataKeys: [keys.dataKey], lock: { version: 7 } };
    await writeKeyFile(path, more);
    expect(await readKeyFile(path)).toEqual(more);
  });

  test('of the version before is read, and written as it is now', async () => {
    const old = { version: 1, dataKey: Buffer.from(keys.dataKey).toString('base64'), identity: keys.identity };
    await writeFile(path, `${JSON.stringify(old)}\n`, { mode: 0o600 });
    expect(await readKeyFile(path)).toEqual(keys);
    await writeKeyFile(path, keys);
    expect(JSON.parse(await readFile(path, 'utf8'))).toMatchObject({ version: 2 });
  });

  test('is refused when others may read it, is cut or newer: says which file and why, and nothing of what is in it', async () => {
    await writeKeyFile(path, keys);
    await chmod(path, 0o644);
    await expect(readKeyFile(path)).rejects.toThrow(/node\.key.*chmod 600/);
    await chmod(path, 0o600);
    await writeFile(path, '{"version":2,"keys":{"dataKeys":["c2Vj');
    const error: unknown = await readKeyFile(path).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ code: 'key-file-unreadable' });
    expect(String(error)).not.toContain('c2Vj');
    expect(error).not.toHaveProperty('cause');
    await writeFile(path, '{"version":3}');
    await expect(readKeyFile(path)).rejects.toThrow('it has format 3; this version of Ruche reads up to 2');
    await writeFile(path, '{"version":2,"keys":{}}');
    await expect(readKeyFile(path)).rejects.toThrow('its data key is not 32 bytes');
  });
});

describe('a locked key file', () => {
  const locked: NodeKeys = { ...keys, lock: { version: 7, unlockKey } };

  test('opens with the unlock key only', async () => {
    await writeKeyFile(path, locked);
    expect(await readKeyFile(path, unlockKey)).toEqual(locked);
    await expect(readKeyFile(path)).rejects.toMatchObject({ code: 'swarm-locked' });
    const wrong = readKeyFile(path, createUnlockKey(new SeededRandom(2)));
    await expect(wrong).rejects.toThrow('swarm could not be unlocked: invalid key provided');
    await expect(readKeyFile(path, 'SWMKEY-2-abc')).rejects.toThrow('invalid key string');
  });

  test('shows who the node is, and no key', async () => {
    await writeKeyFile(path, locked);
    const text = await readFile(path, 'utf8');
    expect(JSON.parse(text)).toMatchObject({ lockVersion: 7, node: { nodeId: 'n', certificate: 'certificate' } });
    for (const secret of ['private', Buffer.from(keys.dataKey).toString('base64'), unlockKey])
      expect(text).not.toContain(secret);
  });

  test('does not open when what it shows was changed', async () => {
    await writeKeyFile(path, locked);
    const text = await readFile(path, 'utf8');
    await writeFile(path, text.replace('"lockVersion":7', '"lockVersion":9'));
    await expect(readKeyFile(path, unlockKey)).rejects.toMatchObject({ code: 'unlock-key-wrong' });
    await writeFile(path, text.replace(/"sealed":"[^"]+"/, '"sealed":"AAAA"'));
    await expect(readKeyFile(path, unlockKey)).rejects.toMatchObject({ code: 'unlock-key-wrong' });
  });
});
