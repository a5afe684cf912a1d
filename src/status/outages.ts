/** Distinguishes a site that is down from one that has only lost redundancy. */

import { formatList, type Instant } from '../base/index.ts';
import { quoteCommand } from '../contract/index.ts';
import {
  describeDataRollback,
  describeNewLogins,
  failureReports,
  findAuthService,
  hasFailingCanary,
  latestRecord,
  stackOf,
  workingTasks,
} from '../control/index.ts';
import {
  type ClusterProblem,
  describeMissingAuth,
  desiredReplicas,
  type HttpRoute,
  httpRoutes,
  isIngressNode,
  isReady,
  type Node,
  nameOf,
  type Service,
  serviceModeKind,
  stackId,
  unreachablePeersOf,
} from '../model/index.ts';
import { servicesFor, type View } from '../store/index.ts';

/** For this long after the rollback of a failed release, the status suspects its data as the cause of errors. */
const RECENT_ROLLBACK_MS = 60 * 60_000;

/** Reports whether a node is down only because of its daemon. Its containers and its proxy then keep working. */
export function hasLostOnlyDaemon(view: View, node: Node | undefined): boolean {
  if (node?.Status.State !== 'down' || !node.Internal.MarkedDown?.HasLostDaemon) return false;
  const reports = Array.from(view.find('node', 'has', 'unreachablePeers'), unreachablePeersOf);
  return !reports.some((report) => report?.Nodes.includes(node.ID));
}

/** Reports whether the routes of a service without ready tasks are down against the user's will. */
export function isUnwantedOutage(view: View, service: Service): boolean {
  if (serviceModeKind(service.Spec) === 'replicated' && desiredReplicas(service.Spec) === 0) return false;
  return !servesWithoutDaemon(view, service);
}

/** Returns why a route admits nobody, if its authentication service is missing or down. */
export function describeAuthOutage(view: View, service: Service, { ForwardAuth }: HttpRoute): string | undefined {
  if (ForwardAuth === undefined) return undefined;
  const auth = findAuthService(view, service, ForwardAuth);
  if (auth === undefined) return describeMissingAuth(ForwardAuth);
  if (workingTasks(view, auth.service, auth.route).length > 0 || servesWithoutDaemon(view, auth.service))
    return undefined;
  return `its authentication service has no ready task: run ${quoteCommand({ Kind: 'explain', Service: nameOf('service', auth.service) })}`;
}

function servesWithoutDaemon(view: View, { ID }: Service): boolean {
  const serving = [...view.tasksOfService(ID)].filter(
    ({ DesiredState, Status }) => DesiredState === 'running' && isReady(Status),
  );
  return serving.some(({ NodeID = '' }) => hasLostOnlyDaemon(view, view.get('node', NodeID)));
}

/** Reports whether all ingress nodes are dead or have reported that their proxy does not run. */
export function hasNoProxy(view: View): boolean {
  const isDead = (node: Node) => node.Status.State === 'down' && !hasLostOnlyDaemon(view, node);
  return [...view.list('node')]
    .filter((node) => isIngressNode(view.cluster()?.Spec, node))
    .every((node) => isDead(node) || node.Description?.Internal?.Proxy?.Ports.length === 0);
}

/** Returns the routes and the canaries from which the proxies get errors, among the services in `visible`. `now` is the time of day. */
export function errorProblems(view: View, visible: View, now: Instant): ClusterProblem[] {
  const reports = failureReports(view);
  if (reports.length === 0) return [];
  const failing = Map.groupBy(
    reports.flatMap(({ FailingRoutes = [] }) => FailingRoutes),
    ({ ServiceID }) => ServiceID,
  );
  const problems: ClusterProblem[] = [];
  for (const service of servicesFor(visible, 'status')) {
    const name = nameOf('service', service);
    const Stack = stackOf(service);
    const add = (Key: string, Message: string) => problems.push({ Key, Message, ...(Stack && { Stack }) });
    const addresses = httpRoutes(service.Spec.Labels)
      .filter((route) => !route.Maintenance && failing.get(service.ID)?.some(({ Name }) => Name === route.Name))
      .flatMap(({ Hosts, Path }) => Hosts.map((host) => host + Path));
    if (addresses.length > 0)
      add(
        `outage/${service.ID}`,
        `${name} responds to most requests for ${formatList(addresses)} with errors${describeRecentRollback(view, Stack, now)}`,
      );
    if (hasFailingCanary(view, service))
      add(
        `canary/${service.ID}`,
        `the canary of ${name} causes clearly more errors than the other replicas, so it is not promoted automatically`,
      );
  }
  return problems;
}

/** An old version often fails on the data that a failed release has migrated. Returns the end of a message, or an empty string. */
function describeRecentRollback(view: View, name: string | undefined, now: Instant): string {
  const stack = name === undefined ? undefined : view.get('stack', stackId(name));
  if (stack === undefined) return '';
  const { State, Number: revision, EndedAt = '' } = latestRecord(stack);
  const isRecent = State === 'rolled-back' && now - Date.parse(EndedAt) < RECENT_ROLLBACK_MS;
  const advice = isRecent ? (describeNewLogins(stack) ?? describeDataRollback(stack)) : undefined;
  return advice === undefined ? '' : `, after the rollback of revision ${revision}. ${advice}`;
}
