import type { Random } from '../base/index.ts';
import { modelError } from './errors.ts';
import type { NodeId, TaskId } from './ids.ts';

/** The maximum length of a service or network name, which must fit in one DNS label. */
const MAX_DNS_NAME_LENGTH = 63;
const MAX_SECRET_NAME_LENGTH = 64;

/** Throws if a service or network name is not a valid DNS label, like SwarmKit's `validateAnnotations`. */
export function checkDnsName(name: string | undefined): void {
  if (name === undefined || name === '') throw modelError('meta-name-missing');
  if (!/^[a-zA-Z0-9](?:[a-zA-Z0-9_-]*[a-zA-Z0-9])?$/.test(name)) throw modelError('name-not-dns');
  if (name.length > MAX_DNS_NAME_LENGTH) throw modelError('name-too-long');
}

/** Throws if a secret or config name is invalid under Swarm's rules. */
export function checkSecretName(name: string | undefined): void {
  if (name === undefined || name === '') throw modelError('name-missing');
  if (name.length > MAX_SECRET_NAME_LENGTH || !/^[a-zA-Z0-9](?:[a-zA-Z0-9_.-]*[a-zA-Z0-9])?$/.test(name)) {
    throw modelError('secret-name-invalid');
  }
}

/** Normalizes a name for comparison. Uniqueness checks ignore case. */
export function nameKey(name: string): string {
  return name.toLowerCase();
}

const adjectives = (
  'able agile amber apt azure bold brave brisk calm clear clever cosy crisp eager early earnest easy fair fleet fond frank free ' +
  'fresh gentle glad golden grand hardy honest humble keen kind late lively loyal lucid mellow merry mild modest neat nimble noble ' +
  'patient plain polite prompt proud quick quiet rapid ready robust rosy sage serene sharp silent silver sleek smart snug solid ' +
  'sound spry steady stout sunny sure swift tidy tranquil true vivid warm wise witty young zesty'
).split(' ');

const surnames = (
  'abel ampere appert babbage banach becquerel bernoulli boole bose breguet cauchy celsius chatelet clapeyron codd coulomb curie ' +
  'dalton descartes dijkstra doppler edison euler faraday fermat fermi feynman foucault fourier fresnel galois gauss germain goedel ' +
  'hamilton hertz hilbert hooke hopper hubble huygens jacobi janssen joule kelvin kepler klein kovalevskaya lagrange lamarr lamport ' +
  'laplace lavoisier leibniz liskov lovelace maxwell meitner mendel mersenne milner napier newton noether nobel ohm pascal pasteur ' +
  'planck poincare ramanujan raman ritchie roentgen shannon tesla turing viete volta watt weil wirth'
).split(' ');

/**
 * Generates an `adjective_surname` name for a service that was created without one. If `isTaken` reports that the name
 * is in use, the name gets the lowest number from 2 on that makes it unique.
 */
export function randomName(random: Random, isTaken: (name: string) => boolean): string {
  const base = `${adjectives[random.below(adjectives.length)]}_${surnames[random.below(surnames.length)]}`;
  let name = base;
  for (let number = 2; isTaken(name); number++) name = `${base}${number}`;
  return name;
}

/** Returns the name that Swarm clients display for a task. It is also the container's name, and is never reused. */
export function taskDisplayName(task: {
  readonly ID: TaskId;
  readonly Name?: string;
  readonly ServiceName: string;
  readonly Slot: number;
  readonly NodeID?: NodeId;
}): string {
  if (task.Name !== undefined && task.Name !== '') return task.Name;
  return `${task.ServiceName}.${task.Slot === 0 ? (task.NodeID ?? '') : task.Slot}.${task.ID}`;
}

/** Returns the candidate that is closest to `input`, for "did you mean" hints in errors. */
export function nearestName(input: string, candidates: readonly string[]): string | undefined {
  const ranked = candidates.map((name) => ({ name, distance: editDistance(input, name) }));
  return ranked.sort((a, b) => a.distance - b.distance)[0]?.name;
}

/** Returns the Levenshtein distance between two strings. */
export function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, index) => index);
  for (let i = 1; i <= a.length; i++) {
    const next = [i];
    for (let j = 1; j <= b.length; j++) {
      const replaced = (row[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1);
      next.push(Math.min(replaced, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1));
    }
    row = next;
  }
  return row[b.length] ?? 0;
}
