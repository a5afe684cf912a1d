import { expect, test } from 'vitest';
import { Chaos } from '../../test/support/raft/chaos.ts';
import { randomCases } from '../../test/support/tier.ts';

/** For a long run, use `RAFT_SEEDS=20000 npx vitest run src/raft/chaos`. */
const SEEDS = Number(process.env.RAFT_SEEDS ?? randomCases(200));

test("Raft's safety properties hold under random faults, and the cluster recovers", { timeout: 3_600_000 }, () => {
  const failures: string[] = [];
  for (let seed = 1; seed <= SEEDS && failures.length < 5; seed++) {
    try {
      new Chaos(seed).run(15);
    } catch (error) {
      failures.push(`seed ${seed}: ${error}`);
    }
  }
  expect(failures).toEqual([]);
});
