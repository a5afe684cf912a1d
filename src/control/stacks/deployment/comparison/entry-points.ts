/** Lists the entry points of a service, which are the addresses at which clients outside the cluster reach it. */
import {
  type EntryPoint,
  type HttpRoute,
  httpRoutes,
  isJob,
  MAX_COMPARED_PORTS,
  probesOf,
  routeRequestOf,
  type ServiceSpec,
  usesHostNetwork,
} from '../../../../model/index.ts';

/**
 * The ports on which web servers and frameworks listen by default. Other published ports get no request, because
 * databases and mail servers log one as an attack, and may block its sender.
 */
const HTTP_PORTS: ReadonlySet<number> = new Set([80, 3000, 4000, 5000, 8000, 8080, 8081, 8888]);

/** Returns the routes of some services. Each can take a part of another one's paths. */
export function routesOfSpecs(specs: readonly ServiceSpec[]): HttpRoute[] {
  return specs.flatMap(({ Labels }) => httpRoutes(Labels));
}

/**
 * @param neighbors The routes of the service's stack.
 * @param routes The routes of the service. During a transfer, those that it serves differ from its labels.
 */
export function entryPointsOf(
  spec: ServiceSpec,
  neighbors: readonly HttpRoute[],
  routes = httpRoutes(spec.Labels),
): EntryPoint[] {
  // No probe can enter the network of the host, because it would reach every process of the node.
  if (isJob(spec) || usesHostNetwork(spec)) return [];
  const ofRoutes = routes.map((route) => ({
    name: route.Name,
    addresses: route.Hosts.map((host) => host + route.Path),
    port: route.Port,
    route,
    request: routeRequestOf(route, neighbors),
  }));
  return [...ofRoutes, ...publishedPorts(spec, routes)];
}

function publishedPorts({ Name, EndpointSpec, TaskTemplate }: ServiceSpec, routes: readonly HttpRoute[]): EntryPoint[] {
  const tcpPorts = (EndpointSpec?.Ports ?? []).filter(({ Protocol = 'tcp' }) => Protocol === 'tcp');
  const byTarget = Map.groupBy(tcpPorts, ({ TargetPort = 0 }) => TargetPort);
  byTarget.delete(0);
  const probes = probesOf(TaskTemplate?.ContainerSpec);
  return [...byTarget].slice(0, MAX_COMPARED_PORTS).map(([port, configs]) => {
    const published = configs.flatMap(({ PublishedPort }) => PublishedPort || []);
    const [PublishedPort = port] = published;
    const hasHttpProbe = probes.some(({ target }) => target.protocol === 'http' && target.port === port);
    const isHttp = HTTP_PORTS.has(port) || published.includes(80) || hasHttpProbe;
    // A route to the same port has the better request, because that has the site's host name.
    const needsRequest = isHttp && !routes.some(({ Port }) => Port === port);
    const request = { Port: port, Host: 'localhost', Scheme: 'http', Path: '/', PublishedPort } as const;
    return {
      name: `:${port}`,
      addresses: published.length > 0 ? published.map((each) => `port ${each}`) : [`port ${port} of ${Name}`],
      port,
      request: needsRequest ? request : undefined,
    };
  });
}
