/** Finds the published ports that are probably left over from development, and that would expose something on a cluster. */
import { COMMAND } from '../../commands/index.ts';
import { guardsOf, httpRoutes, ROUTE_GUARDS } from '../ingress/routes.ts';
import { publishAddressesOf } from '../labels/container.ts';
import type { Labels } from '../labels/lookup.ts';
import type { PortConfig, ServiceSpec } from '../spec/service-spec.ts';

/** The default ports of databases and caches. Ports that web applications use too, such as 8123 and 9000, are left out. */
const DATABASE_PORTS: ReadonlyMap<number, string> = new Map([
  [1433, 'SQL Server'],
  [1521, 'Oracle Database'],
  [2379, 'etcd'],
  [3306, 'MySQL and MariaDB'],
  [5432, 'PostgreSQL'],
  [5984, 'CouchDB'],
  [6379, 'Redis and Valkey'],
  [6432, 'PgBouncer'],
  [7687, 'Neo4j'],
  [8086, 'InfluxDB'],
  [9042, 'Cassandra'],
  [9200, 'Elasticsearch and OpenSearch'],
  [9300, 'Elasticsearch and OpenSearch'],
  [11211, 'Memcached'],
  [26257, 'CockroachDB'],
  [27017, 'MongoDB'],
  [33060, 'MySQL'],
]);

/** A web server often serves the same pages on several of these ports, although a route leads to only one. */
const WEB_PORTS: ReadonlySet<number> = new Set([80, 443, 8080, 8443]);

/** What a published port would open to everyone who can reach a node. */
export type PortExposure =
  | { readonly kind: 'database'; readonly product: string }
  /** `guard` names what the port bypasses, such as `password`. */
  | { readonly kind: 'route'; readonly host: string; readonly guard: string };

/** Returns what a port would expose if a service with these labels published it on all addresses. */
export function exposureOf(
  { TargetPort, Protocol = 'tcp' }: Pick<PortConfig, 'TargetPort' | 'Protocol'>,
  labels: Labels | undefined,
): PortExposure | undefined {
  if (TargetPort === undefined) return undefined;
  const routes = Protocol === 'tcp' ? httpRoutes(labels) : [];
  for (const route of routes) {
    const [guard] = guardsOf(route);
    const [host] = route.Hosts;
    const servesRoute = route.Port === TargetPort || WEB_PORTS.has(TargetPort);
    if (guard !== undefined && host !== undefined && servesRoute)
      return { kind: 'route', host, guard: ROUTE_GUARDS[guard] };
  }
  const product = DATABASE_PORTS.get(TargetPort);
  return product === undefined ? undefined : { kind: 'database', product };
}

export interface ExposedPort {
  readonly port: PortConfig;
  readonly exposure: PortExposure;
}

/** Returns the ports of an accepted spec that expose something on all addresses. */
export function exposedPorts(spec: ServiceSpec): ExposedPort[] {
  const addressesOf = publishAddressesOf(spec.TaskTemplate?.ContainerSpec);
  return (spec.EndpointSpec?.Ports ?? []).flatMap((port) => {
    const exposure = exposureOf(port, spec.Labels);
    return exposure === undefined || addressesOf(port).length > 0 ? [] : { port, exposure };
  });
}

/** Returns a clause such as `port 5432 would open PostgreSQL to ...`. */
export function describeExposure({ port, exposure }: ExposedPort): string {
  const subject = port.PublishedPort ? `port ${port.PublishedPort}` : 'a published port';
  if (exposure.kind === 'route')
    return `${subject} serves the route ${exposure.host} to everyone, without its ${exposure.guard}`;
  return `${subject} opens the port of ${exposure.product} to everyone who can reach a node, even through its firewall`;
}

/**
 * Returns the message that refuses a port of a Compose file.
 *
 * @param line What to write instead, if the file has the port as part of a range.
 */
export function describePortRefusal(exposed: ExposedPort, line = explicitPortLine(exposed.port)): string {
  const alternative =
    exposed.exposure.kind === 'route'
      ? 'Remove this port, because the route and other services do not need it.'
      : `Remove this port, because other services do not need it, and connect with "${COMMAND.portForward}".`;
  return `${describeExposure(exposed)}. ${alternative} To publish it anyway, write: ${line}`;
}

/** Returns the text with which a Compose file publishes a port on all addresses on purpose. */
export function explicitPortLine({ PublishedPort, TargetPort, Protocol = 'tcp', PublishMode }: PortConfig): string {
  // Only the long syntax can have a mode.
  if (PublishMode === 'host') return 'host_ip: 0.0.0.0';
  const protocol = Protocol === 'tcp' ? '' : `/${Protocol}`;
  return `"0.0.0.0:${PublishedPort || ''}:${TargetPort}${protocol}"`;
}
