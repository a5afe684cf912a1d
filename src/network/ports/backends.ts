import type { NetworkFact, NodeId, ServiceId, TaskInNetwork } from '../../model/index.ts';

export interface Place {
  readonly host: string;
  readonly port: number;
}

/** Whither a published port leads from a node that passes connections on by itself, for its kernel can't. */
export interface PortWays {
  /** Tasks of this node. */
  readonly own: readonly Place[];
  /** Nodes with tasks, each as often as it has some: the same port of theirs leads there. */
  readonly others: readonly Place[];
}

/** What a node that passes connections on by itself goes by. */
export interface Relay {
  /** By names such as `tcp/8080`. */
  readonly ports: Readonly<Record<string, PortWays>>;
  /** Addresses of other nodes. What comes from them was passed on already: it goes to tasks of this node, as long as there are any. */
  readonly nodes: readonly string[];
}

/** What follows from all that a node was told. `addressOf`: where it reaches a task of its own. */
export function relayOf(
  facts: Iterable<NetworkFact>,
  nodeId: NodeId,
  addressOf: (task: TaskInNetwork) => string | undefined,
): Relay {
  const all = [...facts];
  const others = all.filter((fact) => fact.Kind === 'node').filter(({ ID }) => ID !== nodeId);
  const addresses = new Map(others.map(({ ID, DataPathAddr }) => [ID, DataPathAddr]));
  const tasks = Map.groupBy(servingTasks(all), ({ ServiceID }): ServiceId => ServiceID);
  const ports: Record<string, PortWays> = {};
  for (const service of all)
    for (const { Protocol, PublishedPort, TargetPort, Mode } of service.Kind === 'service' ? service.Ports : []) {
      // No socket of Node.js can be of sctp.
      if (service.Kind !== 'service' || Protocol === 'sctp') continue;
      const serving = tasks.get(service.ID) ?? [];
      const places = (port: number, hostOf: (task: TaskInNetwork) => string | undefined) =>
        serving.flatMap((task) => {
          const host = hostOf(task);
          return host === undefined ? [] : [{ host, port }];
        });
      ports[`${Protocol}/${PublishedPort}`] = {
        own: places(TargetPort, (task) => (task.NodeID === nodeId ? addressOf(task) : undefined)),
        others: Mode === 'local' ? [] : places(PublishedPort, ({ NodeID }) => addresses.get(NodeID)),
      };
    }
  return { ports, nodes: [...addresses.values()] };
}

/** In the network of published ports, the only one that such a node is in. */
function servingTasks(facts: readonly NetworkFact[]): readonly TaskInNetwork[] {
  return facts.filter((fact) => fact.Kind === 'task').filter(({ IsServing }) => IsServing);
}

/** Where a connection may go, the best place first: each turn begins with another one. */
export function placesFor({ own, others }: PortWays, isPassedOn: boolean, turn: number): readonly Place[] {
  const places = isPassedOn && own.length > 0 ? own : [...own, ...others];
  const first = places.length === 0 ? 0 : turn % places.length;
  return [...places.slice(first), ...places.slice(0, first)];
}
