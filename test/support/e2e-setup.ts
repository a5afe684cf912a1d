// Runs before each end-to-end test file.
import { availableParallelism } from 'node:os';
import { beforeAll } from 'vitest';
import { costOf, RECORDED_COMMIT, readCosts } from '../../tools/test-costs.ts';
import { type Measurement, startCostMeter } from './cost-meter.ts';
import { keepLogsFor } from './daemon-logs.ts';
import './paced-poll.ts';
import { acquireSlots } from './slots.ts';

declare module 'vitest' {
  interface TaskMeta {
    /** The cost of a file, if the run records costs. */
    measurement?: Measurement;
  }
}

const SLOTS_PER_CORE = 5;
/** A costly file usually has a large cluster, so it takes more slots, up to those of a whole core. */
const CPU_SECONDS_PER_SLOT = 15;
const NO_TIMEOUT = 0;

// biome-ignore lint/correctness/noEmptyPattern: vitest requires a pattern, in which it looks for fixtures.
beforeAll(async ({}, { file }) => {
  keepLogsFor(file.filepath);
  // All workers of a run have the same parent.
  const pool = { name: `ruche-test-${process.ppid}`, size: SLOTS_PER_CORE * availableParallelism() };
  const slots = Math.ceil(costOf(file.name, readCosts()) / CPU_SECONDS_PER_SLOT);
  const release = await acquireSlots(pool, Math.min(slots, SLOTS_PER_CORE));
  const stopMeter = process.env[RECORDED_COMMIT] ? await startCostMeter(process.pid) : undefined;
  // vitest calls this function after the file's `afterAll` hooks.
  return async () => {
    release();
    if (stopMeter !== undefined) file.meta.measurement = await stopMeter();
  };
}, NO_TIMEOUT);
