// A thread of the crew: plays what it is told to, one job at a time.
import { parentPort, workerData } from 'node:worker_threads';
import type { Plan } from '../plan/index.ts';
import { type Job, Playing } from './job.ts';

// Given by `crew.ts`, which alone starts this file.
const { plan } = workerData as { readonly plan: Plan };
const playing = new Playing(plan);
parentPort?.on('message', async (job: Job) => parentPort?.postMessage(await playing.play(job)));
