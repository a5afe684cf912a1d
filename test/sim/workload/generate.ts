import type { Random } from '../../../src/base/index.ts';
import type { ScenarioEvent, SizedPlan } from '../plan/plan.ts';
import type { Request, ServiceParams } from '../plan/request.ts';
import { pick, randomBetween, randomStream, withProbability } from '../virtual/index.ts';
import { type ImageKind, imageReference, neverStarts } from '../world/images.ts';
import { initialNetworkRequests, networkRequest, recreateNetwork, withNetworks } from './networks.ts';
import { initialLabelRequests, labelRequest, withAffinity, withPlacement, withVolume } from './placement.ts';
import { withSecret } from './secrets.ts';

interface Hosts {
  readonly managers: readonly string[];
  readonly workers: readonly string[];
}

interface GeneratorState {
  readonly workers: readonly string[];
  /** The parameters that each service was created with. */
  readonly services: Map<string, ServiceParams>;
  readonly random: Random;
  readonly drainRandom: Random;
}

/** Image kinds, repeated by weight. As in a real cluster, most services are long-running. */
const weightedImageKinds: readonly ImageKind[] = [
  ...Array<ImageKind>(9).fill('steady'),
  'stubborn',
  'checked',
  'checked',
  'flaky',
  'short',
];

/**
 * Only one service in twenty has no restart delay. A failing task would then restart ten times per second and dominate
 * the run.
 */
const restartDelays: readonly number[] = [
  0,
  ...Array<number>(3).fill(500),
  ...Array<number>(6).fill(2_000),
  ...Array<number>(10).fill(5_000),
];

/**
 * Generates the workload: about one request every `everyMs` across the plan's services, from dedicated random streams.
 */
export function generateRequests({ workload, faultPhaseMs }: SizedPlan, hosts: Hosts, seed: number): ScenarioEvent[] {
  if (workload.services === 0) return [];
  const random = randomStream(seed, 'workload');
  const drainRandom = randomStream(seed, 'drains');
  const networkRandom = randomStream(seed, 'networks');
  const placementRandom = randomStream(seed, 'places');
  const secretRandom = randomStream(seed, 'secrets');
  const volumeRandom = randomStream(seed, 'volumes');
  const rebalanceRandom = randomStream(seed, 'rebalancing');
  const services = new Map<string, ServiceParams>();
  const drained = new Set<string>();
  const state: GeneratorState = { workers: hosts.workers, services, random, drainRandom };
  const canaryRandom = randomStream(seed, 'canaries');
  const probeRandom = randomStream(seed, 'probes');
  const decorate = (request: Request) => {
    const attached = withNetworks(withSecret(withVolume(request, volumeRandom), secretRandom), networkRandom);
    const mode = modeOf(request, services);
    const placed = withCanary(
      withPlacement(withProbe(attached, mode, probeRandom), mode, placementRandom),
      mode,
      canaryRandom,
    );
    if (workload.isExclusive === true) return withExclusiveTasks(placed, mode);
    if (workload.hasNetworkVolumes === true) return withNetworkVolume(placed, mode);
    if (workload.hasBudgets === true) return withBudget(placed, mode, probeRandom);
    if (workload.hasOneThenAllUpdates === true) return withStrategy(placed, mode);
    if (workload.hasAutomation === true) return withAutomation(placed, probeRandom);
    return workload.hasAffinity === true ? withAffinity(placed, mode, workload.services, placementRandom) : placed;
  };
  const setupRequests = [
    ...initialNetworkRequests(networkRandom),
    ...initialLabelRequests(hosts.workers, placementRandom),
  ];
  const events: ScenarioEvent[] = setupRequests.map((request, index) => ({ atMs: 10 * (index + 1), request }));
  // Create most of the services within the first seconds.
  for (let number = 1; number <= Math.ceil((workload.services * 2) / 3); number++)
    events.push({ atMs: 100 * number, request: decorate(createRequest(`s${number}`, state)) });
  for (let atMs = 2_000; atMs < faultPhaseMs; atMs += 1 + random.below(2 * workload.everyMs)) {
    const service = `s${1 + random.below(workload.services)}`;
    const request = withProbability(random, 0.12)
      ? availabilityRequest(hosts.workers, drained, random)
      : requestFor(service, state);
    if (request !== undefined) events.push({ atMs, request: decorate(request) });
    if (request?.kind === 'update' && withProbability(canaryRandom, 0.3))
      events.push({
        atMs: Math.min(faultPhaseMs, atMs + canaryRandom.below(20_000)),
        request: { kind: 'promote', service },
      });
    if (request?.kind === 'remove') events.push(...recreateNetwork(atMs));
    if (withProbability(networkRandom, 0.1)) events.push({ atMs: atMs + 100, request: networkRequest(networkRandom) });
    if (withProbability(placementRandom, 0.08))
      events.push({ atMs: atMs + 50, request: labelRequest(hosts.workers, placementRandom) });
    const replicated = [...services].flatMap(([name, { mode }]) => (mode === 'replicated' ? [name] : []));
    const moved = withProbability(rebalanceRandom, 0.5) ? pick(rebalanceRandom, replicated) : undefined;
    if (moved !== undefined) events.push({ atMs: atMs + 150, request: { kind: 'rebalance', service: moved } });
  }
  return events;
}

/** Gives some updates of replicated services a canary, and removes it again with others. */
function withCanary(request: Request, mode: ServiceParams['mode'] | undefined, random: Random): Request {
  if (request.kind !== 'update' || mode !== 'replicated') return request;
  const canary = withProbability(random, 0.4) ? randomBetween(random, [1, 2]) : 0;
  const promotion = withProbability(random, 0.3) ? { promoteMs: randomBetween(random, [1_000, 20_000]) } : {};
  return { ...request, defaultSpec: { ...request.defaultSpec, canary, ...promotion } };
}

/** Makes a replicated service exclusive, and replaces the settings that it then must not have. */
function withExclusiveTasks(request: Request, mode: ServiceParams['mode'] | undefined): Request {
  if (mode !== 'replicated') return request;
  const settings = { exclusive: true, order: 'stop-first', drainOrder: 'stop-first', unreachableMs: 0 } as const;
  if (request.kind === 'create') return { ...request, defaultSpec: { ...request.defaultSpec, ...settings } };
  return request.kind === 'update' ? { ...request, defaultSpec: { ...request.defaultSpec, ...settings } } : request;
}

/** Makes a replicated service the only writer of a network volume, and removes the settings that would allow a second one. */
function withNetworkVolume(request: Request, mode: ServiceParams['mode'] | undefined): Request {
  if (mode !== 'replicated') return request;
  if (request.kind === 'scale') return { ...request, replicas: Math.min(request.replicas, 1) };
  if (request.kind !== 'create' && request.kind !== 'update') return request;
  const { volume: _volume, unreachableMs: _timeout, canary: _canary, ...rest } = request.defaultSpec;
  const settings = { networkVolume: true, replicas: 1, order: 'stop-first', drainOrder: 'stop-first' } as const;
  return { ...request, defaultSpec: { ...rest, ...settings } } as Request;
}

/** Gives a replicated service a budget. Its tasks always restart, because a replica that has ended would block it forever. */
function withBudget(request: Request, mode: ServiceParams['mode'] | undefined, random: Random): Request {
  if (mode !== 'replicated') return request;
  const settings = {
    ...({ order: 'stop-first', drainOrder: 'stop-first', condition: 'any' } as const),
    maxAttempts: 0,
    hostPorts: [],
    probe: true,
    maxUnavailable: withProbability(random, 0.7) ? 1 : 2,
  };
  if (request.kind === 'create')
    return { ...request, defaultSpec: { ...request.defaultSpec, ...settings, primary: withProbability(random, 0.5) } };
  return request.kind === 'update' ? { ...request, defaultSpec: { ...request.defaultSpec, ...settings } } : request;
}

/** Lets a service replace one task, and then the others together. */
function withStrategy(request: Request, mode: ServiceParams['mode'] | undefined): Request {
  if (mode !== 'replicated' && mode !== 'global') return request;
  if (request.kind !== 'create' && request.kind !== 'update') return request;
  const settings = { oneThenAll: true, probe: true, order: 'start-first', parallelism: 1, updateDelayMs: 0 } as const;
  return { ...request, defaultSpec: { ...request.defaultSpec, ...settings } } as Request;
}

/** Gives a new job a schedule, and lets a new replicated service scale with its load. */
function withAutomation(request: Request, random: Random): Request {
  if (request.kind !== 'create' || request.defaultSpec.mode === 'global') return request;
  const { defaultSpec } = request;
  if (defaultSpec.mode === 'replicated') return { ...request, defaultSpec: { ...defaultSpec, autoscale: true } };
  const policies =
    defaultSpec.mode === 'global-job' ? (['skip', 'replace'] as const) : (['skip', 'replace', 'allow'] as const);
  return { ...request, defaultSpec: { ...defaultSpec, schedule: pick(random, policies) ?? 'skip' } };
}

/** Gives some updates of services a readiness probe, and removes it again with others. */
function withProbe(request: Request, mode: ServiceParams['mode'] | undefined, random: Random): Request {
  if (request.kind !== 'update' || (mode !== 'replicated' && mode !== 'global')) return request;
  return { ...request, defaultSpec: { ...request.defaultSpec, probe: withProbability(random, 0.4) } };
}

function modeOf(request: Request, services: ReadonlyMap<string, ServiceParams>): ServiceParams['mode'] | undefined {
  return 'service' in request ? services.get(request.service)?.mode : undefined;
}

function requestFor(service: string, state: GeneratorState): Request {
  const { services, random } = state;
  const params = services.get(service);
  if (params === undefined) return createRequest(service, state);
  const roll = random.below(100);
  if (roll < 28) return { kind: 'scale', service, replicas: random.below(7) };
  if (roll < 68) return { kind: 'update', service, defaultSpec: randomChange(params, random) };
  if (roll < 74) return { kind: 'relabel', service };
  if (roll < 82) return { kind: 'force', service };
  if (roll < 90) return { kind: 'rollback', service };
  services.delete(service);
  return { kind: 'remove', service };
}

function createRequest(service: string, { workers, services, random, drainRandom }: GeneratorState): Request {
  const defaultSpec: ServiceParams = {
    ...modeAndImage(random),
    replicas: randomBetween(random, [1, 5]),
    ...randomUpdateConfig(random),
    condition: withProbability(random, 0.85) ? 'any' : withProbability(random, 0.5) ? 'on-failure' : 'none',
    restartDelayMs: pick(random, restartDelays) ?? 0,
    maxAttempts: withProbability(random, 0.9) ? 0 : randomBetween(random, [1, 3]),
    graceMs: pick(random, [0, 1_000, 3_000]) ?? 0,
    milliCpus: withProbability(random, 0.3) ? randomBetween(random, [100, 500]) : 0,
    ...(withProbability(random, 0.15) ? { constraint: `node.hostname != ${pick(random, workers) ?? 'none'}` } : {}),
    ...(withProbability(random, 0.2)
      ? { health: withProbability(random, 0.8) ? ('cmd' as const) : ('none' as const) }
      : {}),
    ...randomLabelParams(drainRandom),
  };
  services.set(service, defaultSpec);
  return { kind: 'create', service, defaultSpec };
}

function randomLabelParams(random: Random): Partial<ServiceParams> {
  const order = pick(random, ['start-first', 'start-first', 'stop-first', undefined, undefined] as const);
  const timeoutMs = pick(random, [5_000, 30_000, 60_000, undefined] as const);
  const deadlineMs = pick(random, [3_000, 20_000, 60_000, undefined, undefined, undefined] as const);
  return {
    ...(order === undefined ? {} : { drainOrder: order }),
    ...(timeoutMs === undefined ? {} : { drainTimeoutMs: timeoutMs }),
    ...(deadlineMs === undefined ? {} : { updateDeadlineMs: deadlineMs }),
  };
}

/** Picks a mode and an image. Most jobs get an image that runs to completion. */
function modeAndImage(random: Random): Pick<ServiceParams, 'mode' | 'image' | 'concurrent'> {
  const version = random.below(9);
  if (!withProbability(random, 0.2)) {
    const image = imageReference(pick(random, weightedImageKinds) ?? 'steady', version);
    return { mode: withProbability(random, 0.2) ? 'global' : 'replicated', image };
  }
  const image = imageReference(
    withProbability(random, 0.8) ? 'batch' : (pick(random, weightedImageKinds) ?? 'batch'),
    version,
  );
  if (withProbability(random, 0.35)) return { mode: 'global-job', image };
  return { mode: 'replicated-job', image, concurrent: randomBetween(random, [1, 4]) };
}

function randomUpdateConfig(random: Random) {
  return {
    order: withProbability(random, 0.35) ? ('start-first' as const) : ('stop-first' as const),
    parallelism: random.below(4),
    updateDelayMs: pick(random, [0, 0, 500, 3_000]) ?? 0,
    monitorMs: pick(random, [500, 2_000, 5_000]) ?? 500,
    failureAction: pick(random, ['pause', 'continue', 'rollback', 'rollback'] as const) ?? ('pause' as const),
  };
}

function randomChange(params: ServiceParams, random: Random): Partial<ServiceParams> {
  if (!withProbability(random, 0.75))
    return { milliCpus: randomBetween(random, [0, 500]), restartDelayMs: pick(random, restartDelays) ?? 0 };
  const kind = nextKind(params, random);
  const image = imageReference(kind, random.below(9));
  const delay = neverStarts(kind) ? { restartDelayMs: pick(random, [500, 2_000, 5_000]) ?? 500 } : {};
  return { image, ...delay, ...(withProbability(random, 0.5) ? randomUpdateConfig(random) : {}) };
}

/** Usually keeps the image kind, and occasionally picks one that cannot start. */
function nextKind({ image }: ServiceParams, random: Random): ImageKind {
  if (withProbability(random, 0.12)) return withProbability(random, 0.5) ? 'broken' : 'missing';
  const same = [...weightedImageKinds, 'batch' as const].find((kind) => image.startsWith(kind));
  return withProbability(random, 0.85) && same !== undefined ? same : (pick(random, weightedImageKinds) ?? 'steady');
}

/** Generates an availability change. At most half of the workers, rounded up, are drained or paused at a time. */
function availabilityRequest(
  workers: readonly string[],
  unavailable: Set<string>,
  random: Random,
): Request | undefined {
  const node = pick(random, workers);
  if (node === undefined) return undefined;
  if (unavailable.has(node) || unavailable.size * 2 >= workers.length) {
    const reactivated = pick(random, [...unavailable]) ?? node;
    unavailable.delete(reactivated);
    return { kind: 'availability', node: reactivated, to: 'active' };
  }
  unavailable.add(node);
  return { kind: 'availability', node, to: withProbability(random, 0.7) ? 'drain' : 'pause' };
}
