import { alone, deserializeError, type Line, RucheError } from '../../../base/index.ts';
import type { Link, LinkListener, Peers } from '../../../rpc/index.ts';
import { type FromDoor, type ToDoor, UNTOLD_BYTES } from './connection-relay.ts';

type DoorLine = Line<ToDoor, FromDoor>;

/**
 * What a thread takes of another one's messages in one turn of the event loop: 64 words of agents take 5 ms, with all that follows from them.
 * Then timers, files and all others have their turn.
 */
export const MOST_PER_TURN = 64;

/**
 * Gives messages on in their order: the first at once, the rest in the next turns. A port gives all that it has in one, and a word of each of
 * thousands of agents may be there together.
 */
export class FairInbox<Message> {
  readonly #take: (message: Message) => void;
  readonly #waiting: Message[] = [];
  #taken = 0;

  constructor(take: (message: Message) => void) {
    this.#take = take;
  }

  put(message: Message): void {
    if (this.#taken < MOST_PER_TURN && this.#waiting.length === 0) this.#give(message);
    else this.#waiting.push(message);
  }

  #give(message: Message): void {
    if (this.#taken++ === 0) setImmediate(() => this.#turn());
    this.#take(message);
  }

  #turn(): void {
    this.#taken = 0;
    for (const message of this.#waiting.splice(0, MOST_PER_TURN)) this.#give(message);
  }
}

/** A connection that another thread holds. */
class RelayedLink implements Link {
  readonly #id: number;
  readonly #line: DoorLine;
  waitingBytes = 0;
  #listener: LinkListener | undefined;
  /** What came before anybody listened. */
  readonly #early: Uint8Array[] = [];
  #closed: string | undefined;
  #untoldBytes = 0;

  constructor(id: number, line: DoorLine) {
    this.#id = id;
    this.#line = line;
  }

  write(bytes: Uint8Array): void {
    this.waitingBytes += bytes.length;
    this.#line.post({ kind: 'write', id: this.#id, bytes: alone(bytes) });
  }

  end(): void {
    this.#line.post({ kind: 'end', id: this.#id });
  }

  destroy(): void {
    this.#line.post({ kind: 'destroy', id: this.#id });
  }

  listen(listener: LinkListener): void {
    this.#listener = listener;
    // In a later turn of its own: whoever listens is not ready in this one.
    if (this.#early.length > 0 || this.#closed !== undefined) setImmediate(() => this.#catchUp(listener));
  }

  take(bytes: Uint8Array): void {
    if (this.#listener === undefined || this.#early.length > 0) this.#early.push(bytes);
    else this.#give(this.#listener, bytes);
  }

  closed(reason: string): void {
    this.#closed = reason;
    if (this.#early.length === 0) this.#listener?.closed(reason);
  }

  #catchUp(listener: LinkListener): void {
    for (const bytes of this.#early.splice(0)) this.#give(listener, bytes);
    if (this.#closed !== undefined) listener.closed(this.#closed);
  }

  #give({ data }: LinkListener, { buffer, byteOffset, byteLength }: Uint8Array): void {
    this.#untoldBytes += byteLength;
    if (this.#untoldBytes >= UNTOLD_BYTES) {
      this.#line.post({ kind: 'read', id: this.#id, bytes: this.#untoldBytes });
      this.#untoldBytes = 0;
    }
    data(Buffer.from(buffer, byteOffset, byteLength));
  }
}

/** Brings `peers` the connections that a `Door` on another thread passes on. */
export function takeRelayed(line: DoorLine, peers: Pick<Peers, 'take' | 'noteRefused'>): void {
  const links = new Map<number, RelayedLink>();
  const take = (message: FromDoor): void => {
    if (message.kind === 'refused') {
      const why = deserializeError(message.why);
      if (why instanceof RucheError) peers.noteRefused(message.address, why);
      return;
    }
    const { id } = message;
    if (message.kind === 'arrived') {
      const link = new RelayedLink(id, line);
      links.set(id, link);
      const problem = message.problem && deserializeError(message.problem);
      const remote = { ...message.remote, ...(problem instanceof RucheError && { problem }) };
      peers.take({ link, remote }, () => line.post({ kind: 'known', id }));
      return;
    }
    const link = links.get(id);
    if (link === undefined) return;
    if (message.kind === 'data') link.take(message.bytes);
    else if (message.kind === 'sent') link.waitingBytes -= message.bytes;
    else {
      links.delete(id);
      link.closed(message.reason);
    }
  };
  const inbox = new FairInbox(take);
  line.listen((message) => inbox.put(message));
}
