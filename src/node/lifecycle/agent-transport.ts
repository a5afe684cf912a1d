import type { Instant } from '../../base/index.ts';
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

/** After the first question, ms. It may have got no answer, and meanwhile former managers go on as a swarm of their own. */
const FIRST_REST_MS = 2_000;
/** After many, ms: each costs the node's agent a session. */
const LONGEST_REST_MS = 30_000;

/** When a node asks a manager that takes it for none: at once, and ever more rarely as long as that goes on. */
export class AskPace {
  #nextAt: Instant = Number.NEGATIVE_INFINITY;
  #restMs = FIRST_REST_MS;

  /** Whether to ask now; counts it as done if so. */
  take(now: Instant): boolean {
    if (now < this.#nextAt) return false;
    const isAnew = now > this.#nextAt + LONGEST_REST_MS;
    this.#restMs = isAnew ? FIRST_REST_MS : Math.min(2 * this.#restMs, LONGEST_REST_MS);
    this.#nextAt = now + this.#restMs;
    return true;
  }
}
