import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { clusterWithRoot } from '../../test/support/ca/fixtures.ts';
import { SimulatedDisk, type SimulatedFaults } from '../../test/support/wal/simulated/index.ts';
import type { Cluster } from '../model/index.ts';
import { openLog } from '../wal/index.ts';
import type { NodeKeys } from './key-file.ts';
import { desiredLock, KeyStore, relock, withoutOlderKeys } from './key-store.ts';
import { changeUnlockKey, createUnlockKey, parseUnlockKey } from './unlock-key.ts';

/** An in-memory key file. Like the real one, it is replaced atomically. */
interface File {
  keys: NodeKeys;
}

const identity = { nodeId: 'n', certificate: 'first', privateKey: 'first key' };
const unlockKey = createUnlockKey(new SeededRandom(9));

/** Opens a manager's Raft log and key store, as at startup. */
async function start(disk: SimulatedDisk, file: File, random: SeededRandom) {
  const { keys } = file;
  const { log, recovered } = await openLog({
    disk,
    ...keys,
    segmentBytes: 2048,
    randomBytes: (length) => random.bytes(length),
    onFatal: (error) => expect.unreachable(String(error)),
  });
  const save = async (changed: NodeKeys) => {
    await Promise.resolve();
    if (!hasHalted(disk)) file.keys = changed;
  };
  return { log, recovered, keyStore: new KeyStore({ keys, save, log, random }) };
}

async function* state(): AsyncGenerator<Uint8Array> {
  yield Buffer.from('state');
}

/**
 * Appends to the log while the manager is locked and its certificate is renewed. Stops early if the disk halts. Returns
 * the last acknowledged index.
 */
async function lockWhileWriting(disk: SimulatedDisk, file: File, random: SeededRandom): Promise<number> {
  let acknowledged = 0;
  const work = async () => {
    const { log, keyStore } = await start(disk, file, random);
    const append = async (index: number) => {
      await log.append([{ index, term: 1, bytes: Buffer.alloc(300, index) }]);
      acknowledged = index;
    };
    for (let index = 1; index <= 8; index++) await append(index);
    const renewed = keyStore.renewIdentity({ ...identity, certificate: 'second' });
    await Promise.all([keyStore.applyLock({ version: 3, unlockKey }), renewed, append(9)]);
    await log.writeSnapshot({ index: 9, term: 1 }, state(), 9);
    await keyStore.onSnapshot();
    await append(10);
    await log.close();
  };
  await Promise.race([work(), disk.halted]);
  return acknowledged;
}

function hasHalted({ faults: { haltAt = Number.POSITIVE_INFINITY }, operations }: SimulatedDisk): boolean {
  return operations > haltAt;
}

async function lockAndCrash(faults: SimulatedFaults): Promise<{ readonly disk: SimulatedDisk; readonly file: File }> {
  const file: File = { keys: { dataKey: Buffer.alloc(32, 1), identity } };
  const random = new SeededRandom(1 + (faults.haltAt ?? 0));
  const disk = new SimulatedDisk(faults);
  const acknowledged = await lockWhileWriting(disk, file, random);
  const { log, recovered } = await start(disk.crash(random), file, random);
  const last = recovered.records.at(-1)?.index ?? recovered.snapshot?.index ?? 0;
  expect(last).toBeGreaterThanOrEqual(acknowledged);
  await log.close();
  return { disk, file };
}

test('rotates the data key and marks the identity as exposed when a manager is locked', async () => {
  const { keys } = (await lockAndCrash({})).file;
  expect(keys).toEqual({
    dataKey: expect.any(Uint8Array),
    identity: { ...identity, certificate: 'second', isExposed: true },
    lock: { version: 3, unlockKey },
  });
  expect(Buffer.from(keys.dataKey)).not.toEqual(Buffer.alloc(32, 1));
});

test('can open the Raft log after a crash at any point during locking', async () => {
  const { operations } = (await lockAndCrash({})).disk;
  expect(operations).toBeGreaterThan(30);
  for (let haltAt = 1; haltAt < operations; haltAt++) await lockAndCrash({ haltAt });
});

test('unlocks and discards the data keys on demotion, and locks again on promotion', async () => {
  const lock = { version: 3, unlockKey };
  const file: File = { keys: { dataKey: Buffer.alloc(32, 1), olderDataKeys: [Buffer.alloc(32, 2)], identity, lock } };
  const save = async (keys: NodeKeys) => {
    file.keys = keys;
  };
  const keyStore = new KeyStore({ keys: file.keys, save, random: new SeededRandom(1) });
  await keyStore.unlock();
  const dataKey = new SeededRandom(1).bytes(32);
  expect(file.keys).toEqual({ dataKey, identity });
  await keyStore.applyLock(lock);
  expect(file.keys).toMatchObject({ lock, identity: { isExposed: true }, olderDataKeys: [dataKey] });
});

test('leaves the keys unchanged after a failed write and allows later writes', async () => {
  const keys = { dataKey: Buffer.alloc(32, 1) };
  const saved: NodeKeys[] = [];
  const save = async (changed: NodeKeys) => {
    if (changed.lock !== undefined) throw new Error('disk full');
    saved.push(changed);
  };
  const keyStore = new KeyStore({ keys, save, random: new SeededRandom(1) });
  await expect(keyStore.applyLock({ version: 1, unlockKey })).rejects.toThrow('disk full');
  await keyStore.renewIdentity(identity);
  expect(saved).toEqual([{ ...keys, identity }]);
  expect(keyStore.keys).toBe(saved[0]);
});

const random = new SeededRandom(1);
const [first, second] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)];
const keys: NodeKeys = { dataKey: first };
const next = () => second;

const withLock = (cluster: Cluster, AutoLockManagers: boolean): Cluster => ({
  ...cluster,
  Version: { Index: cluster.Version.Index + 1 },
  Spec: { ...cluster.Spec, EncryptionConfig: { AutoLockManagers } },
});

describe('cluster unlock key', () => {
  test('is created with autolock, replaced on rotation, and removed when autolock is disabled', async () => {
    const unlocked = await clusterWithRoot(0);
    expect(changeUnlockKey(unlocked, true, random)).toBe(unlocked);
    const locked = changeUnlockKey(withLock(unlocked, true), false, random);
    expect(locked.Internal.UnlockKey).toMatch(/^SWMKEY-1-[A-Za-z0-9+/]{43}$/);
    expect(changeUnlockKey(locked, false, random)).toBe(locked);
    const rotated = changeUnlockKey(locked, true, random);
    expect(rotated.Internal.UnlockKey).not.toBe(locked.Internal.UnlockKey);
    expect(changeUnlockKey(withLock(rotated, false), false, random).Internal).not.toHaveProperty('UnlockKey');
  });

  test.each([
    ['', 'unlock-key-malformed'],
    ['SWMKEY-1-a', 'unlock-key-malformed'],
    ['SWMKEY-1-a=b=', 'unlock-key-malformed'],
    ['SWMKEY-1-', 'unlock-key-wrong'],
    ['SWMKEY-1-YWJj', 'unlock-key-wrong'],
  ])('rejects %j', (text, code) => {
    expect(() => parseUnlockKey(text)).toThrow(expect.objectContaining({ code }));
  });
});

describe('relock', () => {
  test('rotates the data key on the first lock, because the old key was stored unencrypted', () => {
    const lock = { version: 5, unlockKey: 'a' };
    expect(relock(keys, lock, next)).toEqual({ dataKey: second, olderDataKeys: [first], lock });
    const unlocked: NodeKeys = { ...keys, lock: { version: 3 } };
    expect(relock(unlocked, lock, next)).toMatchObject({ dataKey: second });
    expect(withoutOlderKeys(relock(unlocked, lock, next))).toEqual({ dataKey: second, lock });
  });

  test('keeps the data key when the unlock key is rotated or removed', () => {
    const locked: NodeKeys = { ...keys, lock: { version: 5, unlockKey: 'a' } };
    const rotated = { version: 6, unlockKey: 'b' };
    expect(relock(locked, rotated, next)).toEqual({ ...keys, lock: rotated });
    expect(relock(locked, { version: 6 }, next)).toEqual({ ...keys, lock: { version: 6 } });
  });

  test('ignores an unchanged or outdated setting', async () => {
    const locked: NodeKeys = { ...keys, lock: { version: 5, unlockKey: 'b' } };
    for (const lock of [{ version: 4, unlockKey: 'a' }, { version: 4 }, { version: 9, unlockKey: 'b' }])
      expect(relock(locked, lock, next)).toBe(locked);
    expect(relock(keys, desiredLock(await clusterWithRoot(0)), next)).toBe(keys);
  });
});
