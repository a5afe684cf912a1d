/**
 * A node without its daemon keeps serving the tasks that it knows, but it does not learn the addresses of new ones. A release would
 * therefore replace tasks that can reach a database on that node with tasks that cannot.
 */
import {
  isClusterWide,
  isJob,
  isReady,
  type Node,
  nameOf,
  type Service,
  type ServiceId,
  STACK_LABEL,
  type StoredStack,
  type Task,
  unreachablePeersOf,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isLive, isPrimary, needsPrimary } from '../tasks/index.ts';

/** Explains why the new tasks of a release could not reach some of the services that it leaves alone, by their names. */
export function findDisconnections(view: View, { Deployment }: StoredStack): ReadonlyMap<string, string> {
  const disconnections = new Map<string, string>();
  // An automatic rollback does not wait, because the tasks that it replaces are broken.
  if (Deployment.Phase !== 'rollout' || Deployment.Rollback !== undefined) return disconnections;
  const atRisk = servicesAtRisk(view);
  if (atRisk.size === 0) return disconnections;
  const { changed = [], unchanged = [] } = Object.groupBy(Deployment.Services, ({ Action }) =>
    Action === 'none' ? 'unchanged' : 'changed',
  );
  const clients = changed.flatMap(({ Name }) => view.byName('service', Name));
  for (const service of unchanged.flatMap(({ Name }) => view.byName('service', Name))) {
    const message = atRisk.has(service.ID) ? describeDisconnection(view, service, clients) : undefined;
    if (message !== undefined) disconnections.set(nameOf('service', service), message);
  }
  return disconnections;
}

/** Explains why the new tasks of a single service could not reach another service of its stack, if so. */
export function findDisconnection(view: View, client: Service): string | undefined {
  const stack = client.Spec.Labels?.[STACK_LABEL];
  if (stack === undefined || isJob(client.Spec)) return undefined;
  for (const id of [...servicesAtRisk(view)].sort()) {
    const service = view.get('service', id);
    if (service?.Spec.Labels?.[STACK_LABEL] !== stack) continue;
    if (service.ID === client.ID || service.Internal.Run !== undefined) continue;
    const message = describeDisconnection(view, service, [client]);
    if (message !== undefined) return message;
  }
  return undefined;
}

/**
 * Returns a superset of the services that have a live task on a node without a daemon. Every step of every update needs it, so it
 * starts from those nodes, of which there are usually none. If they outnumber the services, checking each service costs less.
 */
function servicesAtRisk(view: View): ReadonlySet<ServiceId> {
  const nodes = [...view.find('node', 'has', 'noDaemon')];
  if (nodes.length === 0) return new Set();
  if (nodes.length > view.count('service')) return new Set(Array.from(view.list('service'), ({ ID }) => ID));
  const liveTasks = nodes.flatMap(({ ID }) => [...view.tasksOfNode(ID)].filter(isLive));
  return new Set(liveTasks.map(({ ServiceID }) => ServiceID));
}

function describeDisconnection(view: View, service: Service, clients: readonly Service[]): string | undefined {
  const node = findOutdatedNode(view, service, clients);
  if (node === undefined) return undefined;
  const advice = node.Status.State === 'down' ? ': start the daemon there' : '';
  return `new tasks cannot reach ${nameOf('service', service)} while its node ${nameOf('node', node)} is disconnected${advice}`;
}

/** Returns one of a service's nodes, if all tasks that get its traffic are on nodes that learn no new addresses. */
function findOutdatedNode(view: View, service: Service, clients: readonly Service[]): Node | undefined {
  if (isJob(service.Spec)) return undefined;
  let outdated: Node | undefined;
  for (const task of view.tasksOfService(service.ID)) {
    const node = view.get('node', task.NodeID ?? '');
    if (node === undefined || !getsTraffic(view, service, task)) continue;
    const { State } = node.Status;
    if (State !== 'disconnected' && State !== 'down') return undefined;
    if (State === 'disconnected' || isReachedBy(view, task, clients)) outdated = node;
  }
  return outdated;
}

function getsTraffic(view: View, service: Service, task: Task): boolean {
  return isLive(task) && isReady(task.Status) && (!needsPrimary(service) || isPrimary(view, task));
}

/**
 * Reports whether a client still reaches a task on a node that is down. Each node probes the nodes that have tasks on its networks,
 * and reports those that do not respond. If the host is dead, a release can do no further harm, and it may be the repair.
 */
function isReachedBy(view: View, task: Task, clients: readonly Service[]): boolean {
  const networks = overlayNetworksOf(view, task);
  const reaches = (client: Task) => {
    const node = view.get('node', client.NodeID ?? '');
    if (node?.Status.State !== 'ready' || !isLive(client) || client.Status.State !== 'running') return false;
    const hasLostHost = unreachablePeersOf(node)?.Nodes.some((id) => id === task.NodeID);
    return !hasLostHost && !networks.isDisjointFrom(overlayNetworksOf(view, client));
  };
  return clients.some(({ ID }) => [...view.tasksOfService(ID)].some(reaches));
}

/** Tasks cannot reach each other on the ingress network. */
function overlayNetworksOf(view: View, { NetworksAttachments = [] }: Task): ReadonlySet<string> {
  const networks = NetworksAttachments.flatMap(({ Network }) => view.get('network', Network) ?? []);
  return new Set(networks.filter(({ Spec }) => isClusterWide(Spec) && !Spec.Ingress).map(({ ID }) => ID));
}
