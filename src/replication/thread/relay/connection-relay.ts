import {
  type Channel,
  type Clock,
  type RucheError,
  type SerializedError,
  serializeError,
} from '../../../base/index.ts';
import type { Link, PeerLink, Remote } from '../../../rpc/index.ts';

/** Messages from the listening thread about the connections that it relays. `id` identifies a connection. */
export type FromRelay =
  | {
      readonly kind: 'accepted';
      readonly id: number;
      readonly remote: Omit<Remote, 'problem'>;
      readonly problem?: SerializedError;
    }
  | { readonly kind: 'data'; readonly id: number; readonly bytes: Uint8Array }
  /** This many of the written bytes have been handed to the network. */
  | { readonly kind: 'sent'; readonly id: number; readonly bytes: number }
  | { readonly kind: 'closed'; readonly id: number; readonly reason: string; readonly isHostAlive: boolean }
  | { readonly kind: 'rejected'; readonly address: string; readonly error: SerializedError };

export type ToRelay =
  | { readonly kind: 'write'; readonly id: number; readonly bytes: Uint8Array }
  /** This many bytes were consumed since the last `read` message. */
  | { readonly kind: 'read'; readonly id: number; readonly bytes: number }
  /** `authenticated` means that the peer is a cluster node, so its connection may stay open. */
  | { readonly kind: 'end' | 'destroy' | 'authenticated'; readonly id: number };

/** The bytes between two flow control messages. Acknowledging every chunk would cost more than relaying it. */
export const ACK_INTERVAL_BYTES = 256 * 1024;

/** Reading from the network pauses when this many bytes of one connection are waiting for the other thread. */
const MAX_UNREAD_BYTES = 4 * ACK_INTERVAL_BYTES;

/** The interval for polling connections with unsent data, in milliseconds. */
const POLL_INTERVAL_MS = 1_000;

interface RelayedConnection {
  readonly link: Link;
  readonly onAuthenticated: () => void;
  unacknowledgedBytes: number;
  unreadBytes: number;
}

/**
 * Relays connections to another thread, where `acceptRelayedConnections` receives them. TLS terminates on this thread,
 * so the relayed bytes are plaintext.
 */
export class ConnectionRelay {
  readonly #channel: Channel<FromRelay, ToRelay>;
  readonly #clock: Clock;
  readonly #links = new Map<number, RelayedConnection>();
  /** Connections with bytes that the network did not accept immediately. */
  readonly #blocked = new Set<number>();
  #lastId = 0;
  #isPollScheduled = false;

  constructor(channel: Channel<FromRelay, ToRelay>, clock: Clock) {
    this.#channel = channel;
    this.#clock = clock;
    channel.listen((message) => this.#handleMessage(message));
  }

  /** The number of relayed connections. */
  get count(): number {
    return this.#links.size;
  }

  handleConnection({ link, remote: { problem, ...remote } }: PeerLink, onAuthenticated: () => void): void {
    const id = ++this.#lastId;
    const connection = { link, onAuthenticated, unacknowledgedBytes: 0, unreadBytes: 0 };
    this.#links.set(id, connection);
    this.#channel.post({ kind: 'accepted', id, remote, ...(problem && { problem: serializeError(problem) }) });
    link.listen({
      data: (chunk) => {
        connection.unreadBytes += chunk.length;
        if (connection.unreadBytes >= MAX_UNREAD_BYTES) link.setPaused?.(true);
        this.#channel.post({ kind: 'data', id, bytes: chunk });
      },
      closed: (reason, isHostAlive) => {
        this.#links.delete(id);
        this.#blocked.delete(id);
        this.#channel.post({ kind: 'closed', id, reason, isHostAlive });
      },
    });
  }

  recordRejection(address: string, error: RucheError): void {
    this.#channel.post({ kind: 'rejected', address, error: serializeError(error) });
  }

  #handleMessage(message: ToRelay): void {
    const connection = this.#links.get(message.id);
    // The connection closed while the message was in flight.
    if (connection === undefined) return;
    switch (message.kind) {
      case 'write':
        connection.link.write(message.bytes);
        connection.unacknowledgedBytes += message.bytes.length;
        if (connection.unacknowledgedBytes >= ACK_INTERVAL_BYTES) this.#reportSent(message.id, connection);
        return;
      case 'read':
        if (connection.unreadBytes >= MAX_UNREAD_BYTES) connection.link.setPaused?.(false);
        connection.unreadBytes -= message.bytes;
        return;
      case 'end':
        connection.link.end();
        return;
      case 'destroy':
        connection.link.destroy();
        return;
      default:
        connection.onAuthenticated();
    }
  }

  #reportSent(id: number, connection: RelayedConnection): void {
    const { waitingBytes } = connection.link;
    const bytes = Math.max(0, connection.unacknowledgedBytes - waitingBytes);
    connection.unacknowledgedBytes -= bytes;
    if (bytes > 0) this.#channel.post({ kind: 'sent', id, bytes });
    if (waitingBytes === 0) this.#blocked.delete(id);
    else this.#blocked.add(id);
    if (this.#blocked.size === 0 || this.#isPollScheduled) return;
    this.#isPollScheduled = true;
    this.#clock.after(POLL_INTERVAL_MS, () => this.#poll());
  }

  #poll(): void {
    this.#isPollScheduled = false;
    for (const id of [...this.#blocked]) {
      const connection = this.#links.get(id);
      if (connection !== undefined) this.#reportSent(id, connection);
    }
  }
}
