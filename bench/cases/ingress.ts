import { join } from 'node:path';
import { hasMicromamba, installFromConda } from '../../test/support/conda.ts';
import { RoutedCluster } from '../ingress/new-task.ts';
import { type Measurement, measure, Proxies, type RunningProxy } from '../ingress/proxies.ts';
import { measureReleaseWait } from '../ingress/release-wait.ts';
import type { Bench, BenchOptions } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

/** Rounds are short and numerous, so that all proxies see the same load from other processes. */
const ROUNDS = 15;
const QUICK_ROUNDS = 5;
const SECONDS = 2;
const ROUTE_COUNTS = [0, 1_000];

export const bench: Bench = {
  name: 'ingress',
  description:
    'HTTPS requests through the ingress against a hand-written HAProxy configuration, Traefik, version 0.6 and itself beside a passthrough route; time until a new task gets requests; the slowest request of a release',
  async *run(options) {
    yield* compareProxies(options);
    yield* measureNewTask(options);
    yield* measureRelease(options);
  },
};

async function* compareProxies({ only = '', quick, signal, progress }: BenchOptions): AsyncIterable<Result> {
  const isSelected = (peer: string) =>
    [`requests vs ${peer}`, `cpu per request vs ${peer}`].some((name) => name.includes(only));
  if (!['haproxy', 'bare haproxy', 'traefik', 'version 0.6', 'passthrough'].some(isSelected)) return;
  await using proxies = await Proxies.create();
  const start = (name: string, proxy: RunningProxy) => ({ name, proxy, samples: [] as Measurement[] });
  const ruche = start('ruche', await proxies.startRuche());
  const peers = isSelected('haproxy') ? [start('haproxy', await proxies.startHandWritten('usual'))] : [];
  if (isSelected('bare haproxy')) peers.push(start('bare haproxy', await proxies.startHandWritten('bare')));
  if (isSelected('version 0.6')) peers.push(start('version 0.6', await proxies.startPreviousRuche()));
  if (isSelected('passthrough')) peers.push(start('passthrough', await proxies.startRucheWithPassthrough()));
  if (isSelected('traefik') && hasMicromamba)
    peers.push(start('traefik', await proxies.startTraefik(join(await installFromConda('traefik=3'), 'bin/traefik'))));
  else if (isSelected('traefik')) process.stderr.write('Traefik is skipped, because micromamba is not on PATH.\n');
  const all = [ruche, ...peers];
  // The first round only warms up the proxies.
  for (const { proxy } of all) await measure(proxy, SECONDS);
  for (let round = 0; round < (quick ? QUICK_ROUNDS : ROUNDS); round++)
    for (const { name, proxy, samples } of round % 2 === 0 ? all : all.toReversed()) {
      if (signal.aborted) return;
      progress(`round ${round + 1}: ${name}`);
      samples.push(await measure(proxy, SECONDS));
    }
  for (const peer of peers) {
    const compare = (name: string, unit: Result['unit'], field: keyof Measurement) =>
      summarize(
        { bench: 'ingress', case: `${name} vs ${peer.name}`, unit },
        ruche.samples.map((sample) => sample[field]),
        peer.samples.map((sample) => sample[field]),
      );
    yield compare('requests', '1/s', 'requestsPerSecond');
    yield compare('cpu per request', 'µs', 'cpuPerRequest');
  }
}

async function* measureNewTask({ only = '', quick, signal, progress }: BenchOptions): AsyncIterable<Result> {
  for (const routes of ROUTE_COUNTS) {
    const name = `new task, ${routes} other routes`;
    if (!name.includes(only) || signal.aborted) continue;
    progress(name);
    await using cluster = await RoutedCluster.start(routes);
    const samples: number[] = [];
    while (samples.length < (quick ? QUICK_ROUNDS : ROUNDS) && !signal.aborted) samples.push(await cluster.measure());
    if (!signal.aborted) yield summarize({ bench: 'ingress', case: name, unit: 'ms' }, samples);
  }
}

async function* measureRelease({ only = '', quick, signal, progress }: BenchOptions): AsyncIterable<Result> {
  const name = 'slowest request of a release';
  if (!name.includes(only) || signal.aborted) return;
  progress(name);
  const samples = await measureReleaseWait(quick ? QUICK_ROUNDS : ROUNDS, signal);
  if (!signal.aborted) yield summarize({ bench: 'ingress', case: name, unit: 'ms' }, samples);
}
