import { setTimeout as sleep } from 'node:timers/promises';
import { hostPaths } from '../../src/lab/index.ts';
import { apiCallOk } from '../../test/support/api-call.ts';
import { succeed, waitFor } from '../../test/support/command.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

/** With its newline, a line has 100 bytes. The files are about 45% larger, because each line has a prefix there. */
const LINE = 'level=info method=GET path=/api/orders status=200 agent=benchmark request='.padEnd(99, '0');
const MARKER = 'level=error status=503 connection refused';
const NODES = 3;
const PING_INTERVAL_MS = 20;

const patterns = { text: 'connection refused', expression: 'status=5[0-9]{2} .*(timeout|refused)' };

export const bench: Bench = {
  name: 'log-search',
  description:
    'ruche logs --grep through 1 GB of output on three nodes (100 MB with --quick); baseline: grep on the same files. ' +
    "ping is the slowest response of a daemon's main thread during a search; baseline: during grep",
  async *run({ quick, only = '', progress, signal }) {
    progress('starting the lab');
    const swarm = await LabSwarm.up('logsearch', { managers: 1, workers: NODES - 1 });
    try {
      progress('writing logs');
      await writeLogs(swarm, Math.ceil((quick ? 1e6 : 1e7) / NODES));
      const rounds = quick ? 2 : 5;
      for (const [name, pattern] of Object.entries(patterns).filter(([each]) => each.includes(only))) {
        progress(name);
        const pair = {
          measure: () => timed(() => search(swarm, pattern)),
          baseline: () => timed(() => grep(swarm, pattern)),
        };
        const { samples, baseline } = await alternate(rounds, pair, signal);
        if (samples.length > 0) yield summarize({ bench: 'log-search', case: name, unit: 'ms' }, samples, baseline);
      }
      if (!'ping'.includes(only)) return;
      const pair = {
        measure: () => slowestPing(swarm, search(swarm, patterns.expression)),
        baseline: () => slowestPing(swarm, grep(swarm, patterns.expression)),
      };
      const { samples, baseline } = await alternate(rounds, pair, signal);
      if (samples.length > 0) yield summarize({ bench: 'log-search', case: 'ping', unit: 'ms' }, samples, baseline);
    } finally {
      await swarm.down();
    }
  },
};

/** Runs a task on each node that prints `lines` lines and then the marker, and removes it. */
async function writeLogs(swarm: LabSwarm, lines: number): Promise<void> {
  const docker = (...args: string[]) => succeed('docker', ['-H', `unix://${swarm.socketOf('node1')}`, ...args]);
  await docker(
    ...['service', 'create', '-d', '--no-resolve-image', '--name', 'talker', '--mode', 'global-job'],
    ...['--log-driver', 'json-file', '--log-opt', 'max-size=100m', '--log-opt', 'max-file=10'],
    ...['busybox', 'sh', '-c', `yes '${LINE}' | head -n ${lines}; echo '${MARKER}'`],
  );
  const completed = async () =>
    (await docker('service', 'ps', '--format', '{{.CurrentState}}', 'talker')).match(/Complete/g);
  await waitFor('the tasks have completed', async () => (await completed())?.length === NODES, 900_000);
  await docker('service', 'rm', 'talker');
  for (const host of swarm.hosts) {
    const containers = async () => (await apiCallOk(swarm.socketOf(host), 'GET', '/containers/json?all=1')) as [];
    await waitFor('the containers are removed', async () => (await containers()).length === 0);
  }
}

async function search(swarm: LabSwarm, pattern: string): Promise<void> {
  const args = ['dist/ruche.mjs', 'logs', 'talker', '--grep', pattern, '--socket', swarm.socketOf('node1')];
  requireMarkers(await succeed(process.execPath, args, { timeoutMs: 120_000 }));
}

/** Runs one grep for each node, at the same time. */
async function grep(swarm: LabSwarm, pattern: string): Promise<void> {
  const directories = swarm.hosts.map((name) => `${hostPaths(swarm.lab, { name }).state}/task-logs`);
  const outputs = await Promise.all(
    directories.map((path) => succeed('grep', ['-rE', '--include=log.*', pattern, path])),
  );
  requireMarkers(outputs.join('\n'));
}

function requireMarkers(output: string): void {
  if (output.split(MARKER).length !== NODES + 1) throw new Error(`expected one match on each node, but got: ${output}`);
}

/** Heartbeats are handled on the same thread as this request, so they are delayed by no more than it is. */
async function slowestPing(swarm: LabSwarm, work: Promise<void>): Promise<number> {
  let isDone = false;
  let slowestMs = 0;
  const ping = async (host: string) => {
    for (; !isDone; await sleep(PING_INTERVAL_MS)) {
      const elapsedMs = await timed(() => apiCallOk(swarm.socketOf(host), 'GET', '/version'));
      slowestMs = Math.max(slowestMs, elapsedMs);
    }
  };
  await Promise.all([work.finally(() => (isDone = true)), ...swarm.hosts.map(ping)]);
  return slowestMs;
}
