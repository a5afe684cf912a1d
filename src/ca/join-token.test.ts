import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { clusterWithRoot } from '../../test/support/ca/fixtures.ts';
import { createRoot, rootDigest } from './authority.ts';
import { createJoinToken, isRootOfToken, parseJoinToken, roleOfToken, sameToken } from './join-token.ts';

const NOW = Date.UTC(2026, 0, 2);

describe('join tokens', () => {
  test('contain the root digest and a secret', async () => {
    const { certificate } = await createRoot(NOW);
    const token = createJoinToken(certificate, new SeededRandom(1));
    expect(token).toMatch(/^SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}$/);
    expect(Buffer.from(parseJoinToken(token).digest)).toEqual(rootDigest(certificate));
    expect(sameToken(token, token)).toBe(true);
    expect(sameToken(token, createJoinToken(certificate, new SeededRandom(2)))).toBe(false);
  });

  test('match only the root that they were created for', async () => {
    const { certificate } = await createRoot(NOW);
    const token = createJoinToken(certificate, new SeededRandom(1));
    expect(isRootOfToken(token, certificate)).toBe(true);
    expect(isRootOfToken(token, (await createRoot(NOW)).certificate)).toBe(false);
    // An appended root must not match, because it would become trusted too.
    expect(isRootOfToken(token, certificate + (await createRoot(NOW)).certificate)).toBe(false);
  });

  test.each(['', 'x', 'SWMTKN-1-abc-def', `SWMTKN-2-${'0'.repeat(50)}-${'0'.repeat(25)}`])(
    'reject the malformed token %j',
    (token) => {
      expect(() => parseJoinToken(token)).toThrow('invalid join token');
    },
  );

  test('reject a digest that exceeds 32 bytes', () => {
    expect(() => parseJoinToken(`SWMTKN-1-${'z'.repeat(50)}-${'0'.repeat(25)}`)).toThrow('invalid join token');
  });

  test('grant the worker or manager role, and rotate independently', async () => {
    const random = new SeededRandom(1);
    const { Internal } = await clusterWithRoot(NOW);
    const newToken = () => createJoinToken(Internal.RootCACert, random);
    const before = { Internal: { ...Internal, WorkerJoinToken: newToken(), ManagerJoinToken: newToken() } };
    const after = { Internal: { ...before.Internal, WorkerJoinToken: newToken() } };
    const { WorkerJoinToken, ManagerJoinToken } = before.Internal;
    expect([WorkerJoinToken, ManagerJoinToken].map((token) => roleOfToken(token, before))).toEqual([
      'worker',
      'manager',
    ]);
    expect([WorkerJoinToken, ManagerJoinToken].map((token) => roleOfToken(token, after))).toEqual([
      undefined,
      'manager',
    ]);
    expect(roleOfToken(after.Internal.WorkerJoinToken, after)).toBe('worker');
    const without = { Internal: { ...before.Internal, WorkerJoinToken: '' } };
    expect(roleOfToken('', without)).toBeUndefined();
  });
});
