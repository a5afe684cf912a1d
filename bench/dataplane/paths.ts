import type { Way } from './load.ts';

/** The ways that are measured, of the product and of what is built by hand: the same clients and servers on the same machines. */
export interface Ways {
  /** From a task to a task of another node. */
  readonly overlay: Way;
  /** The same by the address of the service. */
  readonly vip: Way;
  /** From outside by a published port of the node on which the task runs. */
  readonly meshLocal: Way;
  /** By that of another node. */
  readonly meshRemote: Way;
}

/** The namespaces that a packet to the server passes on its node. */
export type Stations = Readonly<Record<'machine' | 'sandbox' | 'task', string>>;

export const PUBLISHED = 8080;
export const TARGET = 80;
/** Where iperf3 serves, and is published. */
export const THROUGHPUT_PORT = 5201;
