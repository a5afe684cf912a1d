import { fetchApi, upgradeApi } from '../../src/client/index.ts';
import type { Task } from '../../src/model/index.ts';
import { waitFor } from '../../test/support/command.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const STREAM_MB = 200;

/** One of the two managers has the worker's session, and it relays the requests of the other. */
export const bench: Bench = {
  name: 'exec',
  description: "exec in a worker's task through each of two managers; baseline: the same exec on the worker itself",
  async *run({ quick, only = '', progress, signal }) {
    progress('starting the lab');
    const swarm = await LabSwarm.up(`bench-${process.pid}`, { managers: 2, workers: 1 });
    try {
      const container = await startTask(swarm);
      const startTime = (host: string) => timed(() => exec(swarm.socketOf(host), container, ['true'], 0));
      const dd = ['dd', 'if=/dev/zero', 'bs=1000000', `count=${STREAM_MB}`];
      const rate = async (host: string) =>
        (STREAM_MB * 1000) / (await timed(() => exec(swarm.socketOf(host), container, dd, STREAM_MB * 1e6)));
      const cases = swarm.managers.flatMap((host) => [
        { name: `start via ${host}`, host, unit: 'ms' as const, rounds: 15, sample: startTime },
        { name: `stream via ${host}`, host, unit: 'MB/s' as const, rounds: 3, sample: rate },
      ]);
      for (const { name, host, unit, rounds, sample } of cases.filter((each) => each.name.includes(only))) {
        progress(name);
        const pair = { measure: () => sample(host), baseline: () => sample('node3') };
        const { samples, baseline } = await alternate(quick ? rounds : 4 * rounds, pair, signal);
        if (samples.length > 0) yield summarize({ bench: 'exec', case: name, unit }, samples, baseline);
      }
    } finally {
      await swarm.down();
    }
  },
};

/** Starts a task on the worker and returns the ID of its container. */
async function startTask(swarm: LabSwarm): Promise<string> {
  const socket = swarm.socketOf('node1');
  const ContainerSpec = { Image: 'busybox', Command: ['sleep', '9999'] };
  const TaskTemplate = { ContainerSpec, Placement: { Constraints: ['node.role==worker'] } };
  await fetchApi(socket, '/services/create', { body: { Name: 'target', TaskTemplate } });
  return waitFor('the task is running', async () => {
    const [task] = await fetchApi<Task[]>(socket, '/tasks');
    return task?.Status.State === 'running' && task.Status.ContainerStatus?.ContainerID;
  });
}

/** Sends the four requests of `docker exec`, and checks the exit code and the amount of output. */
async function exec(socket: string, container: string, Cmd: readonly string[], minBytes: number): Promise<void> {
  await fetchApi(socket, `/containers/${container}/json`);
  const { Id } = await fetchApi<{ Id: string }>(socket, `/containers/${container}/exec`, {
    body: { Cmd, AttachStdout: true },
  });
  let bytes = 0;
  for await (const chunk of await upgradeApi(socket, `/exec/${Id}/start`)) bytes += chunk.length;
  const { ExitCode } = await fetchApi<{ ExitCode: number }>(socket, `/exec/${Id}/json`);
  if (ExitCode !== 0 || bytes < minBytes) throw new Error(`${Cmd[0]} exited with ${ExitCode} after ${bytes} bytes`);
}
