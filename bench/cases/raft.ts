import { hasEtcd, launchEtcd } from '../raft/etcd.ts';
import { load, type Measurement } from '../raft/load.ts';
import { Members } from '../raft/members.ts';
import { launchRuche } from '../raft/ruche.ts';
import { alternate, type Bench, type BenchOptions } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const ROUNDS = 12;
const QUICK_ROUNDS = 3;
const ROUND_MS = 2_000;
const QUICK_ROUND_MS = 800;

/**
 * Unmeasured warm-up load. Managers run for months, so the benchmark should measure code that V8 has already optimized.
 */
const WARM_UP = { clients: 64, durationMs: 3_000 };

/** Measures the cost of persisting a value on a quorum of three managers. */
export const bench: Bench = {
  name: 'raft',
  description: `256 B puts to the leader of 3 processes on loopback, each persisted on a quorum; baseline: ${hasEtcd ? 'etcd' : 'unavailable because etcd is not installed (apt-get install etcd-server)'}`,
  async *run(options: BenchOptions): AsyncIterable<Result> {
    const { only = '', progress, signal } = options;
    const clientCounts = [1, 16, 256].filter((clients) => caseName(clients).includes(only));
    if (clientCounts.length === 0) return;
    progress('starting three managers');
    const ruche = await Members.start(launchRuche, signal);
    try {
      if (hasEtcd) progress('starting three etcd members');
      const etcd = hasEtcd ? await Members.start(launchEtcd, signal) : undefined;
      try {
        progress('warming up');
        for (const members of [ruche, ...(etcd ? [etcd] : [])])
          if (!signal.aborted) await load(members, WARM_UP.clients, WARM_UP.durationMs);
        for (const clients of clientCounts) if (!signal.aborted) yield* measure(clients, { ruche, etcd }, options);
      } finally {
        await etcd?.close();
      }
    } finally {
      await ruche.close();
    }
  },
};

const caseName = (clients: number): string => (clients === 1 ? '1 client' : `${clients} clients`);

interface Clusters {
  readonly ruche: Members;
  readonly etcd: Members | undefined;
}

async function* measure(
  clients: number,
  { ruche, etcd }: Clusters,
  { quick, progress, signal }: BenchOptions,
): AsyncGenerator<Result> {
  const name = caseName(clients);
  progress(name);
  const measurements = { ruche: [] as Measurement[], etcd: [] as Measurement[] };
  const runLoad = async (members: Members, into: Measurement[]): Promise<number> => {
    into.push(await load(members, clients, quick ? QUICK_ROUND_MS : ROUND_MS));
    return 0;
  };
  const baseline = async () => (etcd === undefined ? 0 : runLoad(etcd, measurements.etcd));
  const rounds = quick ? QUICK_ROUNDS : ROUNDS;
  await alternate(rounds, { measure: () => runLoad(ruche, measurements.ruche), baseline }, signal);
  for (const [metric, unit, pick] of metrics) {
    const [rucheSamples, etcdSamples] = [measurements.ruche, measurements.etcd].map((all) => all.slice(1).map(pick));
    if (rucheSamples === undefined || rucheSamples.length === 0) return;
    yield summarize({ bench: 'raft', case: `${name}, ${metric}`, unit }, rucheSamples, etcd && etcdSamples);
  }
}

const metrics: readonly (readonly [string, Result['unit'], (measurement: Measurement) => number])[] = [
  ['writes', '1/s', ({ writes }) => writes],
  ['median', 'ms', ({ median }) => median],
  ['p99', 'ms', ({ p99 }) => p99],
  ['CPU per write', 'ms', ({ cpuMs }) => cpuMs],
];
