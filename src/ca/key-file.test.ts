// @slow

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

describe('key file', () => {
  test('round-trips and is readable only by its owner', async () => {
    expect(await readKeyFile(path)).toBeUndefined();
    await writeKeyFile(path, keys);
    expect((await stat(path)).mode & 0o777).toBe(0o600);
    expect(await readKeyFile(path)).toEqual(keys);
    const rotated: NodeKeys = { dataKey: Buffer.alloc(32, 2), olderDataKeys: [keys.dataKey], lock: { version: 7 } };
    await writeKeyFile(path, rotated);
    expect(await readKeyFile(path)).toEqual(rotated);
  });

  test.each([1, 2])('rejects the earlier format version %d', async (version) => {
    await writeKeyFile(path, keys);
    await writeFile(path, (await readFile(path, 'utf8')).replace('"version":3', `"version":${version}`));
    await expect(readKeyFile(path)).rejects.toThrow(`it has format version ${version}`);
  });

  test('rejects unsafe permissions, truncation and newer formats without revealing the contents', async () => {
    await writeKeyFile(path, keys);
    await chmod(path, 0o644);
    await expect(readKeyFile(path)).rejects.toThrow(/node\.key.*chmod 600/);
    await chmod(path, 0o600);
    await writeFile(path, '{"version":3,"keys":{"dataKeys":["c2Vj');
    const error: unknown = await readKeyFile(path).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ code: 'key-file-unreadable' });
    expect(String(error)).not.toContain('c2Vj');
    expect(error).not.toHaveProperty('cause');
    await writeFile(path, '{"version":4}');
    await expect(readKeyFile(path)).rejects.toThrow('it has format version 4, but this version of Ruche requires 3');
    await writeFile(path, '{"version":3,"keys":{}}');
    await expect(readKeyFile(path)).rejects.toThrow('its data key is not 32 bytes');
  });
});

describe('locked key file', () => {
  const locked: NodeKeys = { ...keys, lock: { version: 7, unlockKey } };

  test('opens only with the correct unlock key', async () => {
    await writeKeyFile(path, locked);
    expect(await readKeyFile(path, unlockKey)).toEqual(locked);
    await expect(readKeyFile(path)).rejects.toMatchObject({ code: 'swarm-locked' });
    const wrong = readKeyFile(path, createUnlockKey(new SeededRandom(2)));
    await expect(wrong).rejects.toThrow('swarm could not be unlocked: invalid key provided');
    await expect(readKeyFile(path, 'SWMKEY-2-abc')).rejects.toThrow('invalid key string');
  });

  test('exposes the node identity but no keys', async () => {
    await writeKeyFile(path, locked);
    const text = await readFile(path, 'utf8');
    expect(JSON.parse(text)).toMatchObject({ lockVersion: 7, node: { nodeId: 'n', certificate: 'certificate' } });
    for (const secret of ['private', Buffer.from(keys.dataKey).toString('base64'), unlockKey])
      expect(text).not.toContain(secret);
  });

  test('fails to open if the unencrypted fields or the ciphertext were modified', async () => {
    await writeKeyFile(path, locked);
    const text = await readFile(path, 'utf8');
    await writeFile(path, text.replace('"lockVersion":7', '"lockVersion":9'));
    await expect(readKeyFile(path, unlockKey)).rejects.toMatchObject({ code: 'unlock-key-wrong' });
    await writeFile(path, text.replace(/"encrypted":"[^"]+"/, '"encrypted":"AAAA"'));
    await expect(readKeyFile(path, unlockKey)).rejects.toMatchObject({ code: 'unlock-key-wrong' });
  });
});
