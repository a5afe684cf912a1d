import { setTimeout as delay } from 'node:timers/promises';
import { fetchApi } from '../../src/client/index.ts';
import type { ScheduledJobInfo } from '../../src/contract/index.ts';
import { type Service, type Task, USAGE_INTERVAL_MS } from '../../src/model/index.ts';
import { waitFor } from '../../test/support/command.ts';
import type { Daemon } from '../../test/support/daemon.ts';
import { createDaemonFixture } from '../../test/support/engines.ts';
import { NetworkNamespace } from '../../test/support/network-namespace.ts';
import type { Bench } from '../runner/bench.ts';
import { cpuTimeMs } from '../runner/process-stat.ts';
import { summarize } from '../runner/statistics.ts';

const SCHEDULES = 1_000;
const AUTOSCALED = 200;
/** A task is measured only after it has run for two samples. */
const WARM_UP_MS = 3 * USAGE_INTERVAL_MS;
const PATIENCE_MS = 300_000;

const autoscaled = { 'ruche.autoscale.max': '2', 'ruche.autoscale.cpu': '50' };
const sleeper = {
  ContainerSpec: { Image: 'busybox', Command: ['sleep', '100000'], StopSignal: 'SIGKILL' },
  Resources: { Limits: { NanoCPUs: 1e8 } },
};
const jobOf = (schedule: string) => ({
  Labels: { 'ruche.cron.schedule': schedule, 'ruche.cron.timezone': 'Europe/Paris' },
  Mode: { ReplicatedJob: {} },
  TaskTemplate: { ContainerSpec: { Image: 'busybox', Command: ['true'] } },
});

const create = (daemon: Daemon, body: object) => fetchApi<{ ID: string }>(daemon.socket, '/services/create', { body });
const inspect = (daemon: Daemon, id: string) => fetchApi<Service>(daemon.socket, `/services/${id}`);

export const bench: Bench = {
  name: 'automation',
  description: 'Delays and idle cost of schedules and autoscaling on one node; baseline: the same tasks without either',
  async *run({ quick, progress, signal }) {
    const rounds = quick ? 3 : 8;
    const { daemon, dispose } = await createDaemonFixture('embedded', { network: await NetworkNamespace.create() });
    const idleCpuMs = async () => {
      await delay(WARM_UP_MS, undefined, { signal });
      const samples: number[] = [];
      for (let round = 0; round < rounds; round++) {
        const before = cpuTimeMs([daemon.pid]);
        await delay(USAGE_INTERVAL_MS, undefined, { signal });
        samples.push(((cpuTimeMs([daemon.pid]) - before) * 1_000) / USAGE_INTERVAL_MS);
      }
      return samples;
    };
    try {
      await daemon.initSwarm();
      progress('scheduled runs');
      yield summarize(
        { bench: 'automation', case: 'scheduled time to completed task', unit: 'ms' },
        await runDelays(daemon, rounds),
      );
      progress('jumps in load');
      const reactions = await reactionTimes(daemon, rounds, signal);
      yield summarize({ bench: 'automation', case: 'jump in load to new replica count', unit: 'ms' }, reactions);

      progress(`${AUTOSCALED} services`);
      const ids: string[] = [];
      for (let count = 0; count < AUTOSCALED; count++) ids.push((await create(daemon, { TaskTemplate: sleeper })).ID);
      const running = async () =>
        (await fetchApi<Task[]>(daemon.socket, '/tasks')).filter(({ Status }) => Status.State === 'running');
      await waitFor('all tasks run', async () => (await running()).length === AUTOSCALED, PATIENCE_MS);
      const baseline = await idleCpuMs();
      progress(`the same with autoscaling, and ${SCHEDULES} schedules`);
      for (const id of ids) {
        const { Spec, Version } = await inspect(daemon, id);
        await fetchApi(daemon.socket, `/services/${id}/update?version=${Version.Index}`, {
          body: { ...Spec, Labels: autoscaled },
        });
      }
      // February 29 keeps the jobs from running during the measurement.
      for (let count = 0; count < SCHEDULES; count++) await create(daemon, jobOf(`${count % 60} ${count % 24} 29 2 *`));
      yield summarize(
        { bench: 'automation', case: 'idle CPU time per second', unit: 'ms' },
        await idleCpuMs(),
        baseline,
      );
    } finally {
      await dispose();
    }
  },
};

/** The command exits at once, so the end of a run is an upper bound for the start of its container. */
async function runDelays(daemon: Daemon, rounds: number): Promise<number[]> {
  const { ID } = await create(daemon, jobOf('*/3 * * * * *'));
  const succeeded = async () => {
    const { Runs } = await fetchApi<ScheduledJobInfo>(daemon.socket, `/ruche/v1/services/${ID}/runs`);
    return Runs.filter(({ State }) => State === 'succeeded');
  };
  await waitFor('the job has run', async () => (await succeeded()).length >= rounds, PATIENCE_MS);
  const runs = await succeeded();
  await daemon.dockerOk(['service', 'rm', ID]);
  return runs.map(
    ({ StartedAt, ScheduledAt = '', DurationMs = 0 }) => Date.parse(StartedAt) - Date.parse(ScheduledAt) + DurationMs,
  );
}

/** The jumps are spread over the interval between two samples. Each takes a task from idle to twice its target. */
async function reactionTimes(daemon: Daemon, rounds: number, signal: AbortSignal): Promise<number[]> {
  const names = Array.from({ length: rounds }, (_, round) => `jump${round}`);
  for (const Name of names) await create(daemon, { Name, Labels: autoscaled, TaskTemplate: sleeper });
  await delay(WARM_UP_MS, undefined, { signal });
  const times = await Promise.all(
    names.map(async (name, round) => {
      const container = await daemon.dockerOk(['ps', '-q', '--filter', `name=${name}.`]);
      await delay((round * USAGE_INTERVAL_MS) / rounds, undefined, { signal });
      await daemon.dockerOk(['exec', '-d', container, 'sh', '-c', 'while :; do :; done']);
      const jumpedAt = performance.now();
      await waitFor(
        'the service grows',
        async () => (await inspect(daemon, name)).Spec.Mode?.Replicated?.Replicas === 2,
        PATIENCE_MS,
      );
      return performance.now() - jumpedAt;
    }),
  );
  await daemon.dockerOk(['service', 'rm', ...names]);
  return times;
}
