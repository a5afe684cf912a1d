import { mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { isTunnelPublicKey } from '../../model/index.ts';
import { KEY_LIFETIME_MS, KEY_OVERLAP_MS, type LocalKey, nextRotationStep, sendingKey, TunnelKeys } from './keys.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-tunnel-keys-'));
});
afterEach(() => rm(directory, { recursive: true }));

const open = (clock = new ManualClock(Date.now())) => TunnelKeys.open({ path: join(directory, 'tunnel'), clock });

test('stores private keys in owner-only files that survive a restart', async () => {
  const keys = await open();
  const [{ PublicKey = '' } = {}] = keys.advertised;
  expect(isTunnelPublicKey(PublicKey)).toBe(true);
  const file = join(directory, 'tunnel-0.key');
  expect((await stat(file)).mode & 0o777).toBe(0o600);
  expect(await readFile(file, 'utf8')).toMatch(/^[A-Za-z0-9+/]{43}=\n$/);
  expect((await open()).advertised).toEqual(keys.advertised);
});

test('rotates a key that is in use, and advertises the new key only when it is ready', async () => {
  const clock = new ManualClock(Date.now());
  const keys = await open(clock);
  const [first] = keys.advertised;
  const acknowledged = () => new Set(keys.advertised.map(({ PublicKey }) => PublicKey));
  clock.advance(KEY_LIFETIME_MS + 1_000);
  expect(await keys.rotate(new Set())).toHaveLength(1);
  const both = await keys.rotate(acknowledged());
  expect(both.map(({ slot, isSending }) => [slot, isSending])).toEqual([
    [0, true],
    [1, false],
  ]);
  expect(keys.advertised).toEqual([first]);
  keys.advertise();
  expect(keys.advertised.map(({ Slot }) => Slot)).toEqual([1, 0]);
  await keys.rotate(acknowledged());
  clock.advance(2 * KEY_OVERLAP_MS);
  expect(await keys.rotate(acknowledged())).toMatchObject([{ slot: 1, isSending: true }]);
  expect(await readdir(directory)).toEqual(['tunnel-1.key']);
});

const key = (Slot: 0 | 1, createdAt: number, acknowledgedAt?: number): LocalKey => ({
  Slot,
  PublicKey: `key${Slot}`,
  createdAt,
  ...(acknowledgedAt !== undefined && { acknowledgedAt }),
});

test('replaces a key after 12 hours', () => {
  expect(nextRotationStep([], 0)).toBe('generate');
  const old = key(0, 0, 0);
  expect(nextRotationStep([old], KEY_LIFETIME_MS - 1)).toBeUndefined();
  expect(nextRotationStep([old], KEY_LIFETIME_MS)).toBe('generate');
  const both = [old, key(1, KEY_LIFETIME_MS, KEY_LIFETIME_MS)];
  const steps = [0, KEY_OVERLAP_MS - 1, KEY_OVERLAP_MS, 2 * KEY_OVERLAP_MS - 1, 2 * KEY_OVERLAP_MS].map((ms) => [
    sendingKey(both, KEY_LIFETIME_MS + ms)?.PublicKey,
    nextRotationStep(both, KEY_LIFETIME_MS + ms),
  ]);
  expect(steps).toEqual([
    ['key0', undefined],
    ['key0', undefined],
    ['key1', undefined],
    ['key1', undefined],
    ['key1', 'drop'],
  ]);
});

test('keeps using the old key while the cluster has not acknowledged the new one', () => {
  const both = [key(0, 0, 0), key(1, KEY_LIFETIME_MS)];
  expect(nextRotationStep(both, 10 * KEY_LIFETIME_MS)).toBeUndefined();
  expect(sendingKey(both, 10 * KEY_LIFETIME_MS)?.PublicKey).toBe('key0');
});
