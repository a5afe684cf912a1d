/** Chooses the nodes of a clone. Its volumes are restored before its services exist, so the scheduler cannot do that. */
import { formatBytes, formatList, mergeOverlapping } from '../../../base/index.ts';
import {
  type BackupSnapshot,
  type Clone,
  type ClonePlan,
  type CloneService,
  conditionsOf,
  desiredReplicas,
  isShuttingDown,
  matchesConstraints,
  type Node,
  type NodeId,
  nameInCopy,
  nameOf,
  rebuildsVolumes,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { constraintsOf } from '../../replicas/tasks/index.ts';
import type { TaskUsage } from '../../services/autoscale/index.ts';
import { cloneImpossible, doesNotFit } from './errors.ts';
import { dataVolumesOf } from './seal.ts';
import { nameOfService } from './selection.ts';

/** What a service is assumed to need if it does not run now. */
const MIN_SERVICE_BYTES = 32 * 1024 ** 2;
/** The share of a node's memory that stays available to the other tasks. */
const SPARE_MEMORY_SHARE = 0.05;
/** The number of nodes that are considered besides those of the stack, because the usage of each must be queried. */
const MAX_OTHER_NODES = 8;

/** The latest samples, by the ID of their node. */
type Usage = ReadonlyMap<string, TaskUsage>;

function isActive(node: Node): boolean {
  return node.Status.State === 'ready' && (node.Spec.Availability ?? 'active') === 'active' && !isShuttingDown(node);
}

function isUsable(node: Node): boolean {
  return isActive(node) && conditionsOf(node).length === 0;
}

function runningTasksOf(view: View, service: string): Task[] {
  const tasks = view.byName('service', service).flatMap(({ ID }) => [...view.tasksOfService(ID)]);
  return tasks.filter(({ Status }) => Status.State === 'running');
}

/** Returns the ready nodes that a clone may go to, or whose tasks show what it needs. */
export function candidateNodes(view: View, { Spec, Status }: Clone): NodeId[] {
  const tasks = [...view.find('service', 'stack', Spec.Stack)].flatMap(({ ID }) => [...view.tasksOfService(ID)]);
  const records = [...view.find('volumeRecord', 'stack', Spec.Stack)];
  const related = new Set<string | undefined>([...Status.Snapshots, ...records, ...tasks].map(({ NodeID }) => NodeID));
  const ready = [...view.list('node')].filter((node) => node.Status.State === 'ready');
  const others = ready.filter((node) => !related.has(node.ID) && isUsable(node)).slice(0, MAX_OTHER_NODES);
  return [...ready.filter(({ ID }) => related.has(ID)), ...others].map(({ ID }) => ID).sort();
}

/**
 * Returns the node of each service. Services that share a volume stay together.
 *
 * The disk space only orders the nodes, because a sample may be of another file system than that of the volumes. The
 * chosen node decides whether the data fits.
 *
 * @throws {RucheError} `clone-impossible` if no healthy node has the memory for some of them.
 */
export function placeClone(view: View, clone: Clone, plan: ClonePlan, usage: Usage): Record<string, NodeId> {
  const nodes = candidateNodes(view, clone).flatMap((id) => view.get('node', id) ?? []);
  const spareBytes = new Map(nodes.map((node) => [node, spareMemoryOf(node, usage)]));
  const spareDiskBytes = new Map(nodes.map((node) => [node, usage.get(node.ID)?.get(node.ID)?.disk]));
  const snapshots = plan.Stages.flatMap(({ Snapshots }) => Snapshots);
  const placed: Record<string, NodeId> = {};
  for (const group of groupsOf(plan)) {
    const origins = [...new Set(group.map(({ Origin }) => Origin))];
    const neededBytes = origins.reduce((sum, origin) => sum + memoryNeedOf(view, origin, group, usage), 0);
    const eligible = eligibleNodes(nodes, group, origins);

    const volumes = new Set(group.flatMap(({ Spec }) => dataVolumesOf(Spec).map(({ name }) => name)));
    const isOwn = ({ Kind, Service = '', Volume = '' }: BackupSnapshot) =>
      Kind === 'dump' ? origins.includes(Service) : volumes.has(nameInCopy(clone.Spec.Name, clone.Spec.Stack, Volume));
    const own = snapshots.filter(isOwn);
    const sources = own.filter(({ Local }) => Local !== undefined);
    const dataBytes = own.reduce((sum, { SizeBytes }) => sum + SizeBytes, 0);
    const tasks = origins.flatMap((origin) => runningTasksOf(view, origin));
    // A snapshot is free only on its own node. The node of the original has the image, and the right platform.
    const rankOf = ({ ID }: Node) =>
      2 * sources.filter(({ NodeID }) => NodeID === ID).length + Number(tasks.some(({ NodeID }) => NodeID === ID));
    const spareOf = (node: Node) => spareBytes.get(node) ?? 0;
    // A node without a sample is assumed to have just enough.
    const diskOf = (node: Node) => spareDiskBytes.get(node) ?? dataBytes;
    const withMemory = eligible.filter((each) => spareOf(each) >= neededBytes).sort((a, b) => diskOf(b) - diskOf(a));
    const withDisk = withMemory.filter((each) => dataBytes === 0 || diskOf(each) >= dataBytes);
    const node = withDisk.sort((a, b) => rankOf(b) - rankOf(a))[0] ?? withMemory[0];
    if (node === undefined) {
      const largest = eligible.reduce((a, b) => (spareOf(b) > spareOf(a) ? b : a));
      const need = `a copy of ${formatList(origins)} needs about ${formatBytes(neededBytes)} of memory`;
      const limit = `no node can spare more than ${nameOf('node', largest)}, which has ${formatBytes(spareOf(largest))}`;
      throw cloneImpossible(doesNotFit(`${need}, and ${limit}`));
    }
    spareBytes.set(node, spareOf(node) - neededBytes);
    spareDiskBytes.set(node, diskOf(node) - dataBytes);
    // The members of a replicated database need different nodes, and they load a dump wherever they run.
    for (const service of group) if (!rebuildsVolumes(service.Spec)) placed[nameOfService(service)] = node.ID;
  }
  return placed;
}

/** @throws {RucheError} `clone-impossible` if no node can run a group. */
function eligibleNodes(nodes: readonly Node[], group: readonly CloneService[], origins: readonly string[]): Node[] {
  const allowed = nodes.filter(
    (node) => isActive(node) && group.every(({ Spec }) => matchesConstraints(constraintsOf(Spec.TaskTemplate), node)),
  );
  const eligible = allowed.filter(isUsable);
  if (eligible.length > 0) return eligible;
  const subject = `a copy of ${formatList(origins)}`;
  const full = allowed.find((node) => conditionsOf(node).some(({ Type }) => Type === 'disk-pressure'));
  if (full === undefined) throw cloneImpossible(`no active, healthy node can run ${subject}`);
  throw cloneImpossible(
    doesNotFit(`${nameOf('node', full)} is under disk pressure, and no other node can run ${subject}`),
  );
}

/** Groups all versions of the services that share volumes. */
function groupsOf({ Stages }: ClonePlan): CloneService[][] {
  const services = Stages.flatMap(({ Services }) => Services);
  const keysOf = (service: CloneService) => [
    `service ${service.Origin}`,
    ...dataVolumesOf(service.Spec).map(({ name }) => name),
  ];
  const merged = mergeOverlapping(services.map(keysOf));
  return [...Map.groupBy(services, ({ Origin }) => merged.get(`service ${Origin}`)).values()];
}

/** A node that has just started has no sample yet, and counts as unused. */
function spareMemoryOf({ ID, Description }: Node, usage: Usage): number {
  const totalBytes = Number(Description?.Resources?.MemoryBytes ?? 0);
  return Math.max(0, (usage.get(ID)?.get(ID)?.memory ?? totalBytes) - totalBytes * SPARE_MEMORY_SHARE);
}

/** A copy is assumed to need what its original uses now, or has reserved. */
function memoryNeedOf(view: View, origin: string, group: readonly CloneService[], usage: Usage): number {
  const [live] = view.byName('service', origin);
  const reservedBytes = Number(live?.Spec.TaskTemplate?.Resources?.Reservations?.MemoryBytes ?? 0);
  const used = runningTasksOf(view, origin).map(({ ID, NodeID = '' }) => usage.get(NodeID)?.get(ID)?.memory ?? 0);
  const copy = group.find(({ Origin }) => Origin === origin);
  const replicas = copy === undefined || rebuildsVolumes(copy.Spec) ? 1 : desiredReplicas(copy.Spec);
  return replicas * Math.max(MIN_SERVICE_BYTES, reservedBytes, ...used);
}
