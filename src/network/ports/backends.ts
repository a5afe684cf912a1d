import type { EndpointRecord, NodeId, ServiceId, TaskInNetwork } from '../../model/index.ts';

export interface Backend {
  readonly host: string;
  readonly port: number;
}

/** The backends of a published port on a node that relays connections because its kernel cannot forward them. */
export interface PortBackends {
  /** Tasks on this node. */
  readonly local: readonly Backend[];
  /** The same published port on other nodes. A node is listed once per task, which weights the load balancing. */
  readonly remote: readonly Backend[];
}

/** The configuration of a node's userspace relay. */
export interface RelayConfig {
  /** Keyed by port name, such as `tcp/8080`. */
  readonly ports: Readonly<Record<string, PortBackends>>;
  /** The addresses of the other nodes. Their connections were already relayed once, so local tasks are preferred. */
  readonly nodes: readonly string[];
}

/**
 * Builds the relay configuration from a node's endpoint records.
 *
 * @param addressOf Returns the address at which this node reaches a local task.
 */
export function buildRelayConfig(
  records: Iterable<EndpointRecord>,
  nodeId: NodeId,
  addressOf: (task: TaskInNetwork) => string | undefined,
): RelayConfig {
  const all = [...records];
  const otherNodes = all.filter((record) => record.Kind === 'node').filter(({ ID }) => ID !== nodeId);
  const addresses = new Map(otherNodes.map(({ ID, DataPathAddr }) => [ID, DataPathAddr]));
  const tasks = Map.groupBy(servingTasks(all), ({ ServiceID }): ServiceId => ServiceID);
  const ports: Record<string, PortBackends> = {};
  for (const service of all.filter((record) => record.Kind === 'service'))
    for (const { Protocol, PublishedPort, TargetPort, Mode } of service.Ports) {
      // Node.js has no SCTP sockets.
      if (Protocol === 'sctp') continue;
      const serving = tasks.get(service.ID) ?? [];
      const backends = (port: number, hostOf: (task: TaskInNetwork) => string | undefined) =>
        serving.flatMap((task) => {
          const host = hostOf(task);
          return host === undefined ? [] : [{ host, port }];
        });
      ports[`${Protocol}/${PublishedPort}`] = {
        local: backends(TargetPort, (task) => (task.NodeID === nodeId ? addressOf(task) : undefined)),
        remote: Mode === 'local' ? [] : backends(PublishedPort, ({ NodeID }) => addresses.get(NodeID)),
      };
    }
  return { ports, nodes: [...addresses.values()] };
}

/** Returns the serving tasks of the ingress network, which is the only network that a relaying node has records for. */
function servingTasks(records: readonly EndpointRecord[]): readonly TaskInNetwork[] {
  return records.filter((record) => record.Kind === 'task').filter(({ IsServing }) => IsServing);
}

/** Returns the backends to try for a connection, in order. `rotation` selects the first one (round robin). */
export function orderedBackends(
  { local, remote }: PortBackends,
  isAlreadyRelayed: boolean,
  rotation: number,
): readonly Backend[] {
  const backends = isAlreadyRelayed && local.length > 0 ? local : [...local, ...remote];
  const first = backends.length === 0 ? 0 : rotation % backends.length;
  return [...backends.slice(first), ...backends.slice(0, first)];
}
