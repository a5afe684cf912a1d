import { type Clock, messageOf } from '../../../base/index.ts';
import type { ManagerLog } from '../../../replication/index.ts';
import type { AgentMessage, Fence, ManagerConnection } from '../../../rpc/index.ts';
import type { Session } from './session.ts';

/** How long a connection may take to open its session, ms. */
export const OPEN_TIMEOUT_MS = 10_000;

/** Messages that may come before the answer to the opening: agents wait for it, and a network may double what they say. */
const MAX_EARLY = 8;

export const NO_CONTACT = 'this manager has no contact with a leader';

export type OpenSession = Extract<AgentMessage, { kind: 'openSession' }>;

export interface ArrivalOptions {
  readonly connection: ManagerConnection;
  readonly clock: Clock;
  readonly log: ManagerLog;
  /** Resolves when this manager shows all that the cluster knew before the call: a node may have joined, or obeyed, what it has not seen yet. */
  readonly caughtUp: () => Promise<void>;
  /** Gives no session where it refused. */
  readonly open: (message: OpenSession) => Session | undefined;
  readonly receive: (session: Session, message: AgentMessage) => void;
  /** What is said by a machine that is no node yet. */
  readonly answer: (message: AgentMessage) => void;
  readonly closed: (session: Session | undefined) => void;
}

/** A connection to this manager, from its first message on: it opens a session or is closed. */
export class Arrival {
  readonly #options: ArrivalOptions;
  #session: Session | undefined;
  /** What came while the session was being opened. */
  #early: AgentMessage[] | undefined;
  #isClosed = false;

  constructor(options: ArrivalOptions) {
    const { connection, clock, closed } = options;
    this.#options = options;
    const stopWaiting = clock.after(OPEN_TIMEOUT_MS, () => {
      if (this.#session === undefined) refuse(connection, `no session was opened within ${OPEN_TIMEOUT_MS} ms`);
    });
    connection.onMessage((message) => this.#guard(message, () => this.#take(message)));
    connection.onClose(() => {
      this.#isClosed = true;
      stopWaiting();
      closed(this.#session);
    });
  }

  #take(message: AgentMessage): void {
    if (this.#session !== undefined) this.#options.receive(this.#session, message);
    else if (this.#early !== undefined) this.#keep(this.#early, message);
    else if (message.kind === 'openSession') void this.#open(message);
    else this.#options.answer(message);
  }

  #keep(early: AgentMessage[], message: AgentMessage): void {
    if (early.push(message) > MAX_EARLY) refuse(this.#options.connection, 'session invalid');
  }

  async #open(message: OpenSession): Promise<void> {
    const early: AgentMessage[] = [];
    this.#early = early;
    const { connection, caughtUp, open } = this.#options;
    const [answer] = await Promise.allSettled([caughtUp()]);
    if (this.#isClosed) return;
    if (answer.status === 'rejected') {
      refuse(connection, NO_CONTACT);
      return;
    }
    this.#guard(message, () => {
      this.#session = open(message);
    });
    if (this.#session !== undefined) for (const one of early) this.#guard(one, () => this.#take(one));
  }

  #guard(message: AgentMessage, work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#failed(message, error);
    }
  }

  /** One node's message must not end the manager of all. */
  #failed({ kind }: AgentMessage, error: unknown): void {
    this.#options.log.error({ kind, nodeId: this.#session?.nodeId, error: messageOf(error) }, 'message not handled');
    this.#options.connection.close(`the manager failed at a message of kind ${kind}: its log says why`);
  }
}

export function refuse(connection: ManagerConnection, reason: string, fence?: Fence): undefined {
  const removed = fence !== undefined;
  connection.send({ kind: 'sessionEnded', reason, removed, ...(fence === undefined ? {} : { fence }) });
  connection.close(reason);
}
