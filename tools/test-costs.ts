// The committed record of what each test of the full tier costs, and of when it last passed.
//
// A test is an end-to-end file, a simulator suite or the suite `unit`. Git merges the record by keeping the lines of both
// sides (see .gitattributes), so it can name a test twice, or a test that no longer exists. The newest line counts.
import { appendFileSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Measurement } from '../test/support/cost-meter.ts';

/** The path of the record, relative to the repository. */
export const COSTS_FILE = 'test/costs.txt';
/** The environment variable that holds the commit to record. Without it, a run measures and records nothing. */
export const RECORDED_COMMIT = 'RUCHE_TEST_RECORDED_COMMIT';
/** The cost of a test that has not been measured, in CPU seconds. A random sample of 11 such tests had a mean of 52. */
export const ASSUMED_COST = 60;

export interface Pass {
  /** The CPU seconds on the reference machine of `test/support/cost-meter.ts`. */
  readonly cost: number;
  /** An ISO 8601 time in UTC. */
  readonly time: string;
  /** The newest commit of the main branch that the tested checkout contained. A clone may not have it. */
  readonly commit: string;
}

/** The last pass of each test. */
export type Costs = ReadonlyMap<string, Pass>;

const DEFAULT_PATH = join(import.meta.dirname, '..', COSTS_FILE);
const HEADER =
  '# Test, CPU seconds, time and commit of the last pass. The test runner writes this file. See CONTRIBUTING.md.';
const LINE = /^(\S+) (\d+) (\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ) ([0-9a-f]+)$/;

/** @throws {Error} If a line is malformed. */
export function readCosts(path = DEFAULT_PATH): Costs {
  const costs = new Map<string, Pass>();
  for (const line of readFileSync(path, 'utf8').split(/\r?\n/)) {
    if (line === '' || line.startsWith('#')) continue;
    const [, test, cost, time = '', commit = ''] = LINE.exec(line) ?? [];
    if (test === undefined) throw new Error(`${COSTS_FILE} has a malformed line, which you can delete: ${line}`);
    const isNewest = time >= (costs.get(test)?.time ?? '');
    if (isNewest) costs.set(test, { cost: Number(cost), time, commit });
  }
  return costs;
}

/** Returns the recorded cost of a test, or `ASSUMED_COST`. */
export function costOf(test: string, costs: Costs): number {
  return costs.get(test)?.cost ?? ASSUMED_COST;
}

export function totalCost(tests: readonly string[], costs: Costs): number {
  return tests.reduce((sum, test) => sum + costOf(test, costs), 0);
}

/** Returns the cost of these tests as text, which says how much of it is only assumed. */
export function describeCost(tests: readonly string[], costs: Costs): string {
  const unmeasured = tests.filter((test) => !costs.has(test)).length;
  const note = unmeasured === 0 ? '' : ` (${unmeasured} of ${tests.length} not measured, assumed ${ASSUMED_COST} each)`;
  return `${totalCost(tests, costs)} CPU seconds${note}`;
}

/**
 * Records that a test has passed just now, or prints why it cannot. It only appends, so several processes can call it at
 * once.
 */
export function recordMeasurement(test: string, measurement: Measurement, commit: string, path = DEFAULT_PATH): void {
  if ('problem' in measurement) {
    process.stderr.write(`The cost of ${test} is not recorded: ${measurement.problem}\n`);
    return;
  }
  const time = new Date().toISOString().replace(/\.\d+Z$/, 'Z');
  appendFileSync(path, formatLine(test, { cost: Math.ceil(measurement.cost), time, commit }));
}

/** Sorts the record, and keeps only the newest line of each of these tests. */
export function compactCosts(tests: readonly string[], path = DEFAULT_PATH): void {
  const lines = [...readCosts(path)].filter(([test]) => tests.includes(test)).map((entry) => formatLine(...entry));
  writeFileSync(`${path}.new`, `${HEADER}\n${lines.sort().join('')}`);
  renameSync(`${path}.new`, path);
}

function formatLine(test: string, { cost, time, commit }: Pass): string {
  return `${test} ${cost} ${time} ${commit}\n`;
}
