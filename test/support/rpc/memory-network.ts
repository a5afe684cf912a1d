import { rpcError } from '../../../src/rpc/errors.ts';
import type { PeerCertificate } from '../../../src/rpc/protocol/caller.ts';
import { nextMicrotask, type Schedule } from '../../../src/rpc/transport/agent/memory-transport.ts';
import type { Link, LinkListener } from '../../../src/rpc/transport/link.ts';
import type { Network, PeerLink, Remote } from '../../../src/rpc/transport/peers/network.ts';

/**
 * Creates both ends of an in-memory link. Writes arrive asynchronously and in order, and a close arrives after earlier
 * writes.
 */
function memoryLinks(schedule: Schedule = nextMicrotask): readonly [Link, Link] {
  const one = new MemoryLink(schedule);
  const other = new MemoryLink(schedule);
  one.connectTo(other);
  other.connectTo(one);
  return [one, other];
}

/** A network of hosts within one process. The simulator controls delivery times through `schedule`. */
export class MemoryNetwork {
  readonly #schedule: Schedule;
  readonly #listeners = new Map<
    string,
    { readonly certificate: PeerCertificate; readonly onConnection: (peerLink: PeerLink) => void }
  >();

  constructor(schedule: Schedule = nextMicrotask) {
    this.#schedule = schedule;
  }

  /** Listens at an address and returns a function that stops listening. */
  listen(address: string, certificate: PeerCertificate, onConnection: (peerLink: PeerLink) => void): () => void {
    const listener = { certificate, onConnection };
    this.#listeners.set(address, listener);
    return () => {
      if (this.#listeners.get(address) === listener) this.#listeners.delete(address);
    };
  }

  /** Returns the network as seen from the host at `address`. A host that has not joined has no certificate. */
  forHost(address: string, certificate?: PeerCertificate): Network {
    const self: Remote = { address, ...(certificate && { certificate }) };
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
            const [link, remoteLink] = memoryLinks(this.#schedule);
            listener.onConnection({ link: remoteLink, remote: self });
            resolve({ link, remote: { address: to, certificate: listener.certificate } });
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

  connectTo(peer: MemoryLink): void {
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
      if (item === 'end') this.#close('the other side closed the connection', true);
      else if (item !== undefined) this.#deliver(item);
      this.#pump();
    });
  }

  #deliver(bytes: Uint8Array): void {
    if (this.#peer !== undefined) this.#peer.waitingBytes -= bytes.length;
    // Deliver a copy, as a real network would, because the sender may keep writing to the same buffer.
    if (!this.#isClosed) this.#listener?.data(Buffer.from(bytes));
  }

  #close(reason: string, isHostAlive = false): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#schedule(() => this.#listener?.closed(reason, isHostAlive));
  }
}
