import { expect, test } from 'vitest';
import { Chaos } from '../../test/support/raft/chaos.ts';

/** `RAFT_SEEDS=20000 npx vitest run src/raft/chaos` for a long look. */
const SEEDS = Number(process.env.RAFT_SEEDS ?? 200);

test('whatever goes wrong, the promises of Raft hold, and a cluster comes to itself', { timeout: 3_600_000 }, () => {
  const broken: string[] = [];
  for (let seed = 1; seed <= SEEDS && broken.length < 5; seed++) {
    try {
      new Chaos(seed).play(15);
    } catch (error) {
      broken.push(`seed ${seed}: ${error}`);
    }
  }
  expect(broken).toEqual([]);
});
