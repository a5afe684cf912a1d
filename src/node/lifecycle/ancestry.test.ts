import { expect, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { ExpectedVolume } from '../../model/index.ts';
import { type AncestryProofOptions, withAncestryProof } from './ancestry.ts';

const never = new AbortController().signal;
const plain = { ID: 'record', Name: 'data', Generation: 1, State: 'marked', IsRequired: true } as const;
const pooled = { ...plain, IsPooled: true } as const;

function start(respond: AncestryProofOptions['requestProof'], epoch: AncestryProofOptions['epoch'] = () => 1) {
  const clock = new ManualClock();
  const requestProof = vi.fn(respond);
  const inner = vi.fn(async () => ({}));
  const check = withAncestryProof(inner, {
    clock,
    log: { warn: () => undefined },
    epoch,
    requestProof,
    volumesInUseAtStart: new Set(['used']),
  });
  return { clock, requestProof, inner, check: (volume: ExpectedVolume) => check(volume, never) };
}

test('all volumes wait for one proof, which is not repeated', async () => {
  const response = Promise.withResolvers<{ isComplete: boolean }>();
  const { clock, requestProof, inner, check } = start(() => response.promise);
  const checks = Promise.all([check(pooled), check(pooled)]);
  await check(plain);
  expect(inner).toHaveBeenCalledTimes(1);
  response.resolve({ isComplete: true });
  await checks;
  clock.advance(3_600_000);
  await check(pooled);
  expect(requestProof).toHaveBeenCalledTimes(1);
});

test('a volume waits while its standby is silent, unless its data is known to be current', async () => {
  let unprovenIds = [pooled.ID, 'new-generation', 'in-use'];
  const { clock, check } = start(async () => ({ isComplete: unprovenIds.length === 0, unprovenIds }));
  await expect(check(pooled)).rejects.toThrow(/waiting for the standby of volume data.*ruche volume reset data/);
  const current = [
    { ...pooled, ID: 'without-standby' },
    { ...pooled, ID: 'new-generation', State: 'unmarked' },
    { ...pooled, ID: 'new-generation' },
    { ...pooled, ID: 'in-use', Name: 'used' },
  ] as const;
  for (const volume of current) expect(await check(volume), volume.ID).toEqual({});

  unprovenIds = ['other'];
  expect(await check(pooled)).toEqual({});
  unprovenIds = [pooled.ID];
  clock.advance(3_600_000);
  expect(await check(pooled), 'a later task').toEqual({});
});

test('a volume waits while no manager can compare it', async () => {
  const { clock, check } = start(
    (signal) => new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
  );
  const first = check(pooled);
  clock.advance(5_000);
  await expect(first).rejects.toMatchObject({ code: 'standby-silent' });
});

test('a restart without a manager does not use up the proof, and a restored cluster gets another', async () => {
  let epoch: number | undefined;
  const { requestProof, check } = start(
    async () => ({ isComplete: true }),
    () => epoch,
  );
  await check(pooled);
  expect(requestProof).not.toHaveBeenCalled();
  for (epoch of [1, 1, 2, 2]) {
    await check(pooled);
    expect(requestProof).toHaveBeenCalledTimes(epoch);
  }
});

test('a volume is refused for as long as its standby has newer data, and no other is', async () => {
  let supersededIds = [pooled.ID];
  const { requestProof, check } = start(async () => ({ isComplete: true, supersededIds }));
  expect(await check(pooled)).toEqual({ problem: 'superseded' });
  expect(await check({ ...pooled, ID: 'other' })).toEqual({});
  expect(requestProof).toHaveBeenCalledTimes(1);
  expect(await check(pooled)).toEqual({ problem: 'superseded' });
  supersededIds = [];
  expect(await check(pooled)).toEqual({});
});
