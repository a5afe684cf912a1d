import {
  checkedPortOf,
  type HttpRoute,
  isIngressNode,
  type ProxyReport,
  routeTarget,
  type Service,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isKnownReady, roleOf, taskRouting } from '../../replicas/tasks/index.ts';

/** Returns the ready tasks that can take the requests of a route, except those whose port is known to be closed. */
export function workingTasks(view: View, service: Service, route: HttpRoute): Task[] {
  return [...view.tasksOfService(service.ID)].filter((task) => {
    if (task.DesiredState !== 'running' || !isKnownReady(view, task) || !isOnIngress(view, task)) return false;
    if (roleOf(view, task) === 'standby') return false;
    const target = routeTarget(route, taskRouting(view, service, task)?.routes ?? [route]);
    return target !== undefined && !task.Status.Probes?.Ports?.Closed.includes(checkedPortOf(target));
  });
}

/** Returns the reports of the proxies that see failing routes or tasks. Other nodes have no say in that. */
export function failureReports(view: View): ProxyReport[] {
  return [...view.find('node', 'has', 'failingRequests')]
    .filter((node) => isIngressNode(view.cluster()?.Spec, node))
    .flatMap(({ Description }) => Description?.Internal?.Proxy ?? []);
}

/** A task from before the service's first route is not on the ingress network. */
function isOnIngress(view: View, { NetworksAttachments = [] }: Task): boolean {
  return NetworksAttachments.some(({ Network }) => view.get('network', Network)?.Spec.Ingress === true);
}
