// Runs before each end-to-end test file.
import { availableParallelism } from 'node:os';
import { beforeAll } from 'vitest';
import { costOf, readCosts } from '../../tools/test-costs.ts';
import { keepLogsFor } from './daemon-logs.ts';
import './paced-poll.ts';
import { acquireSlots } from './slots.ts';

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
  // vitest calls the returned function, which releases the slots, after the file's `afterAll` hooks.
  return acquireSlots(pool, Math.min(slots, SLOTS_PER_CORE));
}, NO_TIMEOUT);
