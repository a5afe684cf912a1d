// Entry point of a pool worker thread. It runs the jobs that it receives, one at a time.
import { parentPort, workerData } from 'node:worker_threads';
import type { Plan } from '../plan/index.ts';
import { type Job, JobRunner } from './job.ts';

// Set by `pool.ts`, the only module that starts this file.
const { plan } = workerData as { readonly plan: Plan };
const runner = new JobRunner(plan);
parentPort?.on('message', async (job: Job) => parentPort?.postMessage(await runner.run(job)));
