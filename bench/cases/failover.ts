import { spawn } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { assert } from '../../src/base/index.ts';
import { FailoverCluster, type FailureMode } from '../failover/cluster.ts';
import { type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const SAMPLES = 20;
const QUICK_SAMPLES = 1;

/** Nodes probe each other at this interval, so a host must fail at a random point of it. */
const PROBE_INTERVAL_MS = 2_000;

const STALLED = 'leader stalled';
const STALLS = 60;
const STALL_MS = 1_000;
const STALL_EVERY_MS = 5_000;
const BUSY_PROCESSES = 4;

/** Measures how long a cluster of three managers and three workers takes to recover from a host failure. */
export const bench: Bench = {
  name: 'failover',
  description:
    "time from a host failure until a write is acknowledged again, the host's tasks run on other hosts, or a connection to it ends",
  async *run({ quick, only = '', progress, signal }) {
    const selected = cases.filter(({ name }) => name.includes(only));
    if (selected.length === 0 && !STALLED.includes(only)) return;
    const cluster = await FailoverCluster.start(signal, progress);
    try {
      for (const { name, failure, measure } of selected) {
        const samples: number[] = [];
        const count = quick ? QUICK_SAMPLES : SAMPLES;
        for (let round = 0; round < count && !signal.aborted; round++) {
          progress(`${name} ${round + 1}/${count}`);
          samples.push(await measure(cluster, failure, round));
          await cluster.recover();
        }
        if (samples.length > 0) yield summarize({ bench: 'failover', case: name, unit: 'ms' }, samples);
      }
      if (!STALLED.includes(only) || signal.aborted) return;
      progress(STALLED);
      const failovers = await stallLeader(cluster, quick ? QUICK_SAMPLES : STALLS, signal);
      yield summarize({ bench: 'failover', case: STALLED, unit: 'events' }, failovers);
    } finally {
      await cluster.stop();
    }
  },
};

type Measure = (cluster: FailoverCluster, failure: FailureMode, round: number) => Promise<number>;

async function failLeader(cluster: FailoverCluster, failure: FailureMode, round: number): Promise<number> {
  const leader = await cluster.leader();
  return timed(async () => {
    await cluster.failHost(leader, failure);
    await cluster.waitForWritable(leader, round);
  });
}

async function failWorker(cluster: FailoverCluster, failure: FailureMode): Promise<number> {
  const worker = await cluster.busyWorker();
  return timed(async () => {
    await cluster.failHost(worker, failure);
    await cluster.waitForReschedule(worker);
  });
}

async function failServer(cluster: FailoverCluster, failure: FailureMode): Promise<number> {
  const worker = await cluster.busyWorker();
  return cluster.withConnectionTo(worker, async (reset) => {
    await delay(Math.random() * PROBE_INTERVAL_MS);
    const [elapsedMs] = await Promise.all([timed(() => reset), cluster.failHost(worker, failure)]);
    return elapsedMs;
  });
}

/**
 * Stalls the leader repeatedly under CPU load and counts the elections and lost nodes that each stall causes. The count
 * should be zero.
 */
async function stallLeader(cluster: FailoverCluster, times: number, signal: AbortSignal): Promise<readonly number[]> {
  const busyLoop = ['--pdeathsig', 'KILL', 'sh', '-c', 'while :; do :; done'];
  // Each process gets its own session, because Linux divides CPU time between sessions first.
  const busy = Array.from({ length: BUSY_PROCESSES }, () =>
    spawn('setpriv', busyLoop, { stdio: 'ignore', detached: true }),
  );
  try {
    const samples: number[] = [];
    let before = await cluster.countFailovers();
    assert(before > 0, 'the logs contain the first election');
    while (samples.length < times && !signal.aborted) {
      await cluster.stall(await cluster.leader(), STALL_MS);
      await delay(STALL_EVERY_MS - STALL_MS);
      const after = await cluster.countFailovers();
      samples.push(after - before);
      before = after;
    }
    return samples;
  } finally {
    for (const child of busy) child.kill('SIGKILL');
  }
}

const cases: readonly { readonly name: string; readonly failure: FailureMode; readonly measure: Measure }[] = [
  { name: 'leader killed', failure: 'killed', measure: failLeader },
  { name: 'leader partitioned', failure: 'partitioned', measure: failLeader },
  // A worker whose connection is closed gets a fixed grace period, which is not worth measuring.
  { name: 'worker partitioned', failure: 'partitioned', measure: failWorker },
  { name: 'hanging connection', failure: 'partitioned', measure: failServer },
];
