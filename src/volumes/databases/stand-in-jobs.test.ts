import { once } from 'node:events';
import { expect, test } from 'vitest';
import type { StandInRequest } from '../../agent/index.ts';
import type { ContainerId } from '../../model/index.ts';
import { StandInJobs } from './stand-in-jobs.ts';

/** Starts a job whose stand-in has opened the volume `data`, and which runs until it is canceled. */
async function startJob() {
  const containers = new Set<string>();
  const jobs = new StandInJobs({
    engine: { listContainers: async () => [], stopContainer: expect.unreachable, removeContainer: expect.unreachable },
    random: { below: () => 0, bytes: (length) => new Uint8Array(length) },
    async startStandIn({ id }) {
      containers.add(id);
      const remove = async () => void containers.delete(id);
      return { containerId: 'c' as ContainerId, stop: async () => 0, [Symbol.asyncDispose]: remove };
    },
  });
  const started = Promise.withResolvers<void>();
  const job = jobs.run({ key: 'job', volumes: ['data'] }, new AbortController().signal, async ({ start, signal }) => {
    await start({} as StandInRequest);
    started.resolve();
    await once(signal, 'abort');
    throw new Error('the connection was closed');
  });
  await started.promise;
  return { jobs, job, containers };
}

test('a task gets a volume only after its stand-in is removed, and the job reports that', async () => {
  const { jobs, job, containers } = await startJob();
  await jobs.fence('other');
  expect(containers.size).toBe(1);
  await jobs.fence('data');
  expect(containers.size).toBe(0);
  await expect(job.result).rejects.toThrow('a task has started with data');
});

test('a repeated job starts only after the stand-in of the earlier one is removed', async () => {
  const { jobs, containers } = await startJob();
  const again = jobs.run({ key: 'job', volumes: ['data'] }, new AbortController().signal, async () => containers.size);
  expect(await again.result).toBe(0);
});
