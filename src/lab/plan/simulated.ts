import { labError } from '../errors.ts';
import type { Lab, LabSpec } from './lab.ts';
import { labDirectory } from './names.ts';

/** A manager accepts 12,000 agents, and 10,000 joins in a row from one address. */
const MAX_SIMULATED_WORKERS = 10_000;

/** One event loop keeps up with the heartbeats and assignments of this many workers. */
const MAX_WORKERS_PER_POOL = 1_250;

/**
 * A smaller lab still uses up to this many processes, each with at least `MIN_WORKERS_PER_POOL` workers. On a busy machine,
 * every process gets the same share of the CPUs, and with networks the workers need about as much as three managers.
 */
const PREFERRED_POOLS = 3;
const MIN_WORKERS_PER_POOL = 250;

/** The engine label that is set to `true` on every simulated worker. */
export const SIMULATED_LABEL = 'ruche.simulated';

/** Simulated workers advertise addresses in this benchmark range (RFC 2544). The lab drops packets to it. */
export const SIMULATED_SUBNET = '198.19.0.0/18';

/** A process that runs the simulated workers with the numbers `first` to `first + count - 1`. */
export interface Pool {
  readonly directory: string;
  readonly first: number;
  readonly count: number;
}

/** Divides a lab's simulated workers evenly among processes. */
export function planPools(lab: Pick<Lab, 'number' | 'simulatedWorkers'>): Pool[] {
  const { simulatedWorkers: total = 0 } = lab;
  const preferred = Math.min(PREFERRED_POOLS, Math.floor(total / MIN_WORKERS_PER_POOL));
  const pools = Math.max(preferred, Math.ceil(total / MAX_WORKERS_PER_POOL));
  const workersBefore = (index: number) => Math.floor((total * index) / pools);
  return Array.from({ length: pools }, (_, index) => ({
    // The underscore prevents a collision with a host's name.
    directory: `${labDirectory(lab)}/_simulated${index + 1}`,
    first: workersBefore(index) + 1,
    count: workersBefore(index + 1) - workersBefore(index),
  }));
}

export function poolPaths({ directory }: Pick<Pool, 'directory'>) {
  return {
    configuration: `${directory}/pool.json`,
    identities: `${directory}/identities.jsonl`,
    socket: `${directory}/status.sock`,
    log: `${directory}/workers.log`,
  };
}

export const simulatedHostname = (number: number): string => `sim${number}`;

export const simulatedAddress = (number: number): string => `198.19.${number >> 8}.${number & 255}`;

/** Throws if a lab with this spec cannot have its simulated workers. */
export function checkSimulatedWorkers({ simulatedWorkers: count = 0, isSwarm }: LabSpec): void {
  if (count > MAX_SIMULATED_WORKERS) throw labError('lab-simulated-too-many', { count, max: MAX_SIMULATED_WORKERS });
  if (count > 0 && !isSwarm) throw labError('lab-simulated-needs-swarm');
}
