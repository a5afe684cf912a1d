import type { Random } from '../../../src/base/index.ts';
import type { Request, Wish } from '../plan/request.ts';
import { between, happens, pick } from '../virtual/index.ts';

/** The label of workers that requests change, and what it may be. */
export const DISK_LABEL = 'disk';
const disks = ['ssd', 'ssd', 'hdd'] as const;

const constraints = ['node.labels.disk == ssd', 'node.labels.disk != hdd', 'node.role == worker'] as const;

/** Ports of nodes that services ask for: few, so that they ask for the same. */
const HOST_PORT = 9_000;
const HOST_PORTS = 2;

/** All workers get a disk, so that constraints have something to go by. */
export function firstLabels(workers: readonly string[], random: Random): readonly Request[] {
  return workers.map((node) => labelled(node, random));
}

export function labelRequest(workers: readonly string[], random: Random): Request {
  return labelled(pick(random, workers) ?? 'worker1', random);
}

function labelled(node: string, random: Random): Request {
  return { kind: 'label', node, disk: pick(random, disks) ?? 'ssd' };
}

/** The request with wishes, for some services, of where their tasks may be and what they need there. */
export function placed(request: Request, mode: Wish['mode'] | undefined, random: Random): Request {
  if (request.kind === 'create') return { ...request, wish: { ...request.wish, ...firstWishes(mode, random) } };
  if (request.kind === 'update') return { ...request, wish: { ...request.wish, ...laterWishes(mode, random) } };
  return request;
}

function firstWishes(mode: Wish['mode'] | undefined, random: Random): Partial<Wish> {
  return {
    ...(happens(random, 0.15) && { constraint: pick(random, constraints) ?? '' }),
    ...(happens(random, 0.15) && { spread: DISK_LABEL }),
    ...(mode === 'replicated' && happens(random, 0.12) && { maxPerNode: between(random, [1, 3]) }),
    ...(happens(random, 0.07) && { gpus: 1 }),
    ...(happens(random, 0.07) && { licences: between(random, [1, 2]) }),
    ...(!isJob(mode) && happens(random, 0.08) && { hostPorts: [hostPort(random)] }),
    ...(happens(random, 0.15) && { unreachableMs: between(random, [1_000, 20_000]) }),
  };
}

/** A constraint may go again: an empty one is none. */
function laterWishes(mode: Wish['mode'] | undefined, random: Random): Partial<Wish> {
  return {
    ...(happens(random, 0.08) && { constraint: pick(random, [...constraints, '', '']) ?? '' }),
    ...(mode === 'replicated' && happens(random, 0.04) && { maxPerNode: between(random, [0, 3]) }),
    ...(!isJob(mode) && happens(random, 0.03) && { hostPorts: happens(random, 0.5) ? [hostPort(random)] : [] }),
  };
}

function isJob(mode: Wish['mode'] | undefined): boolean {
  return mode === 'replicated-job' || mode === 'global-job';
}

function hostPort(random: Random): number {
  return HOST_PORT + random.below(HOST_PORTS);
}
