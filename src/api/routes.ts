import type { EndpointListener } from './access/endpoint-listener.ts';
import { dashboardRoutes } from './dashboard/files.ts';
import { terminalRoute } from './dashboard/terminal.ts';
import { withDataProtection, withWriterCheck } from './docker/engine/volumes.ts';
import { portForwardRoute } from './docker/remote/routes.ts';
import { encryptionRoutes } from './docker/swarm/cluster/encryption.ts';
import { swarmRoutes } from './docker/swarm/cluster/routes.ts';
import type { EventJournal } from './docker/swarm/events/journal.ts';
import { eventRoutes } from './docker/swarm/events/routes.ts';
import { logRoutes } from './docker/swarm/logs/routes.ts';
import { networkRoutes } from './docker/swarm/networks/routes.ts';
import { nodeRoutes } from './docker/swarm/nodes.ts';
import { pluginRoutes } from './docker/swarm/plugins.ts';
import { secretAndConfigRoutes } from './docker/swarm/secrets-and-configs.ts';
import { withClusterImageCheck } from './docker/swarm/services/images.ts';
import { serviceRoutes } from './docker/swarm/services/routes.ts';
import { systemRoutes } from './docker/swarm/system.ts';
import { taskRoutes } from './docker/swarm/tasks.ts';
import { engineRoutes } from './engine-routes.ts';
import type { Route } from './http/route.ts';
import type { ApiPorts } from './ports.ts';
import { historyTransferRoute } from './v1/history/routes.ts';
import { dnsChallengeRoutes } from './v1/ingress/dns-challenge.ts';
import { nodeLogRoutes } from './v1/logs/routes.ts';
import { v1Routes } from './v1/routes.ts';
import { examinationRoutes } from './v1/stacks/examination.ts';
import { volumeTransferRoute } from './v1/volumes/routes.ts';

/** Returns every route of the API. If several routes match a request, the first one wins. */
export function routeTable(ports: ApiPorts, journal: EventJournal, endpoint: EndpointListener): readonly Route[] {
  const engine = engineRoutes(ports.engine).map((route) =>
    withDataProtection(ports, withWriterCheck(ports, withClusterImageCheck(ports, route))),
  );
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
    ...examinationRoutes(ports),
    ...dnsChallengeRoutes(ports),
    ...secretAndConfigRoutes(ports),
    ...networkRoutes(ports),
    ...pluginRoutes,
    portForwardRoute(ports),
    ...encryptionRoutes(ports),
    volumeTransferRoute(ports),
    historyTransferRoute(ports),
    ...dashboardRoutes,
    terminalRoute(engine),
    ...engine,
  ];
}
