import { Backoff, type Instant } from '../../base/index.ts';
import type { Manager } from '../../manager/index.ts';
import { type AgentConnection, memoryTransport, type Schedule, type Transport } from '../../rpc/index.ts';

export interface AgentWayOptions {
  /** Of this node, while it is one. */
  readonly manager: () => Pick<Manager, 'acceptAgent'> | undefined;
  /** Without port. */
  readonly ownAddress: string;
  readonly remote: Transport;
  /** Delivers messages to and from the local manager. */
  readonly schedule: Schedule;
  /** Whether there are other managers to go to. */
  readonly hasOthers: () => boolean;
}

/** How the agent of a node reaches a manager: its own node's, and every other time another one, for the own may be cut off from the cluster. */
export class AgentWay implements Transport {
  readonly #options: AgentWayOptions;
  #isOwnNext = true;
  #own: AgentConnection | undefined;
  #last: AgentConnection | undefined;
  /** Why the agent is to go elsewhere, until it sets out. */
  #sentAway: string | undefined;

  constructor(options: AgentWayOptions) {
    this.#options = options;
  }

  async connect(signal: AbortSignal): Promise<AgentConnection> {
    for (;;) {
      const connection = await this.#connectNext(signal);
      if (this.#sentAway === undefined) {
        this.#last = connection;
        return connection;
      }
      connection.close(this.#sentAway);
    }
  }

  /** Ends the session with the own manager, for what a new one begins with. Others end when their connections do. */
  reopen(reason: string): void {
    this.#isOwnNext = true;
    this.#own?.close(reason);
    this.#own = undefined;
  }

  /** Ends the session, wherever it is or is about to be, for one with another manager. */
  goElsewhere(reason: string): void {
    this.#isOwnNext = false;
    this.#sentAway = reason;
    this.#last?.close(reason);
  }

  async #connectNext(signal: AbortSignal): Promise<AgentConnection> {
    this.#sentAway = undefined;
    const { manager, remote, hasOthers, schedule, ownAddress: address } = this.#options;
    const own = manager();
    const isOwn = own !== undefined && (this.#isOwnNext || !hasOthers());
    this.#isOwnNext = !isOwn;
    if (!isOwn) return await remote.connect(signal);
    const transport = memoryTransport((connection) => own.acceptAgent(connection, { address }), schedule);
    this.#own = await transport.connect(signal);
    return this.#own;
  }
}

/**
 * The first retry comes soon, because the request may have been lost while the former managers continue as a separate cluster. Later
 * retries are rare, because each one costs the agent its session.
 */
const REQUEST_BACKOFF = { initialMs: 2_000, maxMs: 30_000 };

/** When a node asks a manager that takes it for none: at once, and ever more rarely as long as that goes on. */
export class AskPace {
  #nextAt: Instant = Number.NEGATIVE_INFINITY;
  readonly #backoff = new Backoff(REQUEST_BACKOFF);

  /** Whether to ask now; counts it as done if so. */
  take(now: Instant): boolean {
    if (now < this.#nextAt) return false;
    if (now > this.#nextAt + REQUEST_BACKOFF.maxMs) this.#backoff.reset();
    this.#nextAt = now + this.#backoff.next();
    return true;
  }
}
