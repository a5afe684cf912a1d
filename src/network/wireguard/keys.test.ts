import { mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { isTunnelPublicKey } from '../../model/index.ts';
import { type HeldKey, LIFE_MS, nextTurn, OVERLAP_MS, sendingKey, TunnelKeys } from './keys.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-tunnel-keys-'));
});
afterEach(() => rm(directory, { recursive: true }));

const open = (clock = new ManualClock(Date.now())) => TunnelKeys.open({ path: join(directory, 'tunnel'), clock });

test('private keys stand in files that root alone reads, and outlive the process', async () => {
  const keys = await open();
  const [{ PublicKey = '' } = {}] = keys.told;
  expect(isTunnelPublicKey(PublicKey)).toBe(true);
  const file = join(directory, 'tunnel-0.key');
  expect((await stat(file)).mode & 0o777).toBe(0o600);
  expect(await readFile(file, 'utf8')).toMatch(/^[A-Za-z0-9+/]{43}=\n$/);
  expect((await open()).told).toEqual(keys.told);
});

test('a key that is used gives way to another; the cluster hears of that one when it can be used', async () => {
  const clock = new ManualClock(Date.now());
  const keys = await open(clock);
  const [first] = keys.told;
  const known = () => new Set(keys.told.map(({ PublicKey }) => PublicKey));
  clock.advance(LIFE_MS + 1_000);
  expect(await keys.turn(new Set())).toHaveLength(1);
  const both = await keys.turn(known());
  expect(both.map(({ slot, isSending }) => [slot, isSending])).toEqual([
    [0, true],
    [1, false],
  ]);
  expect(keys.told).toEqual([first]);
  keys.tell();
  expect(keys.told.map(({ Slot }) => Slot)).toEqual([1, 0]);
  await keys.turn(known());
  clock.advance(2 * OVERLAP_MS);
  expect(await keys.turn(known())).toMatchObject([{ slot: 1, isSending: true }]);
  expect(await readdir(directory)).toEqual(['tunnel-1.key']);
});

const key = (Slot: 0 | 1, madeAt: number, knownSince?: number): HeldKey => ({
  Slot,
  PublicKey: `key${Slot}`,
  madeAt,
  ...(knownSince !== undefined && { knownSince }),
});

test('a key serves half a day, and then makes room for another', () => {
  expect(nextTurn([], 0)).toBe('make');
  const old = key(0, 0, 0);
  expect(nextTurn([old], LIFE_MS - 1)).toBeUndefined();
  expect(nextTurn([old], LIFE_MS)).toBe('make');
  const both = [old, key(1, LIFE_MS, LIFE_MS)];
  const turns = [0, OVERLAP_MS - 1, OVERLAP_MS, 2 * OVERLAP_MS - 1, 2 * OVERLAP_MS].map((ms) => [
    sendingKey(both, LIFE_MS + ms)?.PublicKey,
    nextTurn(both, LIFE_MS + ms),
  ]);
  expect(turns).toEqual([
    ['key0', undefined],
    ['key0', undefined],
    ['key1', undefined],
    ['key1', undefined],
    ['key1', 'drop'],
  ]);
});

test('a node that no manager hears goes on by the key that the others know', () => {
  const both = [key(0, 0, 0), key(1, LIFE_MS)];
  expect(nextTurn(both, 10 * LIFE_MS)).toBeUndefined();
  expect(sendingKey(both, 10 * LIFE_MS)?.PublicKey).toBe('key0');
});
