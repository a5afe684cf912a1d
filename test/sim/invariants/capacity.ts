import {
  compareStates,
  type GenericResource,
  isTerminal,
  matchesConstraints,
  maxReplicasPerNode,
  type Node,
  type NodeId,
  parseConstraints,
  portKey,
  reservations,
  type ServiceId,
  type Task,
  type TaskTemplate,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';

/** What the tasks on a node hold there, counted anew from the store. */
export interface Held {
  readonly nanoCpus: number;
  /** Of generic resources: how many by kind, and by `kind/name` how many tasks have that one. */
  readonly generic: ReadonlyMap<string, number>;
  /** By `tcp/9000`: how many tasks publish that port of the node. */
  readonly hostPorts: ReadonlyMap<string, number>;
  /** Wanted tasks of each service. */
  readonly wanted: ReadonlyMap<ServiceId, number>;
}

/** `counts`: of which tasks; all unless told. */
export function heldOn(view: View, nodeId: NodeId, counts: (task: Task) => boolean = () => true): Held {
  let nanoCpus = 0;
  const generic = new Map<string, number>();
  const hostPorts = new Map<string, number>();
  const wanted = new Map<ServiceId, number>();
  for (const task of view.tasksOfNode(nodeId)) {
    if (!holdsRoom(task) || !counts(task)) continue;
    const template = templateOf(view, task);
    nanoCpus += reservations(template?.Spec ?? {}).nanoCpus;
    for (const [what, count] of amounts(task.GenericResources)) add(generic, what, count);
    for (const port of hostPortsOf(template)) add(hostPorts, port, 1);
    if (isWanted(task)) add(wanted, task.ServiceID, 1);
  }
  return { nanoCpus, generic, hostPorts, wanted };
}

/** Whether it shall run, or get done. */
export function isWanted({ DesiredState }: Task): boolean {
  return compareStates(DesiredState, 'complete') <= 0;
}

/** Whether the task is on its node by the managers' account: from being placed until it has ended. */
export function holdsRoom({ Status: { State } }: Task): boolean {
  return compareStates(State, 'assigned') >= 0 && !isTerminal(State);
}

export function templateOf(view: View, { ServiceID, Internal }: Task): TaskTemplate | undefined {
  return view.template(ServiceID, Internal.SpecVersion);
}

/** `tcp/9000` of the ports that a task's node itself publishes. */
export function hostPortsOf(template: TaskTemplate | undefined): readonly string[] {
  return (template?.EndpointSpec?.Ports ?? []).filter(({ PublishMode }) => PublishMode === 'host').map(portKey);
}

/** Counts by kind, and one for each name as `kind/name`. */
export function amounts(resources: readonly GenericResource[] | undefined): ReadonlyMap<string, number> {
  const found = new Map<string, number>();
  for (const { DiscreteResourceSpec: discrete, NamedResourceSpec: named } of resources ?? []) {
    if (discrete !== undefined) add(found, discrete.Kind ?? '', Number(discrete.Value ?? 0));
    if (named === undefined) continue;
    add(found, named.Kind ?? '', 1);
    add(found, `${named.Kind}/${named.Value}`, 1);
  }
  return found;
}

/** Whether one more task of the template could be on the node now. */
export function hasRoomFor(node: Node, held: Held, template: TaskTemplate): boolean {
  const { Status, Spec, Description } = node;
  if (Status.State !== 'ready' || (Spec.Availability ?? 'active') !== 'active') return false;
  if (!matchesConstraints(parseConstraints(template.Spec.Placement?.Constraints ?? []), node)) return false;
  const { nanoCpus, generic } = reservations(template.Spec);
  if (nanoCpus > 0 && held.nanoCpus + nanoCpus > Number(Description?.Resources?.NanoCPUs ?? 0)) return false;
  const there = amounts(Description?.Resources?.GenericResources);
  for (const [kind, count] of amounts(generic))
    if (count + (held.generic.get(kind) ?? 0) > (there.get(kind) ?? 0)) return false;
  if (hostPortsOf(template).some((port) => held.hostPorts.has(port))) return false;
  const most = maxReplicasPerNode(template.Spec);
  return most === 0 || (held.wanted.get(template.ServiceID) ?? 0) < most;
}

function add<K>(counts: Map<K, number>, key: K, by: number): void {
  counts.set(key, (counts.get(key) ?? 0) + by);
}
