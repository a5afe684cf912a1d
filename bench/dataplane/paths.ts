import type { NetworkPath } from './load.ts';

/** The measured network paths. Ruche and the baseline use the same clients and servers on the same hosts. */
export interface NetworkPaths {
  /** From a task to a task on another node. */
  readonly overlay: NetworkPath;
  /** From a task to a task on another node, through the service VIP. */
  readonly vip: NetworkPath;
  /** From an external client to a published port on the node that runs the task. */
  readonly meshLocal: NetworkPath;
  /** From an external client to a published port on another node. */
  readonly meshRemote: NetworkPath;
}

/** The network namespaces that a packet passes through on the server's node. */
export type ServerNamespaces = Readonly<Record<'host' | 'sandbox' | 'task', string>>;

export const PUBLISHED_PORT = 8080;
export const TARGET_PORT = 80;
/** The port of the iperf3 server, used as both the target port and the published port. */
export const THROUGHPUT_PORT = 5201;
