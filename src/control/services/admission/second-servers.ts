/**
 * Reports early what the guard on a node would keep waiting, and the overlaps that a user has not accepted. See "The guard on the
 * node" in docs/design/volumes.md.
 */
import {
  allowsOverlap,
  databaseMountOf,
  databaseOf,
  equalCanonical,
  findNewOverlap,
  findSharedDirectory,
  hasOneReplica,
  networkVolumeMounts,
  OVERLAP_LABEL,
  ROLLOUT_BLOCKS,
  type ServiceSpec,
  staysOnOneNode,
} from '../../../model/index.ts';
import { addsReplicas } from './databases.ts';
import { type ProposedWrite, stackAround, type Violation } from './rule.ts';

const OPT_OUT = 'If it is no database, add: deploy: {labels: {ruche.database: "off"}}';

/**
 * Finds the ways in which two servers of a recognized database would open one directory. An update without a plan is judged
 * only by what it adds, so that it can still repair a service.
 */
export function secondServers(write: ProposedWrite): Violation[] {
  if (databaseOf(write.spec) === undefined) return [];
  const problems = [overlappingUpdate(write), sharingReplicas(write), sharingService(write)];
  const found = problems.filter((problem) => problem !== undefined);
  return found.map((problem) => ({ code: 'data-at-risk', problem: `${problem}. ${OPT_OUT}` }));
}

function overlappingUpdate({ live, spec, plan }: ProposedWrite): string | undefined {
  const startsFirst = (each: ServiceSpec | undefined) =>
    ROLLOUT_BLOCKS.filter((key) => each?.[key]?.Order === 'start-first');
  const accepted = plan === undefined ? startsFirst(live?.Spec) : [];
  if (startsFirst(spec).every((key) => accepted.includes(key))) return undefined;
  const directory = findSharedDirectory(spec, spec, 'accepted-overlap');
  if (directory === undefined) return undefined;
  return `with "order: start-first", two ${databaseOf(spec)?.name} servers would open ${directory} at once, which corrupts the data. Set "order: stop-first" for this service`;
}

function sharingReplicas({ live, spec, plan }: ProposedWrite): string | undefined {
  const isNew = plan !== undefined || (live !== undefined && addsReplicas(live.Spec, spec));
  if (!isNew || spec.Mode?.Replicated === undefined || hasOneReplica(spec)) return undefined;
  const directory = findSharedDirectory(spec, spec, 'replicas');
  if (directory === undefined || !(staysOnOneNode(spec) || isOnNetworkVolume(spec))) return undefined;
  return `several database servers would open ${directory} at once, which corrupts the data; run one replica, or give each its own volume with {{.Task.Slot}} in the name`;
}

/** This happens when a user copies a service without renaming its volume. A plan reports the later one of the two. */
function sharingService(write: ProposedWrite): string | undefined {
  const { live, spec, plan } = write;
  const position = plan?.specs.findIndex(({ Name }) => Name === spec.Name);
  const others = plan?.specs.slice(0, position) ?? stackAround(write).after.slice(1);
  const first = others.find((other) => shareDirectory(spec, other));
  if (first === undefined || (plan === undefined && live !== undefined && shareDirectory(live.Spec, first)))
    return undefined;
  return `its database server would open the same directory as that of ${first.Name}, which corrupts the data; give each its own volume`;
}

/** A primary and a replica that the file places on different nodes can each use the same path. */
function shareDirectory(a: ServiceSpec, b: ServiceSpec): boolean {
  const areRunning = [a, b].every(({ Mode }) => Mode?.Replicated?.Replicas !== 0);
  if (!areRunning || findSharedDirectory(a, b, 'other') === undefined) return false;
  const placementOf = ({ TaskTemplate, Labels = {} }: ServiceSpec) => ({
    constraints: TaskTemplate?.Placement?.Constraints ?? [],
    node: Labels['ruche.placement.node'],
  });
  const areColocated = [a, b].every(({ Labels = {} }) => Labels['ruche.placement.with'] !== undefined);
  const areApart = [a, b].some(({ Labels = {} }) => Labels['ruche.placement.apart'] !== undefined);
  return isOnNetworkVolume(a) || (!areApart && (areColocated || equalCanonical(placementOf(a), placementOf(b))));
}

function isOnNetworkVolume(spec: ServiceSpec): boolean {
  return networkVolumeMounts(spec).some((mount) => mount === databaseMountOf(spec));
}

/** Finds a new order with which two tasks would write to the same data, whatever their program is. */
export function unacceptedOverlap({ live, spec }: ProposedWrite): Violation[] {
  const mount = allowsOverlap(spec) ? undefined : findNewOverlap(spec, live?.Spec);
  // No label accepts the overlap of a database.
  if (mount === undefined || findSharedDirectory(spec, spec, 'accepted-overlap') !== undefined) return [];
  const reason = `with "order: start-first", two tasks would write to ${mount.Target} at once`;
  const advice = `Set "order: stop-first", or if the program allows that, add: deploy: {labels: {${OVERLAP_LABEL}: always}}`;
  return [{ code: 'data-at-risk', problem: `${reason}. ${advice}` }];
}
