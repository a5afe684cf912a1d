import { type Channel, deserializeError, RucheError } from '../../../base/index.ts';
import type { Link, LinkListener, Peers } from '../../../rpc/index.ts';
import { ACK_INTERVAL_BYTES, type FromRelay, type ToRelay } from './connection-relay.ts';

type RelayChannel = Channel<ToRelay, FromRelay>;

/**
 * The usual limit on relayed messages handled in one event loop iteration, so that timers and I/O are not starved.
 * 64 agent messages take about 5 ms, including the work that they trigger.
 */
export const MESSAGES_PER_TICK = 64;

/**
 * The share of a large backlog that is handled in one iteration. With a fixed limit, the backlog would keep growing while
 * other work makes the iterations slow, and nodes would be marked as down although their heartbeats had arrived.
 */
const BACKLOG_SHARE_PER_TICK = 1 / 4;

/**
 * Delivers messages in order, spread over several event loop iterations. A MessagePort would deliver its
 * whole backlog in one iteration, and that can be a message from each of thousands of agents.
 */
export class FairInbox<Message> {
  readonly #handle: (message: Message) => void;
  readonly #waiting: Message[] = [];
  #deliveredThisTick = 0;

  constructor(handle: (message: Message) => void) {
    this.#handle = handle;
  }

  put(message: Message): void {
    if (this.#deliveredThisTick < MESSAGES_PER_TICK && this.#waiting.length === 0) this.#deliver(message);
    else this.#waiting.push(message);
  }

  #deliver(message: Message): void {
    if (this.#deliveredThisTick++ === 0) setImmediate(() => this.#onTick());
    this.#handle(message);
  }

  #onTick(): void {
    this.#deliveredThisTick = 0;
    const count = Math.max(MESSAGES_PER_TICK, Math.ceil(this.#waiting.length * BACKLOG_SHARE_PER_TICK));
    for (const message of this.#waiting.splice(0, count)) this.#deliver(message);
  }
}

/** A connection whose socket belongs to another thread. */
class RelayedLink implements Link {
  readonly #id: number;
  readonly #channel: RelayChannel;
  waitingBytes = 0;
  #listener: LinkListener | undefined;
  /** Data that arrived before a listener was set. */
  readonly #buffered: Uint8Array[] = [];
  #closed: { readonly reason: string; readonly isHostAlive: boolean } | undefined;
  #unacknowledgedBytes = 0;

  constructor(id: number, channel: RelayChannel) {
    this.#id = id;
    this.#channel = channel;
  }

  write(bytes: Uint8Array): void {
    this.waitingBytes += bytes.length;
    this.#channel.post({ kind: 'write', id: this.#id, bytes });
  }

  end(): void {
    this.#channel.post({ kind: 'end', id: this.#id });
  }

  destroy(): void {
    this.#channel.post({ kind: 'destroy', id: this.#id });
  }

  listen(listener: LinkListener): void {
    this.#listener = listener;
    // Deliver in a later event loop iteration, because the caller has not finished its setup yet.
    if (this.#buffered.length > 0 || this.#closed !== undefined) setImmediate(() => this.#flushBuffered(listener));
  }

  receive(bytes: Uint8Array): void {
    if (this.#listener === undefined || this.#buffered.length > 0) this.#buffered.push(bytes);
    else this.#deliver(this.#listener, bytes);
  }

  closed(reason: string, isHostAlive: boolean): void {
    this.#closed = { reason, isHostAlive };
    if (this.#buffered.length === 0) this.#listener?.closed(reason, isHostAlive);
  }

  #flushBuffered(listener: LinkListener): void {
    for (const bytes of this.#buffered.splice(0)) this.#deliver(listener, bytes);
    if (this.#closed !== undefined) listener.closed(this.#closed.reason, this.#closed.isHostAlive);
  }

  #deliver({ data }: LinkListener, { buffer, byteOffset, byteLength }: Uint8Array): void {
    this.#unacknowledgedBytes += byteLength;
    if (this.#unacknowledgedBytes >= ACK_INTERVAL_BYTES) {
      this.#channel.post({ kind: 'read', id: this.#id, bytes: this.#unacknowledgedBytes });
      this.#unacknowledgedBytes = 0;
    }
    data(Buffer.from(buffer, byteOffset, byteLength));
  }
}

/**
 * Passes the connections from a `ConnectionRelay` on another thread to `peers`.
 *
 * @returns a function that reports all of them as closed, which that thread cannot do once it has been terminated.
 */
export function acceptRelayedConnections(
  channel: RelayChannel,
  peers: Pick<Peers, 'handleConnection' | 'recordRejection'>,
): (reason: string) => void {
  const links = new Map<number, RelayedLink>();
  let isClosed = false;
  const handleMessage = (message: FromRelay): void => {
    if (isClosed) return;
    if (message.kind === 'rejected') {
      const error = deserializeError(message.error);
      if (error instanceof RucheError) peers.recordRejection(message.address, error);
      return;
    }
    const { id } = message;
    if (message.kind === 'accepted') {
      const link = new RelayedLink(id, channel);
      links.set(id, link);
      const problem = message.problem && deserializeError(message.problem);
      const remote = { ...message.remote, ...(problem instanceof RucheError && { problem }) };
      peers.handleConnection({ link, remote }, () => channel.post({ kind: 'authenticated', id }));
      return;
    }
    const link = links.get(id);
    if (link === undefined) return;
    if (message.kind === 'data') link.receive(message.bytes);
    else if (message.kind === 'sent') link.waitingBytes -= message.bytes;
    else {
      links.delete(id);
      link.closed(message.reason, message.isHostAlive);
    }
  };
  const inbox = new FairInbox(handleMessage);
  channel.listen((message) => inbox.put(message));
  return (reason) => {
    isClosed = true;
    for (const link of links.values()) link.closed(reason, false);
    links.clear();
  };
}
