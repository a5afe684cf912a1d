import { hasRouteAddress, httpRoutes, routeAddresses, servedRoutes, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { workingTasks } from './task-routes.ts';
import { routeHolder } from './transfer.ts';

/** Reports whether another ready task serves a route of a stopping task. After a rename, it belongs to another service. */
export function hasSubstitute(view: View, { ServiceID, Internal }: Task): boolean {
  const service = view.get('service', ServiceID);
  const ownRoutes = httpRoutes(view.template(ServiceID, Internal.SpecVersion)?.ServiceLabels);
  return routeAddresses([...(service ? servedRoutes(service) : []), ...ownRoutes]).some((address) => {
    const holder = routeHolder(view, address);
    if (holder === undefined || !hasRouteAddress([holder.route], address)) return false;
    return workingTasks(view, holder.service, holder.route).length > 0;
  });
}
