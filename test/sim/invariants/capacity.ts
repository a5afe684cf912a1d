import {
  compareStates,
  conditionsOf,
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

/** Resources that the tasks on a node use, recomputed from the store. */
export interface NodeUsage {
  readonly nanoCpus: number;
  /**
   * Generic resources: the amount in use by kind, and the number of tasks that use each named resource by `kind/name`.
   */
  readonly generic: ReadonlyMap<string, number>;
  /** Number of tasks that publish each host port, keyed like `tcp/9000`. */
  readonly hostPorts: ReadonlyMap<string, number>;
  /** Number of desired tasks by service. */
  readonly desiredTasks: ReadonlyMap<ServiceId, number>;
}

/** Sums the resource usage on a node. `filter` selects the tasks to count, and defaults to all of them. */
export function nodeUsage(view: View, nodeId: NodeId, filter: (task: Task) => boolean = () => true): NodeUsage {
  let nanoCpus = 0;
  const generic = new Map<string, number>();
  const hostPorts = new Map<string, number>();
  const desiredTasks = new Map<ServiceId, number>();
  for (const task of view.tasksOfNode(nodeId)) {
    if (!consumesResources(task) || !filter(task)) continue;
    const template = templateOf(view, task);
    nanoCpus += reservations(template?.Spec ?? {}).nanoCpus;
    for (const [key, count] of countResources(task.GenericResources)) add(generic, key, count);
    for (const port of hostPortsOf(template)) add(hostPorts, port, 1);
    if (isDesired(task)) add(desiredTasks, task.ServiceID, 1);
  }
  return { nanoCpus, generic, hostPorts, desiredTasks };
}

/** Returns whether the task's desired state is `complete` or earlier, meaning that it is not being shut down. */
export function isDesired({ DesiredState }: Task): boolean {
  return compareStates(DesiredState, 'complete') <= 0;
}

/** Returns whether the task counts against its node's resources, which it does from assignment until it terminates. */
export function consumesResources({ Status: { State } }: Task): boolean {
  return compareStates(State, 'assigned') >= 0 && !isTerminal(State);
}

export function templateOf(view: View, { ServiceID, Internal }: Task): TaskTemplate | undefined {
  return view.template(ServiceID, Internal.SpecVersion);
}

/** Returns the ports that a template publishes in host mode, as keys like `tcp/9000`. */
export function hostPortsOf(template: TaskTemplate | undefined): readonly string[] {
  return (template?.EndpointSpec?.Ports ?? []).filter(({ PublishMode }) => PublishMode === 'host').map(portKey);
}

/** Counts generic resources by kind. Each named resource is also counted once under `kind/name`. */
export function countResources(resources: readonly GenericResource[] | undefined): ReadonlyMap<string, number> {
  const totals = new Map<string, number>();
  for (const { DiscreteResourceSpec: discrete, NamedResourceSpec: named } of resources ?? []) {
    if (discrete !== undefined) add(totals, discrete.Kind ?? '', Number(discrete.Value ?? 0));
    if (named === undefined) continue;
    add(totals, named.Kind ?? '', 1);
    add(totals, `${named.Kind}/${named.Value}`, 1);
  }
  return totals;
}

/** Returns whether the node can accept one more task of the template. */
export function hasCapacityFor(node: Node, usage: NodeUsage, template: TaskTemplate): boolean {
  const { Status, Spec, Description } = node;
  if (Status.State !== 'ready' || (Spec.Availability ?? 'active') !== 'active') return false;
  if (conditionsOf(node).length > 0) return false;
  if (!matchesConstraints(parseConstraints(template.Spec.Placement?.Constraints ?? []), node)) return false;
  const { nanoCpus, generic } = reservations(template.Spec);
  if (nanoCpus > 0 && usage.nanoCpus + nanoCpus > Number(Description?.Resources?.NanoCPUs ?? 0)) return false;
  const available = countResources(Description?.Resources?.GenericResources);
  for (const [kind, count] of countResources(generic))
    if (count + (usage.generic.get(kind) ?? 0) > (available.get(kind) ?? 0)) return false;
  if (hostPortsOf(template).some((port) => usage.hostPorts.has(port))) return false;
  const maxReplicas = maxReplicasPerNode(template.Spec);
  return maxReplicas === 0 || (usage.desiredTasks.get(template.ServiceID) ?? 0) < maxReplicas;
}

function add<K>(counts: Map<K, number>, key: K, amount: number): void {
  counts.set(key, (counts.get(key) ?? 0) + amount);
}
