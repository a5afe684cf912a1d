// Runs before each end-to-end test file.
import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { beforeAll } from 'vitest';
import { keepLogsFor } from './daemon-logs.ts';
import { acquireSlots, estimateDaemons } from './daemon-slots.ts';

declare module 'vitest' {
  interface TaskMeta {
    /** How long a file waited for other files to end. The duration that vitest reports includes this time. */
    queuedMs?: number;
  }
}

/** A daemon under test uses about a fifth of a core, together with its containers and clients. */
const DAEMONS_PER_CORE = 5;
const NO_TIMEOUT = 0;

// biome-ignore lint/correctness/noEmptyPattern: vitest requires a pattern, in which it looks for fixtures.
beforeAll(async ({}, { file }) => {
  keepLogsFor(file.filepath);
  // All workers of a run have the same parent.
  const pool = { name: `ruche-test-${process.ppid}`, size: DAEMONS_PER_CORE * availableParallelism() };
  const queuedAt = performance.now();
  const release = await acquireSlots(pool, estimateDaemons(readFileSync(file.filepath, 'utf8')));
  file.meta.queuedMs = performance.now() - queuedAt;
  // vitest calls this function after the file's `afterAll` hooks.
  return release;
}, NO_TIMEOUT);
