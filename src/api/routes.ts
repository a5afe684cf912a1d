import type { EndpointListener } from './access/endpoint-listener.ts';
import { dashboardRoutes } from './dashboard/files.ts';
import { terminalRoute } from './dashboard/terminal.ts';
import { engineRoutes } from './engine-routes.ts';
import { historyTransferRoute } from './history/routes.ts';
import type { Route } from './http/route.ts';
import { nodeLogRoutes } from './logs/routes.ts';
import type { ApiPorts } from './ports.ts';
import { portForwardRoute } from './remote/routes.ts';
import { swarmRoutes } from './swarm/cluster/routes.ts';
import type { EventJournal } from './swarm/events/journal.ts';
import { eventRoutes } from './swarm/events/routes.ts';
import { logRoutes } from './swarm/logs/routes.ts';
import { networkRoutes } from './swarm/networks/routes.ts';
import { nodeRoutes } from './swarm/nodes.ts';
import { pluginRoutes } from './swarm/plugins.ts';
import { secretAndConfigRoutes } from './swarm/secrets-and-configs.ts';
import { withClusterImageCheck } from './swarm/services/images.ts';
import { serviceRoutes } from './swarm/services/routes.ts';
import { systemRoutes } from './swarm/system.ts';
import { taskRoutes } from './swarm/tasks.ts';
import { v1Routes } from './v1/routes.ts';
import { volumeTransferRoute } from './volumes/routes.ts';

/** Returns every route of the API. If several routes match a request, the first one wins. */
export function routeTable(ports: ApiPorts, journal: EventJournal, endpoint: EndpointListener): readonly Route[] {
  const engine = engineRoutes(ports.engine).map((route) => withClusterImageCheck(ports, route));
  return [
    ...systemRoutes(ports),
    ...eventRoutes(ports, journal),
    ...swarmRoutes(ports),
    ...nodeRoutes(ports),
    ...serviceRoutes(ports),
    ...taskRoutes(ports),
    ...v1Routes(ports, journal.changes, endpoint),
    ...logRoutes(ports),
    ...nodeLogRoutes(ports),
    ...secretAndConfigRoutes(ports),
    ...networkRoutes(ports),
    ...pluginRoutes,
    portForwardRoute(ports),
    volumeTransferRoute(ports),
    historyTransferRoute(ports),
    ...dashboardRoutes,
    terminalRoute(engine),
    ...engine,
  ];
}
