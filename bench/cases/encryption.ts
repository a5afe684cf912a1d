import { Agent } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { labHostAddress } from '../../src/lab/index.ts';
import { run, succeed, waitFor } from '../../test/support/command.ts';
import { statusOf } from '../../test/support/ingress/client.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import type { Bench } from '../runner/bench.ts';
import { median, summarize } from '../runner/statistics.ts';

const ROUNDS = 9;
const QUICK_ROUNDS = 3;
const LATENCY_REQUESTS = 200;
const POLL_MS = 20;
/** The route is watched for this long after a switch, in case the proxy has taken its task out. */
const SETTLE_MS = 3_000;
const HOST = 'web.test';
const SERVER = 'echo ok > /tmp/index.html; head -c 100000000 /dev/zero > /tmp/large; exec httpd -f -h /tmp';

interface Sample {
  readonly megabytesPerSecond: number;
  readonly latencyMs: number;
  readonly pauseMs: number;
}

export const bench: Bench = {
  name: 'encryption',
  description: 'Throughput and latency of a route to another node with encryption, against the same route without it',
  async *run({ only = '', quick, signal, progress }) {
    const hasModule = (await run('unshare', '--net ip link add probe type wireguard'.split(' '))).status === 0;
    const wireGuard = hasModule ? 'kernel WireGuard' : 'wireguard-go';
    const encrypted: Sample[] = [];
    const plain: Sample[] = [];
    const swarm = await LabSwarm.up(`encryption-${process.pid}`, { managers: 1, workers: 1 });
    try {
      await deploy(swarm);
      for (let round = 0; round < (quick ? QUICK_ROUNDS : ROUNDS); round++) {
        if (signal.aborted) return;
        progress(`round ${round + 1}`);
        encrypted.push(await measure(swarm, '--encryption'));
        plain.push(await measure(swarm, '--no-encryption'));
      }
    } finally {
      await swarm.down();
    }
    const cases = [
      ['throughput', 'MB/s', 'megabytesPerSecond'],
      ['latency', 'ms', 'latencyMs'],
      ['pause at the switch', 'ms', 'pauseMs'],
    ] as const;
    for (const [name, unit, field] of cases) {
      const values = (samples: readonly Sample[]) => samples.map((sample) => sample[field]);
      const row = { bench: 'encryption', case: `${name}, ${wireGuard}`, unit };
      if (row.case.includes(only)) yield summarize(row, values(encrypted), values(plain));
    }
  },
};

const ruche = (swarm: LabSwarm, line: string) =>
  succeed(process.execPath, ['dist/ruche.mjs', ...line.split(' '), '--socket', swarm.socketOf('node1')]);

/** The requests go to the proxy of node1, and the task runs on node2. */
const routeOf = ({ lab }: LabSwarm) => ({ name: HOST, host: labHostAddress(lab, { name: 'node1' }), port: 80 });

async function deploy(swarm: LabSwarm): Promise<void> {
  await ruche(swarm, 'ingress enable');
  const labels = `--label ruche.http.host=${HOST} --label ruche.http.port=80 --label ruche.http.tls=off`;
  const create = `service create -d --no-resolve-image --stop-signal KILL --constraint node.hostname==node2 ${labels}`;
  await succeed('docker', [
    '-H',
    `unix://${swarm.socketOf('node1')}`,
    ...create.split(' '),
    'busybox',
    'sh',
    '-c',
    SERVER,
  ]);
  await waitFor('the route responds', async () => (await statusOf(routeOf(swarm))) === 200);
}

async function measure(swarm: LabSwarm, flag: string): Promise<Sample> {
  const pauseMs = await longestPause(swarm, async () => {
    await ruche(swarm, `cluster update ${flag}`);
    await waitFor('the route responds', async () => (await statusOf(routeOf(swarm))) === 200);
    await delay(SETTLE_MS);
  });
  const download = ['-fsS', '--noproxy', '*', '-o', '/dev/null', '-w', '%{speed_download}', '-H', `Host: ${HOST}`];
  const bytesPerSecond = Number(await succeed('curl', [...download, `http://${routeOf(swarm).host}/large`]));
  const agent = new Agent({ keepAlive: true });
  const latencies: number[] = [];
  while (latencies.length < LATENCY_REQUESTS) {
    const start = performance.now();
    if ((await statusOf({ ...routeOf(swarm), agent })) !== 200) throw new Error('a request failed');
    latencies.push(performance.now() - start);
  }
  agent.destroy();
  return { megabytesPerSecond: bytesPerSecond / 1e6, latencyMs: median(latencies), pauseMs };
}

/** Returns the longest time between two successful requests of one client while `change` runs, in milliseconds. */
async function longestPause(swarm: LabSwarm, change: () => Promise<void>): Promise<number> {
  let isChanging = true;
  let longestMs = 0;
  async function request(): Promise<void> {
    let lastSuccess = performance.now();
    while (isChanging) {
      const status = await statusOf(routeOf(swarm));
      longestMs = Math.max(longestMs, performance.now() - lastSuccess);
      if (status === 200) lastSuccess = performance.now();
      await delay(POLL_MS);
    }
  }
  const changed = change().finally(() => {
    isChanging = false;
  });
  await Promise.all([changed, request()]);
  return longestMs;
}
