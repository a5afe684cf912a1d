import { setTimeout as sleep } from 'node:timers/promises';
import { buildPreviousRelease } from '../../test/support/previous-release.ts';
import { type Bench, type BenchOptions, timed } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';
import { SweepNode } from '../sweep/node.ts';
import { createNetwork, rollService, startService } from '../sweep/services.ts';

const RELEASE = '0.7.0';
const REPLICAS = { full: 100, quick: 20 };
const ROUNDS = 4;
const SERVICE = { name: 'web', network: 'overlay', ports: [8080] };
/** Helpers that start on demand have ended after this time, and the daemon has returned its free memory. */
const SETTLE_MS = 60_000;
/** This includes one full check of the node's networks. */
const IDLE_MS = 120_000;

type Pair<Value> = readonly [current: Value, previous: Value];

/** Runs this version and the previous release on two nodes, with their default settings. */
export const bench: Bench = {
  name: 'previous-release',
  description: `a rolling update, idle CPU time and memory of one node, beside version ${RELEASE}`,
  async *run({ quick, progress, signal }: BenchOptions): AsyncIterable<Result> {
    const replicas = quick ? REPLICAS.quick : REPLICAS.full;
    progress(`building version ${RELEASE}`);
    const release = await buildPreviousRelease(RELEASE);
    await using cleanup = new AsyncDisposableStack();
    const nodes = [await SweepNode.start(cleanup, signal), await SweepNode.start(cleanup, signal, release)] as const;
    yield* measureIdle(nodes, 'no tasks', signal);

    for (const node of nodes) {
      await createNetwork(node, SERVICE.network);
      await startService(node, { ...SERVICE, replicas });
      await node.waitUntilIdle();
    }
    const createSide = (node: SweepNode) => ({ node, wallMs: [] as number[], cpuMs: [] as number[] });
    const [current, previous] = [createSide(nodes[0]), createSide(nodes[1])];
    for (let round = 0; round < ROUNDS; round++) {
      progress(`update ${round + 1} of ${ROUNDS}`);
      for (const { node, wallMs, cpuMs } of round % 2 === 0 ? [current, previous] : [previous, current])
        cpuMs.push(await node.measure(async () => wallMs.push(await timed(() => rollService(node, SERVICE.name)))));
    }
    yield compare(`update ${replicas}, duration`, 'ms', [current.wallMs, previous.wallMs]);
    yield compare(`update ${replicas}, CPU time`, 'ms', [current.cpuMs, previous.cpuMs]);
    yield* measureIdle(nodes, `${replicas} tasks`, signal);
  },
};

async function* measureIdle(nodes: Pair<SweepNode>, state: string, signal: AbortSignal): AsyncIterable<Result> {
  const [current, previous] = nodes;
  await sleep(SETTLE_MS, undefined, { signal });
  const before = [current.cpuMs, previous.cpuMs] as const;
  await sleep(IDLE_MS, undefined, { signal });
  const usedMs = [[current.cpuMs - before[0]], [previous.cpuMs - before[1]]] as const;
  yield compare(`idle for ${IDLE_MS / 1000} s, ${state}, CPU time`, 'ms', usedMs);
  yield compare(`memory, ${state}`, 'MB', [[current.memoryBytes / 1e6], [previous.memoryBytes / 1e6]]);
}

function compare(name: string, unit: Result['unit'], samples: Pair<readonly number[]>): Result {
  return summarize({ bench: 'previous-release', case: name, unit }, ...samples);
}
