import { Backoff, type Instant } from '../../base/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { type AgentConnection, memoryTransport, type Schedule, type Transport } from '../../rpc/index.ts';

export interface AgentTransportOptions {
  /** Returns the transport to the local manager, while this node runs one. */
  readonly local: () => Transport | undefined;
  readonly remote: Transport;
  /** Reports whether there are other managers to connect to. */
  readonly hasOthers: () => boolean;
}

/**
 * Connects a node's agent to a manager. On a manager, attempts alternate between the local manager and a remote one,
 * because the local manager may be partitioned from the cluster.
 */
export class AgentTransport implements Transport {
  readonly #options: AgentTransportOptions;
  #isLocalNext = true;
  #localConnection: AgentConnection | undefined;
  #lastConnection: AgentConnection | undefined;
  /** The reason for a pending redirect. It is cleared when the next connection attempt starts. */
  #redirectReason: string | undefined;

  constructor(options: AgentTransportOptions) {
    this.#options = options;
  }

  async connect(signal: AbortSignal, suggested?: NodeId): Promise<AgentConnection> {
    for (;;) {
      const connection = await this.#connectNext(signal, suggested);
      if (this.#redirectReason === undefined) {
        this.#lastConnection = connection;
        return connection;
      }
      connection.close(this.#redirectReason);
    }
  }

  /** Closes the local session, so that the agent registers again. Remote sessions end with their connections. */
  reopen(reason: string): void {
    this.#isLocalNext = true;
    this.#localConnection?.close(reason);
    this.#localConnection = undefined;
  }

  /** Closes the current session, or the one being established, so that the agent connects to another manager. */
  redirect(reason: string): void {
    this.#isLocalNext = false;
    this.#redirectReason = reason;
    this.#lastConnection?.close(reason);
  }

  async #connectNext(signal: AbortSignal, suggested: NodeId | undefined): Promise<AgentConnection> {
    this.#redirectReason = undefined;
    const { remote, hasOthers } = this.#options;
    const local = this.#options.local();
    const useLocal = local !== undefined && (this.#isLocalNext || !hasOthers());
    this.#isLocalNext = !useLocal;
    if (!useLocal) return await remote.connect(signal, suggested);
    this.#localConnection = await local.connect(signal);
    return this.#localConnection;
  }
}

/** Returns an in-process transport to this node's own manager. `address` is this node's address, without a port. */
export function localTransport(manager: Pick<Manager, 'acceptAgent'>, address: string, schedule: Schedule): Transport {
  return memoryTransport((connection) => manager.acceptAgent(connection, { address }), schedule);
}

/**
 * The first retry comes soon, because the request may have been lost while the former managers continue as a separate cluster. Later
 * retries are rare, because each one costs the agent its session.
 */
const REQUEST_BACKOFF = { initialMs: 2_000, maxMs: 30_000 };

/**
 * Backoff for reconnecting to a manager that no longer recognizes this node as a manager. The first attempt is
 * immediate; the delay then doubles, up to 30 seconds.
 */
export class ReconnectBackoff {
  #nextAt: Instant = Number.NEGATIVE_INFINITY;
  readonly #backoff = new Backoff(REQUEST_BACKOFF);

  /** Returns true, and records an attempt, if one is allowed now. */
  tryAttempt(now: Instant): boolean {
    if (now < this.#nextAt) return false;
    if (now > this.#nextAt + REQUEST_BACKOFF.maxMs) this.#backoff.reset();
    this.#nextAt = now + this.#backoff.next();
    return true;
  }
}
