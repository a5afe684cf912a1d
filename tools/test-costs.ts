// Rough estimates of what the tests of the full tier cost. The gate uses them to fill its budget, and the runner to start
// costly files first and fewer of them at once. A wrong or missing estimate changes only how long a run takes.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isUnitFile } from './test-suites.ts';

/** The cost of a test without an estimate, in CPU seconds. */
const ASSUMED_COST = { unitFile: 3, other: 60 };

/** The CPU seconds of each test file and each suite of the simulator. */
export type Costs = ReadonlyMap<string, number>;

/** Reads `test/costs.txt`. */
export function readCosts(): Costs {
  const text = readFileSync(join(import.meta.dirname, '../test/costs.txt'), 'utf8');
  const lines = text.matchAll(/^([^#\s]+) (\d+)$/gm);
  return new Map(Array.from(lines, ([, test = '', cost]) => [test, Number(cost)]));
}

export function costOf(test: string, costs: Costs): number {
  return costs.get(test) ?? (isUnitFile(test) ? ASSUMED_COST.unitFile : ASSUMED_COST.other);
}

export function totalCost(tests: readonly string[], costs: Costs): number {
  return tests.reduce((sum, test) => sum + costOf(test, costs), 0);
}
