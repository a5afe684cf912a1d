import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { clusterWithRoot } from '../../test/support/ca/fixtures.ts';
import { SimulatedDisk, type SimulatedFaults } from '../../test/support/wal/simulated/index.ts';
import type { Cluster } from '../model/index.ts';
import { openLog } from '../wal/index.ts';
import type { NodeKeys } from './key-file.ts';
import { KeyKeeper, lockOf, relock, withoutOlderKeys } from './key-store.ts';
import { changeUnlockKey, createUnlockKey, parseUnlockKey } from './unlock-key.ts';

/** What the key file holds, as `writeKeyFile` replaces it: whole, or not at all. */
interface File {
  keys: NodeKeys;
}

const identity = { nodeId: 'n', certificate: 'first', privateKey: 'first key' };
const unlockKey = createUnlockKey(new SeededRandom(9));

/** A manager's log and keys, as a start finds them. */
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
  return { log, recovered, keeper: new KeyKeeper({ keys, save, log, random }) };
}

async function* state(): AsyncGenerator<Uint8Array> {
  yield Buffer.from('state');
}

/** A manager writes, is locked on the way, and gets a new certificate at the same time. Ends early on a disk that halts. */
async function locking(disk: SimulatedDisk, file: File, random: SeededRandom): Promise<number> {
  let acknowledged = 0;
  const work = async () => {
    const { log, keeper } = await start(disk, file, random);
    const append = async (index: number) => {
      await log.append([{ index, term: 1, bytes: Buffer.alloc(300, index) }]);
      acknowledged = index;
    };
    for (let index = 1; index <= 8; index++) await append(index);
    const renewed = keeper.renewIdentity({ ...identity, certificate: 'second' });
    await Promise.all([keeper.follow({ version: 3, unlockKey }), renewed, append(9)]);
    await log.writeSnapshot({ index: 9, term: 1 }, state(), 9);
    await keeper.noteSnapshot();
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
  const acknowledged = await locking(disk, file, random);
  const { log, recovered } = await start(disk.crash(random), file, random);
  const last = recovered.records.at(-1)?.index ?? recovered.snapshot?.index ?? 0;
  expect(last).toBeGreaterThanOrEqual(acknowledged);
  await log.close();
  return { disk, file };
}

test('a manager that is locked has another data key, and is to get another certificate', async () => {
  const { keys } = (await lockAndCrash({})).file;
  expect(keys).toEqual({
    dataKey: expect.any(Uint8Array),
    identity: { ...identity, certificate: 'second', isExposed: true },
    lock: { version: 3, unlockKey },
  });
  expect(Buffer.from(keys.dataKey)).not.toEqual(Buffer.alloc(32, 1));
});

test('whenever it stops on the way, its key file opens its log', async () => {
  const { operations } = (await lockAndCrash({})).disk;
  expect(operations).toBeGreaterThan(30);
  for (let haltAt = 1; haltAt < operations; haltAt++) await lockAndCrash({ haltAt });
});

test('a manager that becomes a worker is unlocked, keeps no key of its log, and is locked anew when it is a manager again', async () => {
  const lock = { version: 3, unlockKey };
  const file: File = { keys: { dataKey: Buffer.alloc(32, 1), olderDataKeys: [Buffer.alloc(32, 2)], identity, lock } };
  const save = async (keys: NodeKeys) => {
    file.keys = keys;
  };
  const keeper = new KeyKeeper({ keys: file.keys, save, random: new SeededRandom(1) });
  await keeper.unlock();
  const dataKey = new SeededRandom(1).bytes(32);
  expect(file.keys).toEqual({ dataKey, identity });
  await keeper.follow(lock);
  expect(file.keys).toMatchObject({ lock, identity: { isExposed: true }, olderDataKeys: [dataKey] });
});

test('a write that failed changes nothing, and keeps nobody else from writing', async () => {
  const keys = { dataKey: Buffer.alloc(32, 1) };
  const saved: NodeKeys[] = [];
  const save = async (changed: NodeKeys) => {
    if (changed.lock !== undefined) throw new Error('no room');
    saved.push(changed);
  };
  const keeper = new KeyKeeper({ keys, save, random: new SeededRandom(1) });
  await expect(keeper.follow({ version: 1, unlockKey })).rejects.toThrow('no room');
  await keeper.renewIdentity(identity);
  expect(saved).toEqual([{ ...keys, identity }]);
  expect(keeper.keys).toBe(saved[0]);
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

describe('the unlock key of a cluster', () => {
  test('is made when managers are to lock, replaced when that is asked for, and dropped with the lock', async () => {
    const open = await clusterWithRoot(0);
    expect(changeUnlockKey(open, true, random)).toBe(open);
    const locked = changeUnlockKey(withLock(open, true), false, random);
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
  ])('%j is none', (text, code) => {
    expect(() => parseUnlockKey(text)).toThrow(expect.objectContaining({ code }));
  });
});

describe('a manager’s keys', () => {
  test('get a new data key when they are locked for the first time: the one before was readable', () => {
    const lock = { version: 5, unlockKey: 'a' };
    expect(relock(keys, lock, next)).toEqual({ dataKey: second, olderDataKeys: [first], lock });
    const open: NodeKeys = { ...keys, lock: { version: 3 } };
    expect(relock(open, lock, next)).toMatchObject({ dataKey: second });
    expect(withoutOlderKeys(relock(open, lock, next))).toEqual({ dataKey: second, lock });
  });

  test('are locked with another unlock key, or none, as they are', () => {
    const locked: NodeKeys = { ...keys, lock: { version: 5, unlockKey: 'a' } };
    const rotated = { version: 6, unlockKey: 'b' };
    expect(relock(locked, rotated, next)).toEqual({ ...keys, lock: rotated });
    expect(relock(locked, { version: 6 }, next)).toEqual({ ...keys, lock: { version: 6 } });
  });

  test('stay as they are when nothing changes, and for what the cluster said before', async () => {
    const locked: NodeKeys = { ...keys, lock: { version: 5, unlockKey: 'b' } };
    for (const lock of [{ version: 4, unlockKey: 'a' }, { version: 4 }, { version: 9, unlockKey: 'b' }])
      expect(relock(locked, lock, next)).toBe(locked);
    expect(relock(keys, lockOf(await clusterWithRoot(0)), next)).toBe(keys);
  });
});
