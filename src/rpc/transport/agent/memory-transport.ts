import { assert, RucheError } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import {
  decodeAgentMessage,
  decodeManagerMessage,
  encodeAgentMessage,
  encodeManagerMessage,
} from '../../protocol/message-codec.ts';
import type { AgentMessage, ManagerMessage } from '../../protocol/messages.ts';
import type { CloseListener } from '../link.ts';
import type { AgentConnection, Connection, ManagerConnection, Transport } from './transport.ts';

/** The limit of queued messages in one direction. A receiver that exceeds it is disconnected, as on a socket. */
export const MAX_QUEUED_MESSAGES = 4096;

/** Runs `deliver` asynchronously. The simulator uses this to delay and order deliveries. */
export type Schedule = (deliver: () => void) => void;

export interface MemoryPair {
  readonly agent: AgentConnection;
  readonly manager: ManagerConnection;
}

/** The default schedule, whose order does not depend on a clock. Production code yields to the event loop instead. */
export const nextMicrotask: Schedule = (deliver) => {
  void Promise.resolve().then(deliver);
};

/**
 * Creates both ends of an in-memory connection. Messages are encoded and decoded as on the wire, and a decoding error
 * closes the connection. `close` delivers the messages sent before it and then notifies both sides.
 */
export function memoryPair(schedule: Schedule = nextMicrotask): MemoryPair {
  const agent: MemoryConnection<AgentMessage, ManagerMessage> = new MemoryConnection(
    encodeAgentMessage,
    decodeManagerMessage,
    schedule,
  );
  const manager: MemoryConnection<ManagerMessage, AgentMessage> = new MemoryConnection(
    encodeManagerMessage,
    decodeAgentMessage,
    schedule,
  );
  agent.connectTo(manager);
  manager.connectTo(agent);
  return { agent, manager };
}

/** Creates a transport that passes every connection to `accept`. If `accept` throws, `connect` rejects. */
export function memoryTransport(
  accept: (connection: ManagerConnection) => void,
  schedule: Schedule = nextMicrotask,
): Transport {
  return {
    connect: (signal) =>
      new Promise((resolve, reject) => {
        schedule(() => {
          if (signal.aborted) {
            reject(rpcError('connection-refused', { address: 'memory', cause: signal.reason }));
            return;
          }
          try {
            const pair = memoryPair(schedule);
            accept(pair.manager);
            resolve(pair.agent);
          } catch (cause) {
            reject(cause instanceof RucheError ? cause : rpcError('connection-refused', { address: 'memory', cause }));
          }
        });
      }),
  };
}

type Item =
  { readonly kind: 'message'; readonly bytes: Uint8Array } | { readonly kind: 'close'; readonly reason: string };

class MemoryConnection<Send, Receive> implements Connection<Send, Receive> {
  readonly #encode: (message: Send) => Uint8Array;
  readonly #decode: (bytes: Uint8Array) => Receive;
  readonly #schedule: Schedule;
  #peer: { receive(item: Item): void } | undefined;
  #inbox: Item[] = [];
  #isPumping = false;
  #isClosed = false;
  #messageListener: ((message: Receive) => void) | undefined;
  #closeListener: CloseListener | undefined;
  /** Retained for a close listener that is set after the connection has closed. */
  #closeReason: string | undefined;

  constructor(encode: (message: Send) => Uint8Array, decode: (bytes: Uint8Array) => Receive, schedule: Schedule) {
    this.#encode = encode;
    this.#decode = decode;
    this.#schedule = schedule;
  }

  connectTo(peer: { receive(item: Item): void }): void {
    this.#peer = peer;
  }

  send(message: Send): void {
    // As on a socket, messages sent on a closed connection are lost. The sender finds out through `onClose`.
    if (!this.#isClosed) this.#peer?.receive({ kind: 'message', bytes: this.#encode(message) });
  }

  onMessage(listener: (message: Receive) => void): void {
    assert(this.#messageListener === undefined, 'the message listener is already set');
    this.#messageListener = listener;
    this.#pump();
  }

  onClose(listener: CloseListener): void {
    assert(this.#closeListener === undefined, 'the close listener is already set');
    this.#closeListener = listener;
    if (this.#closeReason !== undefined) this.#notifyClosed();
  }

  close(reason: string): void {
    if (this.#isClosed) return;
    this.#peer?.receive({ kind: 'close', reason });
    this.#markClosed(reason);
  }

  receive(item: Item): void {
    if (this.#isClosed) return;
    if (item.kind === 'message' && this.#inbox.length >= MAX_QUEUED_MESSAGES) {
      this.close(`the receiver is too slow: ${MAX_QUEUED_MESSAGES} messages are queued`);
      return;
    }
    this.#inbox.push(item);
    this.#pump();
  }

  #pump(): void {
    if (this.#isPumping || this.#inbox.length === 0 || !this.#canDeliver()) return;
    this.#isPumping = true;
    this.#schedule(() => {
      this.#isPumping = false;
      this.#deliverOne();
      this.#pump();
    });
  }

  /** A close is delivered even if no message listener was ever set. */
  #canDeliver(): boolean {
    return this.#messageListener !== undefined || this.#inbox[0]?.kind === 'close';
  }

  #deliverOne(): void {
    const item = this.#inbox.shift();
    if (item === undefined || this.#isClosed) return;
    if (item.kind === 'close') {
      this.#markClosed(item.reason);
      return;
    }
    let message: Receive;
    try {
      message = this.#decode(item.bytes);
    } catch (error) {
      // After a decoding error the two sides may be out of sync.
      this.close(error instanceof Error ? error.message : String(error));
      return;
    }
    this.#messageListener?.(message);
  }

  #markClosed(reason: string): void {
    this.#isClosed = true;
    this.#inbox = [];
    this.#closeReason = reason;
    if (this.#closeListener !== undefined) this.#notifyClosed();
  }

  #notifyClosed(): void {
    const listener = this.#closeListener;
    const reason = this.#closeReason ?? '';
    this.#schedule(() => listener?.(reason, false));
  }
}
