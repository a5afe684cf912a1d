import {
  alone,
  type Clock,
  type Line,
  type RucheError,
  type SerializedError,
  serializeError,
} from '../../../base/index.ts';
import type { Arrival, Link, Remote } from '../../../rpc/index.ts';

/** What a thread that listens says of the connections that it passes on. Numbers name connections. */
export type FromDoor =
  | {
      readonly kind: 'arrived';
      readonly id: number;
      readonly remote: Omit<Remote, 'problem'>;
      readonly problem?: SerializedError;
    }
  | { readonly kind: 'data'; readonly id: number; readonly bytes: Uint8Array }
  /** Of the bytes that were given to it, so many are with the network. */
  | { readonly kind: 'sent'; readonly id: number; readonly bytes: number }
  | { readonly kind: 'closed'; readonly id: number; readonly reason: string }
  | { readonly kind: 'refused'; readonly address: string; readonly why: SerializedError };

export type ToDoor =
  | { readonly kind: 'write'; readonly id: number; readonly bytes: Uint8Array }
  /** So many bytes were taken since the last word. */
  | { readonly kind: 'read'; readonly id: number; readonly bytes: number }
  /** `known`: it is a node's, and may stay. */
  | { readonly kind: 'end' | 'destroy' | 'known'; readonly id: number };

/** Bytes of one connection, either way, between two words on how far they are: one for each message would cost more than that does. */
export const UNTOLD_BYTES = 256 * 1024;

/** What may wait for the other thread, of one connection: then the network has to. */
const MAX_UNREAD_BYTES = 4 * UNTOLD_BYTES;

/** Between two looks at connections that were held up, ms. */
const LOOK_MS = 1_000;

interface Passed {
  readonly link: Link;
  readonly known: () => void;
  untoldBytes: number;
  unreadBytes: number;
}

/** Passes connections on to another thread, where `relayed` takes them: their bytes, in clear, for the handshake is done here. */
export class Door {
  readonly #line: Line<FromDoor, ToDoor>;
  readonly #clock: Clock;
  readonly #links = new Map<number, Passed>();
  /** With bytes that the network did not take at once. */
  readonly #heldUp = new Set<number>();
  #lastId = 0;
  #isLooking = false;

  constructor(line: Line<FromDoor, ToDoor>, clock: Clock) {
    this.#line = line;
    this.#clock = clock;
    line.listen((message) => this.#heard(message));
  }

  /** Connections that are passed on. */
  get count(): number {
    return this.#links.size;
  }

  take({ link, remote: { problem, ...remote } }: Arrival, known: () => void): void {
    const id = ++this.#lastId;
    const passed = { link, known, untoldBytes: 0, unreadBytes: 0 };
    this.#links.set(id, passed);
    this.#line.post({ kind: 'arrived', id, remote, ...(problem && { problem: serializeError(problem) }) });
    link.listen({
      data: (piece) => {
        passed.unreadBytes += piece.length;
        if (passed.unreadBytes >= MAX_UNREAD_BYTES) link.hold?.(true);
        this.#line.post({ kind: 'data', id, bytes: alone(piece) });
      },
      closed: (reason) => {
        this.#links.delete(id);
        this.#heldUp.delete(id);
        this.#line.post({ kind: 'closed', id, reason });
      },
    });
  }

  noteRefused(address: string, why: RucheError): void {
    this.#line.post({ kind: 'refused', address, why: serializeError(why) });
  }

  #heard(message: ToDoor): void {
    const passed = this.#links.get(message.id);
    // It closed while this was on its way.
    if (passed === undefined) return;
    switch (message.kind) {
      case 'write':
        passed.link.write(message.bytes);
        passed.untoldBytes += message.bytes.length;
        if (passed.untoldBytes >= UNTOLD_BYTES) this.#tell(message.id, passed);
        return;
      case 'read':
        if (passed.unreadBytes >= MAX_UNREAD_BYTES) passed.link.hold?.(false);
        passed.unreadBytes -= message.bytes;
        return;
      case 'end':
        passed.link.end();
        return;
      case 'destroy':
        passed.link.destroy();
        return;
      default:
        passed.known();
    }
  }

  #tell(id: number, passed: Passed): void {
    const { waitingBytes } = passed.link;
    const bytes = Math.max(0, passed.untoldBytes - waitingBytes);
    passed.untoldBytes -= bytes;
    if (bytes > 0) this.#line.post({ kind: 'sent', id, bytes });
    if (waitingBytes === 0) this.#heldUp.delete(id);
    else this.#heldUp.add(id);
    if (this.#heldUp.size === 0 || this.#isLooking) return;
    this.#isLooking = true;
    this.#clock.after(LOOK_MS, () => this.#look());
  }

  #look(): void {
    this.#isLooking = false;
    for (const id of [...this.#heldUp]) {
      const passed = this.#links.get(id);
      if (passed !== undefined) this.#tell(id, passed);
    }
  }
}
