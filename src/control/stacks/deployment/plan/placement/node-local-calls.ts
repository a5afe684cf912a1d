/**
 * Finds the services that reach another one through their own node, and not through a network of the stack. With Compose, there is
 * only one machine, so such a call always arrives.
 */
import {
  isLoopbackAddress,
  isShippingLogDriver,
  isWithinPath,
  type LogAddress,
  parseLogAddress,
  type ServiceSpec,
  usesHostNetwork,
} from '../../../../../model/index.ts';
import { settingsOf } from '../../revisions/service-names.ts';

/**
 * A service that can be reached only on its own node, such as through a host port, and the services that call it there.
 */
export interface LocalCall {
  readonly server: ServiceSpec;
  readonly clients: readonly ServiceSpec[];
  /** Why they must share a node, as a clause that can follow "because". */
  readonly reason: string;
}

/**
 * Matches the image or the name of a log collector. A service on the host's network declares no ports, so nothing else
 * shows that it collects logs.
 */
const LOG_COLLECTOR = /fluent|syslog|logstash|graylog|vector|promtail|alloy/;

export const isLoopbackHost = (host: string) => host === 'localhost' || isLoopbackAddress(host);

/** Returns where the log driver of a service sends its output, if it is a driver that does so. */
export function logAddressOf({ TaskTemplate }: ServiceSpec): LogAddress | undefined {
  const { Name = '', Options = {} } = TaskTemplate?.LogDriver ?? {};
  return isShippingLogDriver(Name) ? parseLogAddress(Name, Options[`${Name}-address`]) : undefined;
}

/**
 * Finds the services that call another one through their own node. A port in the routing mesh is served on every node,
 * so calls to it are not included.
 */
export function findLocalCalls(specs: readonly ServiceSpec[]): LocalCall[] {
  const callers = specs.map((spec) => ({ spec, logAddress: logAddressOf(spec), ports: calledPorts(spec) }));
  return specs.flatMap((server) => {
    const ports = publishedPorts(server, 'host');
    const others = callers.filter(({ spec }) => spec !== server);
    const senders = others.filter(({ logAddress }) => logAddress && collectsAt(server, logAddress, specs));
    const clients = others.filter((other) => other.ports.some((port) => ports.includes(port)));
    const calls = [
      { callers: senders, reason: `a log driver reaches ${server.Name} only on its own node` },
      { callers: clients, reason: `the host-mode ports of ${server.Name} can be reached only on its own node` },
    ];
    return calls
      .filter((call) => call.callers.length > 0)
      .map((call) => ({ server, clients: call.callers.map(({ spec }) => spec), reason: call.reason }));
  });
}

function collectsAt(server: ServiceSpec, address: LogAddress, stack: readonly ServiceSpec[]): boolean {
  if ('path' in address) return isCollector(server) && createsSocket(server, address.path);
  if (!isLoopbackHost(address.host)) return false;
  if (publishedPorts(server, 'host').includes(address.port)) return true;
  const mayListen = usesHostNetwork(server) && isCollector(server);
  return mayListen && !stack.some((other) => publishedPorts(other).includes(address.port));
}

function isCollector({ Name, TaskTemplate }: ServiceSpec): boolean {
  return LOG_COLLECTOR.test(`${TaskTemplate?.ContainerSpec?.Image} ${Name}`);
}

/**
 * Reports whether a service could create the Unix socket at a host path, for which it must mount the socket's
 * directory. A service that mounts the socket itself only sends to it.
 */
function createsSocket({ TaskTemplate }: ServiceSpec, path: string): boolean {
  return (TaskTemplate?.ContainerSpec?.Mounts ?? []).some(
    ({ Type = 'bind', Source = '', ReadOnly }) =>
      Type === 'bind' && !ReadOnly && Source !== path && isWithinPath(path, Source),
  );
}

function publishedPorts({ EndpointSpec }: ServiceSpec, mode?: 'host'): number[] {
  const ports = (EndpointSpec?.Ports ?? []).filter(({ PublishMode }) => mode === undefined || PublishMode === mode);
  return ports.flatMap(({ PublishedPort }) => PublishedPort || []);
}

/** Returns the ports of its own node that the settings of a service name, such as `host.docker.internal:5432`. */
function calledPorts(spec: ServiceSpec): number[] {
  const aliases = gatewayNamesOf(spec);
  // The loopback address is the node's only on the host's network. On any other, it is the container's own.
  const isOwnNode = (host: string) => aliases.includes(host) || (usesHostNetwork(spec) && isLoopbackHost(host));
  const addresses = settingsOf(spec)
    .split(/[^\w.:-]+/)
    .map((word) => word.split(':'));
  return addresses.flatMap(([host = '', port]) => (port !== undefined && isOwnNode(host) ? Number(port) : []));
}

/** Returns the names that `extra_hosts` gives to the node of a task. */
export function gatewayNamesOf({ TaskTemplate }: ServiceSpec): string[] {
  const entries = (TaskTemplate?.ContainerSpec?.Hosts ?? []).map((entry) => entry.split(' '));
  return entries.flatMap(([address, ...names]) => (address === 'host-gateway' ? names : []));
}
