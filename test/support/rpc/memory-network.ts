import { rpcError } from '../../../src/rpc/errors.ts';
import { nextMicrotask, type Schedule } from '../../../src/rpc/transport/agent/memory-transport.ts';
import type { Link, LinkListener } from '../../../src/rpc/transport/link.ts';
import type { Arrival, Network, Remote, ShownCertificate } from '../../../src/rpc/transport/peers/network.ts';

/** Two ends of a link in memory. What is written arrives later, in order; an end that closes lets it arrive first. */
export function memoryLinks(schedule: Schedule = nextMicrotask): readonly [Link, Link] {
  const one = new MemoryLink(schedule);
  const other = new MemoryLink(schedule);
  one.join(other);
  other.join(one);
  return [one, other];
}

/** Machines that reach each other in one process, by addresses. The simulator decides with `schedule` when what is sent arrives. */
export class MemoryNetwork {
  readonly #schedule: Schedule;
  readonly #listeners = new Map<
    string,
    { readonly as: ShownCertificate; readonly arrive: (arrival: Arrival) => void }
  >();

  constructor(schedule: Schedule = nextMicrotask) {
    this.#schedule = schedule;
  }

  /** Lets others reach a node; gives what ends that. */
  listen(address: string, as: ShownCertificate, arrive: (arrival: Arrival) => void): () => void {
    const listener = { as, arrive };
    this.#listeners.set(address, listener);
    return () => {
      if (this.#listeners.get(address) === listener) this.#listeners.delete(address);
    };
  }

  /** The network as the machine at `address` has it; `as` is absent where that is no node yet. */
  of(address: string, as?: ShownCertificate): Network {
    const own: Remote = { address, ...(as && { certificate: as }) };
    return {
      dial: (to, signal) =>
        new Promise((resolve, reject) => {
          this.#schedule(() => {
            const listener = this.#listeners.get(to);
            if (listener === undefined || signal.aborted) {
              const cause = signal.reason;
              reject(rpcError('connection-refused', { address: to, cause }));
              return;
            }
            const [link, far] = memoryLinks(this.#schedule);
            listener.arrive({ link: far, remote: own });
            resolve({ link, remote: { address: to, certificate: listener.as } });
          });
        }),
    };
  }
}

type Item = Uint8Array | 'end';

class MemoryLink implements Link {
  readonly #schedule: Schedule;
  #peer: MemoryLink | undefined;
  #listener: LinkListener | undefined;
  #inbox: Item[] = [];
  #isPumping = false;
  #isClosed = false;
  waitingBytes = 0;

  constructor(schedule: Schedule) {
    this.#schedule = schedule;
  }

  join(peer: MemoryLink): void {
    this.#peer = peer;
  }

  write(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    this.waitingBytes += bytes.length;
    this.#peer?.receive(bytes);
  }

  end(): void {
    if (this.#isClosed) return;
    this.#peer?.receive('end');
    this.#close('this side closed the connection');
  }

  destroy(): void {
    this.end();
  }

  listen(listener: LinkListener): void {
    this.#listener = listener;
    this.#pump();
  }

  receive(item: Item): void {
    this.#inbox.push(item);
    this.#pump();
  }

  #pump(): void {
    if (this.#isPumping || this.#inbox.length === 0 || this.#listener === undefined) return;
    this.#isPumping = true;
    this.#schedule(() => {
      this.#isPumping = false;
      const item = this.#inbox.shift();
      if (item === 'end') this.#close('the other side closed the connection');
      else if (item !== undefined) this.#deliver(item);
      this.#pump();
    });
  }

  #deliver(bytes: Uint8Array): void {
    if (this.#peer !== undefined) this.#peer.waitingBytes -= bytes.length;
    // A copy, as from a wire: the sender may write on beside these bytes.
    if (!this.#isClosed) this.#listener?.data(Buffer.from(bytes));
  }

  #close(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#schedule(() => this.#listener?.closed(reason));
  }
}
