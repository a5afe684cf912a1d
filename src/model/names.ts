import type { Random } from '../base/index.ts';
import { modelError } from './errors.ts';
import type { NodeId, TaskId } from './ids.ts';

/** The longest name of a service or network: one DNS label. */
const MAX_DNS_NAME = 63;
const MAX_SECRET_NAME = 64;

/** Refuses a service's or network's name that no DNS label can be (Swarm's `validateAnnotations`). */
export function checkDnsName(name: string | undefined): void {
  if (name === undefined || name === '') throw modelError('meta-name-missing');
  if (!/^[a-zA-Z0-9](?:[a-zA-Z0-9_-]*[a-zA-Z0-9])?$/.test(name)) throw modelError('name-not-dns');
  if (name.length > MAX_DNS_NAME) throw modelError('name-too-long');
}

/** Refuses the name of a secret or config that Swarm refuses. */
export function checkSecretName(name: string | undefined): void {
  if (name === undefined || name === '') throw modelError('name-missing');
  if (name.length > MAX_SECRET_NAME || !/^[a-zA-Z0-9](?:[a-zA-Z0-9_.-]*[a-zA-Z0-9])?$/.test(name)) {
    throw modelError('secret-name-invalid');
  }
}

/** Names are unique without regard to case; this is the form in which they are compared. */
export function nameKey(name: string): string {
  return name.toLowerCase();
}

const qualities = (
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

/** The name that a service gets whose creator gave none: `adjective_surname`. */
export function randomName(random: Random): string {
  return `${qualities[random.below(qualities.length)]}_${surnames[random.below(surnames.length)]}`;
}

/** A task as Swarm's clients name it; also the name of its container, unique for ever. */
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

/** The known name that differs least from what was written: for refusals that say what was probably meant. */
export function nearestName(written: string, known: readonly string[]): string | undefined {
  const ranked = known.map((name) => ({ name, distance: editDistance(written, name) }));
  return ranked.sort((a, b) => a.distance - b.distance)[0]?.name;
}

/** Levenshtein's distance: insertions, deletions and replacements that make one text the other. */
function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, at) => at);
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
