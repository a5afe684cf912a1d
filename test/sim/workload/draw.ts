import type { Random } from '../../../src/base/index.ts';
import type { ScenarioEvent, SizedPlan } from '../plan/plan.ts';
import type { Request, Wish } from '../plan/request.ts';
import { between, happens, pick, streamOf } from '../virtual/index.ts';
import { type ImageKind, imageOf, runsNever } from '../world/images.ts';
import { firstNetworks, networkAnew, networkRequest, wired } from './networks.ts';
import { firstLabels, labelRequest, placed } from './placement.ts';
import { withSecret } from './secrets.ts';

interface Hosts {
  readonly managers: readonly string[];
  readonly workers: readonly string[];
}

interface Drawing {
  readonly workers: readonly string[];
  /** What was asked for last, by service. */
  readonly known: Map<string, Wish>;
  readonly random: Random;
  readonly drains: Random;
}

/** Images by how often services have them: most run on, as in a real cluster. */
const kinds: readonly ImageKind[] = [
  ...Array<ImageKind>(9).fill('steady'),
  'stubborn',
  'checked',
  'checked',
  'flaky',
  'short',
];

/** One in twenty does without: what fails at once fails ten times a second, and such a run shows little else. */
const restartDelays: readonly number[] = [
  0,
  ...Array<number>(3).fill(500),
  ...Array<number>(6).fill(2_000),
  ...Array<number>(10).fill(5_000),
];

/** A request at about every `everyMs` for a plan's number of services, by a stream of chance of its own. */
export function drawRequests({ workload, turmoilMs }: SizedPlan, hosts: Hosts, seed: number): ScenarioEvent[] {
  if (workload.services === 0) return [];
  const random = streamOf(seed, 'workload');
  const drains = streamOf(seed, 'drains');
  const wires = streamOf(seed, 'networks');
  const places = streamOf(seed, 'places');
  const secrets = streamOf(seed, 'secrets');
  const known = new Map<string, Wish>();
  const drained = new Set<string>();
  const drawing: Drawing = { workers: hosts.workers, known, random, drains };
  const finished = (request: Request) =>
    placed(wired(withSecret(request, secrets), wires), modeOf(request, known), places);
  const first = [...firstNetworks(wires), ...firstLabels(hosts.workers, places)];
  const events: ScenarioEvent[] = first.map((request, at) => ({ atMs: 10 * (at + 1), request }));
  // The cluster fills within the first seconds.
  for (let number = 1; number <= Math.ceil((workload.services * 2) / 3); number++)
    events.push({ atMs: 100 * number, request: finished(create(`s${number}`, drawing)) });
  for (let atMs = 2_000; atMs < turmoilMs; atMs += 1 + random.below(2 * workload.everyMs)) {
    const service = `s${1 + random.below(workload.services)}`;
    const request = happens(random, 0.12) ? availability(hosts.workers, drained, random) : requestFor(service, drawing);
    if (request !== undefined) events.push({ atMs, request: finished(request) });
    if (request?.kind === 'remove') events.push(...networkAnew(atMs));
    if (happens(wires, 0.1)) events.push({ atMs: atMs + 100, request: networkRequest(wires) });
    if (happens(places, 0.08)) events.push({ atMs: atMs + 50, request: labelRequest(hosts.workers, places) });
  }
  return events;
}

function modeOf(request: Request, known: ReadonlyMap<string, Wish>): Wish['mode'] | undefined {
  return 'service' in request ? known.get(request.service)?.mode : undefined;
}

function requestFor(service: string, drawing: Drawing): Request {
  const { known, random } = drawing;
  const wish = known.get(service);
  if (wish === undefined) return create(service, drawing);
  const dice = random.below(100);
  if (dice < 28) return { kind: 'scale', service, replicas: random.below(7) };
  if (dice < 68) return { kind: 'update', service, wish: change(wish, random) };
  if (dice < 74) return { kind: 'relabel', service };
  if (dice < 82) return { kind: 'force', service };
  if (dice < 90) return { kind: 'rollback', service };
  known.delete(service);
  return { kind: 'remove', service };
}

function create(service: string, { workers, known, random, drains }: Drawing): Request {
  const wish: Wish = {
    ...modeAndImage(random),
    replicas: between(random, [1, 5]),
    ...rollout(random),
    condition: happens(random, 0.85) ? 'any' : happens(random, 0.5) ? 'on-failure' : 'none',
    restartDelayMs: pick(random, restartDelays) ?? 0,
    maxAttempts: happens(random, 0.9) ? 0 : between(random, [1, 3]),
    graceMs: pick(random, [0, 1_000, 3_000]) ?? 0,
    milliCpus: happens(random, 0.3) ? between(random, [100, 500]) : 0,
    ...(happens(random, 0.15) ? { constraint: `node.hostname != ${pick(random, workers) ?? 'none'}` } : {}),
    ...(happens(random, 0.2) ? { health: happens(random, 0.8) ? ('own' as const) : ('none' as const) } : {}),
    ...ownLabels(drains),
  };
  known.set(service, wish);
  return { kind: 'create', service, wish };
}

function ownLabels(random: Random): Partial<Wish> {
  const order = pick(random, ['start-first', 'start-first', 'stop-first', undefined, undefined] as const);
  const timeoutMs = pick(random, [5_000, 30_000, 60_000, undefined] as const);
  const deadlineMs = pick(random, [3_000, 20_000, 60_000, undefined, undefined, undefined] as const);
  return {
    ...(order === undefined ? {} : { drainOrder: order }),
    ...(timeoutMs === undefined ? {} : { drainTimeoutMs: timeoutMs }),
    ...(deadlineMs === undefined ? {} : { updateDeadlineMs: deadlineMs }),
  };
}

/** Most jobs are of an image that gets done. */
function modeAndImage(random: Random): Pick<Wish, 'mode' | 'image' | 'concurrent'> {
  const version = random.below(9);
  if (!happens(random, 0.2)) {
    const image = imageOf(pick(random, kinds) ?? 'steady', version);
    return { mode: happens(random, 0.2) ? 'global' : 'replicated', image };
  }
  const image = imageOf(happens(random, 0.8) ? 'batch' : (pick(random, kinds) ?? 'batch'), version);
  if (happens(random, 0.35)) return { mode: 'global-job', image };
  return { mode: 'replicated-job', image, concurrent: between(random, [1, 4]) };
}

function rollout(random: Random) {
  return {
    order: happens(random, 0.35) ? ('start-first' as const) : ('stop-first' as const),
    parallelism: random.below(4),
    updateDelayMs: pick(random, [0, 0, 500, 3_000]) ?? 0,
    monitorMs: pick(random, [500, 2_000, 5_000]) ?? 500,
    failureAction: pick(random, ['pause', 'continue', 'rollback', 'rollback'] as const) ?? ('pause' as const),
  };
}

function change(wish: Wish, random: Random): Partial<Wish> {
  if (!happens(random, 0.75))
    return { milliCpus: between(random, [0, 500]), restartDelayMs: pick(random, restartDelays) ?? 0 };
  const kind = nextKind(wish, random);
  const image = imageOf(kind, random.below(9));
  const delay = runsNever(kind) ? { restartDelayMs: pick(random, [500, 2_000, 5_000]) ?? 500 } : {};
  return { image, ...delay, ...(happens(random, 0.5) ? rollout(random) : {}) };
}

/** Mostly the same image in another version; now and then one that can't run. */
function nextKind({ image }: Wish, random: Random): ImageKind {
  if (happens(random, 0.12)) return happens(random, 0.5) ? 'broken' : 'missing';
  const same = [...kinds, 'batch' as const].find((kind) => image.startsWith(kind));
  return happens(random, 0.85) && same !== undefined ? same : (pick(random, kinds) ?? 'steady');
}

/** Never takes more than half of the workers away. */
function availability(workers: readonly string[], away: Set<string>, random: Random): Request | undefined {
  const node = pick(random, workers);
  if (node === undefined) return undefined;
  if (away.has(node) || away.size * 2 >= workers.length) {
    const back = pick(random, [...away]) ?? node;
    away.delete(back);
    return { kind: 'availability', node: back, to: 'active' };
  }
  away.add(node);
  return { kind: 'availability', node, to: happens(random, 0.7) ? 'drain' : 'pause' };
}
