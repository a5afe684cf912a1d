import type { Random } from '../../../src/base/index.ts';
import type { Request, ServiceParams } from '../plan/request.ts';
import { pick, randomBetween, withProbability } from '../virtual/index.ts';

/** The worker label that requests change, followed by its possible values. */
export const DISK_LABEL = 'disk';
const disks = ['ssd', 'ssd', 'hdd'] as const;

const constraints = ['node.labels.disk == ssd', 'node.labels.disk != hdd', 'node.role == worker'] as const;

/** The range of host-mode ports is small, so that services conflict. */
const FIRST_HOST_PORT = 9_000;
const HOST_PORT_COUNT = 2;

/** Labels every worker with a disk type, so that constraints have something to match. */
export function initialLabelRequests(workers: readonly string[], random: Random): readonly Request[] {
  return workers.map((node) => labelNode(node, random));
}

export function labelRequest(workers: readonly string[], random: Random): Request {
  return labelNode(pick(random, workers) ?? 'worker1', random);
}

function labelNode(node: string, random: Random): Request {
  return { kind: 'label', node, disk: pick(random, disks) ?? 'ssd' };
}

/** Randomly adds placement and resource requirements to a create or update request. */
export function withPlacement(request: Request, mode: ServiceParams['mode'] | undefined, random: Random): Request {
  if (request.kind === 'create')
    return { ...request, defaultSpec: { ...request.defaultSpec, ...placementForCreate(mode, random) } };
  if (request.kind === 'update')
    return { ...request, defaultSpec: { ...request.defaultSpec, ...placementForUpdate(mode, random) } };
  return request;
}

/** Randomly gives a service a local volume, or changes its volume affinity. */
export function withVolume(request: Request, random: Random): Request {
  if (request.kind !== 'create' && request.kind !== 'update') return request;
  if (!withProbability(random, request.kind === 'create' ? 0.25 : 0.03)) return request;
  const volume = pick(random, ['prefer', 'prefer', 'prefer', 'require', 'none'] as const) ?? 'prefer';
  // Both kinds of request have a `defaultSpec` that accepts this field.
  return { ...request, defaultSpec: { ...request.defaultSpec, volume } } as Request;
}

/**
 * Randomly gives a replicated service an affinity rule that names one of the services `s1` to `sN`. The rules are
 * preferences, because the invariants expect a task to run whenever a node has capacity for it.
 */
export function withAffinity(
  request: Request,
  mode: ServiceParams['mode'] | undefined,
  services: number,
  random: Random,
): Request {
  if (mode !== 'replicated' || (request.kind !== 'create' && request.kind !== 'update')) return request;
  if (!withProbability(random, request.kind === 'create' ? 0.8 : 0.2)) return request;
  const topology = withProbability(random, 0.5) ? `@${DISK_LABEL}` : '';
  const target = `s${1 + random.below(services)}${topology}:prefer`;
  const rule = withProbability(random, 0.5) ? { together: target } : { apart: target };
  // Both kinds of request have a `defaultSpec` that accepts these fields.
  return { ...request, defaultSpec: { ...request.defaultSpec, ...rule } } as Request;
}

function placementForCreate(mode: ServiceParams['mode'] | undefined, random: Random): Partial<ServiceParams> {
  return {
    ...(withProbability(random, 0.15) && { constraint: pick(random, constraints) ?? '' }),
    ...(withProbability(random, 0.15) && { spread: DISK_LABEL }),
    ...(mode === 'replicated' && withProbability(random, 0.12) && { maxPerNode: randomBetween(random, [1, 3]) }),
    ...(withProbability(random, 0.07) && { gpus: 1 }),
    ...(withProbability(random, 0.07) && { licenses: randomBetween(random, [1, 2]) }),
    ...(!isJob(mode) && withProbability(random, 0.08) && { hostPorts: [hostPort(random)] }),
    ...(withProbability(random, 0.15) && { unreachableMs: randomBetween(random, [1_000, 20_000]) }),
  };
}

/** An update can remove the constraint by setting it to an empty string. */
function placementForUpdate(mode: ServiceParams['mode'] | undefined, random: Random): Partial<ServiceParams> {
  return {
    ...(withProbability(random, 0.08) && { constraint: pick(random, [...constraints, '', '']) ?? '' }),
    ...(mode === 'replicated' && withProbability(random, 0.04) && { maxPerNode: randomBetween(random, [0, 3]) }),
    ...(!isJob(mode) &&
      withProbability(random, 0.03) && { hostPorts: withProbability(random, 0.5) ? [hostPort(random)] : [] }),
  };
}

function isJob(mode: ServiceParams['mode'] | undefined): boolean {
  return mode === 'replicated-job' || mode === 'global-job';
}

function hostPort(random: Random): number {
  return FIRST_HOST_PORT + random.below(HOST_PORT_COUNT);
}
