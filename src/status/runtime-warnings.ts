import { formatList } from '../base/index.ts';
import type { ClusterStatus } from '../contract/index.ts';
import { hasDockerEngine, visibleView } from '../control/index.ts';
import {
  advise,
  describeCaveat,
  type Explanation,
  findHostUserOption,
  hasUserNamespace,
  joinAdvice,
  type Node,
  nameOf,
  type Permissions,
  predatesUserNamespaces,
  type Remedy,
  runcWarning,
  type Service,
  type Task,
  toMessage,
  type User,
} from '../model/index.ts';
import { servicesFor, type View } from '../store/index.ts';

/** The lists in which a node that supports user namespaces reports the services whose tasks have none. */
const REPORTED_GAPS = [
  {
    field: 'UnmappedServices',
    cause: 'a mount is on a file system that cannot be idmapped, such as NFS',
    advice: () => 'to accept that, set "userns_mode: host"',
  },
  {
    field: 'ServicesAwaitingUserNamespace',
    cause: 'the node did not support them when the tasks started',
    advice: (names: readonly string[]) => {
      const restarts = names.map((Service): Remedy => ({ Kind: 'restart', Service }));
      return advise`to replace the tasks, run: ${joinAdvice(restarts, ' && ')}`;
    },
  },
] as const;

/**
 * Tells administrators where the runtime does not isolate stacks or operators. Other users learn only which of their own
 * tasks lack the user namespaces that they should have. Scans all users, nodes and services.
 */
export function runtimeWarnings(view: View, permissions: Permissions | undefined): ClusterStatus['Warnings'] {
  const ready = [...view.list('node')].filter(({ Status }) => Status.State === 'ready');
  const messages =
    permissions?.isAdmin === false
      ? stackWarnings(visibleView(view, permissions), ready)
      : clusterWarnings(view, ready);
  return messages.map(toMessage);
}

function stackWarnings(visible: View, ready: readonly Node[]): Explanation[] {
  const runsUnprotectedTask = (node: Node) =>
    node.Description?.Internal?.UserNamespaceObstacle !== undefined &&
    [...visible.tasksOfNode(node.ID)].some((task) => isLiveWithUserNamespace(visible, task));
  return [...gapWarnings(ready.filter(runsUnprotectedTask)), ...serviceWarnings(visible, ready)];
}

function isLiveWithUserNamespace(view: View, { ServiceID, Status }: Task): boolean {
  const service = view.get('service', ServiceID);
  return Status.State === 'running' && service !== undefined && hasUserNamespace(service.Spec);
}

function asksForUserNamespace(view: View, { ServiceID, Internal }: Task): boolean {
  return view.template(ServiceID, Internal.SpecVersion)?.Spec.ContainerSpec?.UserNamespace === 'private';
}

function clusterWarnings(view: View, ready: readonly Node[]): Explanation[] {
  const hasOperators = [...view.list('user')].some(mayBeOperator);
  const withOldRunc = ready.filter(({ Description }) => hasOperators && runcWarning(Description?.Internal?.Runc));
  const unfiltered = ready.filter(({ Description }) => Description?.Internal?.BridgeUnfiltered);
  const messages: Explanation[] = [];
  if (withOldRunc.length > 0)
    messages.push(
      advise`operators may become root on ${formatNames(withOldRunc)}, whose runc has known container escapes: run "${{ Kind: 'check-host' }}" there to see what to install`,
    );
  if (unfiltered.length > 0)
    messages.push(
      `other containers can reach the tasks without networks on ${formatNames(unfiltered)}, because nftables cannot filter Docker's default bridge: see the daemon log there for the cause`,
    );
  // A Docker Engine never has them, which matters only if there are users who must not become root.
  const relevant = ready.filter((node) => hasOperators || !hasDockerEngine(node));
  messages.push(...gapWarnings(relevant), ...serviceWarnings(view, ready), ...quotaWarnings(view, ready));
  if (hasOperators) messages.push(...olderServiceWarnings(view));
  return messages;
}

function quotaWarnings(view: View, nodes: readonly Node[]): string[] {
  const servicesOn = ({ Description }: Node) =>
    (Description?.Internal?.ServicesSharingQuotas ?? []).flatMap((id) => view.get('service', id) ?? []);
  const affected = nodes.filter((node) => servicesOn(node).length > 0);
  if (affected.length === 0) return [];
  const names = new Set(affected.flatMap(servicesOn).map((service) => nameOf('service', service)));
  return [
    `tasks of ${formatList([...names].sort())} can use up the inotify instances and other quotas of ${formatNames(affected)}, because they have ulimits and the daemon lacks CAP_SYS_RESOURCE: remove the ulimits, or give the daemon that capability and restart the tasks`,
  ];
}

function gapWarnings(nodes: readonly Node[]): string[] {
  return describeUserNamespaceGaps(nodes).map((gap) => `tasks run without user namespaces ${gap}`);
}

/** An operator can run any code in these services, and none of their options shows that it runs as the node's root. */
function olderServiceWarnings(view: View): string[] {
  const older = servicesFor(view, 'status').filter(
    ({ Spec }) => predatesUserNamespaces(Spec) && findHostUserOption(Spec) === undefined,
  );
  if (older.length === 0) return [];
  const names = formatList(older.map((service) => nameOf('service', service)).sort());
  return [
    `services from before version 0.5 run without user namespaces (${names}): set "userns_mode: auto", or the container label ruche.container.userns=auto`,
  ];
}

function serviceWarnings(view: View, nodes: readonly Node[]): Explanation[] {
  return REPORTED_GAPS.flatMap(({ field, cause, advice }) => {
    const ids = new Set(nodes.flatMap(({ Description }) => Description?.Internal?.[field] ?? []));
    const services = [...ids].flatMap((id) => view.get('service', id) ?? []);
    const names = services.filter(({ Spec }) => hasUserNamespace(Spec)).map((service) => nameOf('service', service));
    if (names.length === 0) return [];
    return [
      advise`tasks of ${formatList(names.sort())} run without user namespaces, because ${cause}: ${advice(names)}`,
    ];
  });
}

/** Describes what the user namespaces of some tasks may break without an error, once for each kind. */
export function userNamespaceCaveats(tasks: readonly Task[]): string[] {
  const reported = tasks.flatMap(({ Status }) => Status.ContainerStatus?.UserNamespaceCaveats ?? []);
  const byKind = new Map(reported.map((caveat) => [caveat.Kind, caveat]));
  return [...byKind.values()].flatMap((caveat) => describeCaveat(caveat) ?? []);
}

/** Explains why some of these tasks of a service have no user namespaces, or what those may break. Returns `undefined` if all is well. */
export function explainUserNamespace(
  view: View,
  { ID, Spec: spec }: Service,
  tasks: readonly Task[],
): string | undefined {
  if (!hasUserNamespace(spec)) {
    const option = findHostUserOption(spec);
    if (option !== undefined) return `off, because of ${option}`;
    return 'off, because the service is from before version 0.5; to turn it on, set "userns_mode: auto"';
  }
  const nodes = new Set(tasks.flatMap(({ NodeID = '' }) => view.get('node', NodeID) ?? []));
  const gaps = describeUserNamespaceGaps([...nodes]);
  for (const { field, cause } of REPORTED_GAPS) {
    const affected = [...nodes].filter(({ Description }) => Description?.Internal?.[field]?.includes(ID));
    if (affected.length > 0) gaps.push(`on ${formatNames(affected)}, because ${cause}`);
  }
  if (tasks.some((task) => !asksForUserNamespace(view, task)))
    gaps.push('in the tasks that an update has not replaced yet');
  if (gaps.length > 0) return `off ${gaps.join(', and ')}`;
  const caveats = userNamespaceCaveats(tasks);
  return caveats.length === 0 ? undefined : `on, but ${caveats.join('. Also, ')}`;
}

/** Returns a phrase such as `on node1, because ...` for each reason for which nodes lack user namespaces. */
function describeUserNamespaceGaps(nodes: readonly Node[]): string[] {
  const byObstacle = Map.groupBy(nodes, (node) =>
    hasDockerEngine(node)
      ? 'only the embedded engine provides them'
      : node.Description?.Internal?.UserNamespaceObstacle,
  );
  byObstacle.delete(undefined);
  return Array.from(byObstacle, ([obstacle, affected]) => `on ${formatNames(affected)}, because ${obstacle}`);
}

function formatNames(nodes: readonly Node[]): string {
  return formatList(nodes.map((node) => nameOf('node', node)).sort());
}

/** The roles of a single sign-on user can change with each login. */
function mayBeOperator({ Spec, Internal }: User): boolean {
  return !Spec.Disabled && (Internal.Sso !== undefined || Spec.Grants.some(({ Role }) => Role === 'operator'));
}
