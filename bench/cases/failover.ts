import { spawn } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { assert } from '../../src/base/index.ts';
import { FragileCluster, type Loss } from '../failover/cluster.ts';
import { type Bench, timed } from '../runner/bench.ts';
import { summarise } from '../runner/statistics.ts';

const SAMPLES = 20;
const QUICK_SAMPLES = 1;

const STALLED = 'leader stalled';
const STALLS = 60;
const STALL_MS = 1_000;
const STALL_EVERY_MS = 5_000;
const BUSY_PROCESSES = 4;

/** How long a cluster of three managers and three workers does without what it loses. */
export const bench: Bench = {
  name: 'failover',
  about: 'from the loss of a host until a write is acknowledged again, or until its tasks run elsewhere',
  async *run({ quick, host, only = '', progress, signal }) {
    const wanted = cases.filter(({ name }) => name.includes(only));
    if (host !== undefined || (wanted.length === 0 && !STALLED.includes(only))) return;
    const cluster = await FragileCluster.begin(signal, progress);
    try {
      for (const { name, loss, measure } of wanted) {
        const samples: number[] = [];
        const count = quick ? QUICK_SAMPLES : SAMPLES;
        for (let turn = 0; turn < count && !signal.aborted; turn++) {
          progress(`${name} ${turn + 1}/${count}`);
          samples.push(await measure(cluster, loss, turn));
          await cluster.mend();
        }
        if (samples.length > 0) yield summarise({ bench: 'failover', case: name, unit: 'ms' }, samples);
      }
      if (!STALLED.includes(only) || signal.aborted) return;
      progress(STALLED);
      const alarms = await stallLeader(cluster, quick ? QUICK_SAMPLES : STALLS, signal);
      yield summarise({ bench: 'failover', case: STALLED, unit: 'alarms' }, alarms);
    } finally {
      await cluster.end();
    }
  },
};

type Measure = (cluster: FragileCluster, loss: Loss, turn: number) => Promise<number>;

async function loseLeader(cluster: FragileCluster, loss: Loss, turn: number): Promise<number> {
  const leader = await cluster.leader();
  return timed(async () => {
    await cluster.lose(leader, loss);
    await cluster.untilWritable(leader, turn);
  });
}

async function loseWorker(cluster: FragileCluster, loss: Loss): Promise<number> {
  const worker = await cluster.busyWorker();
  return timed(async () => {
    await cluster.lose(worker, loss);
    await cluster.untilElsewhere(worker);
  });
}

/** Elections and lost nodes that came of each stall, on a machine that others keep busy. There should be none. */
async function stallLeader(cluster: FragileCluster, times: number, signal: AbortSignal): Promise<readonly number[]> {
  const spinning = ['--pdeathsig', 'KILL', 'sh', '-c', 'while :; do :; done'];
  // Each in a session of its own: Linux shares its processors between sessions first.
  const busy = Array.from({ length: BUSY_PROCESSES }, () =>
    spawn('setpriv', spinning, { stdio: 'ignore', detached: true }),
  );
  try {
    const samples: number[] = [];
    let before = await cluster.alarms();
    assert(before > 0, 'the logs tell of the first election');
    while (samples.length < times && !signal.aborted) {
      await cluster.stall(await cluster.leader(), STALL_MS);
      await delay(STALL_EVERY_MS - STALL_MS);
      const after = await cluster.alarms();
      samples.push(after - before);
      before = after;
    }
    return samples;
  } finally {
    for (const one of busy) one.kill('SIGKILL');
  }
}

const cases: readonly { readonly name: string; readonly loss: Loss; readonly measure: Measure }[] = [
  { name: 'leader killed', loss: 'killed', measure: loseLeader },
  { name: 'leader cut', loss: 'cut', measure: loseLeader },
  { name: 'worker killed', loss: 'killed', measure: loseWorker },
  { name: 'worker cut', loss: 'cut', measure: loseWorker },
];
