import type { Clock } from '../../base/index.ts';
import type { NodeId } from '../../model/index.ts';
import type { UpdateRecords } from '../netd/protocol.ts';
import { DEFAULT_BRIDGE_SUBNET } from '../plan/default-bridge.ts';
import { subnetContains } from '../plan/names.ts';
import { Forwarder, type ForwarderOptions, type ForwardRequest } from './forwarder.ts';
import { lookup, nxDomain, refused, serverFailure } from './lookup.ts';
import { type Answer, MAX_TCP_BYTES, type Query, readQuery, writeErrorResponse, writeResponse } from './message.ts';
import { type DnsClient, DnsRecords } from './records.ts';
import { type ServerAddress, toServerAddresses } from './resolv-conf.ts';

/** The timeout for upstream servers. Clients give up after 5 seconds and should receive an error before that. */
const FORWARD_TIMEOUT_MS = 4_500;
/** The timeout for a single-label name, which is more often a service that does not exist yet than a LAN host. */
const SINGLE_LABEL_TIMEOUT_MS = 300;

/** A task without networks, which can resolve only external names. */
const defaultBridgeTask: DnsClient = { zones: [] };

export interface ResolverOptions extends Pick<ForwarderOptions, 'isAllowed'> {
  readonly clock: Clock;
  /** The upstream servers, in order. A task's custom DNS servers override them. */
  readonly servers: () => Promise<readonly ServerAddress[]>;
}

/** Resolves DNS queries from this node's tasks. Cluster names are answered locally, and other queries are forwarded. */
export class Resolver {
  readonly #forwarder: Forwarder;
  #records = new DnsRecords('' as NodeId);
  #rotation = 0;

  constructor(options: ResolverOptions) {
    this.#forwarder = new Forwarder(options);
  }

  update({ nodeId, isFull, changed, removed }: Omit<UpdateRecords, 'kind'>): void {
    if (isFull) this.#records = new DnsRecords(nodeId);
    this.#records.update(removed, changed);
  }

  /**
   * Returns the response, a promise if the query is forwarded, or `undefined` if it is ignored. `client` is the source
   * address. This is a hot path (see the `dns` benchmark).
   */
  resolve(message: Buffer, client: string, isTcp: boolean): Buffer | undefined | Promise<Buffer> {
    const task =
      this.#records.clientAt(client) ?? (subnetContains(DEFAULT_BRIDGE_SUBNET, client) ? defaultBridgeTask : undefined);
    // The server is only for tasks, so other clients are ignored.
    if (task === undefined) return undefined;
    const query = readQuery(message);
    if (query === undefined) return writeErrorResponse(message);
    const answer = lookup(this.#records, task, query) ?? answerWithoutForwarding(task);
    if (answer !== undefined) {
      const maxBytes = isTcp ? MAX_TCP_BYTES : query.maxBytes;
      return writeResponse(message, query, answer, { maxBytes, rotation: this.#rotation++ });
    }
    return this.#forward(query, {
      message,
      client,
      isTcp,
      servers: task.nameServers && toServerAddresses(task.nameServers),
    });
  }

  async #forward(query: Query, request: Omit<ForwardRequest, 'timeoutMs'>): Promise<Buffer> {
    const hasDot = query.name.length > query.name.charCodeAt(0) + 1;
    const timeoutMs = hasDot ? FORWARD_TIMEOUT_MS : SINGLE_LABEL_TIMEOUT_MS;
    const answer = await this.#forwarder.forward({ ...request, timeoutMs });
    if (answer !== undefined) return answer;
    return writeResponse(request.message, query, hasDot ? serverFailure : nxDomain, {
      maxBytes: MAX_TCP_BYTES,
      rotation: 0,
    });
  }
}

/** Returns the answer for an external name if the node does not forward the task's queries. */
function answerWithoutForwarding(task: DnsClient): Answer | undefined {
  if (task.nameServers?.length === 0) return refused;
  return task === defaultBridgeTask || task.zones.some(({ allowsForwarding }) => allowsForwarding)
    ? undefined
    : nxDomain;
}
