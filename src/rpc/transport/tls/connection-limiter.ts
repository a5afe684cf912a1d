import type { Socket } from 'node:net';
import type { Cancel, Clock, Instant } from '../../../base/index.ts';
import { peerOf } from '../../../model/index.ts';

/** How long a connection may take to show a certificate, or that it has none, ms. */
export const HANDSHAKE_TIMEOUT_MS = 10_000;
/** How long it may stay when it is no node's, ms: it joins or renews its certificate, or it has no business here. */
export const STRANGER_TIMEOUT_MS = 60_000;
/** How long nobody takes the place of one whose handshake is under way, ms: a node is through in a few, and its work would be lost. */
const UNDER_WAY_MS = 1_000;

export interface GateLimits {
  /** Connections that nobody knows yet; 40 KB each once their handshake has begun. Thousands of nodes may come back at once. */
  readonly unknown: number;
  /** Of these from one address: many nodes may stand behind one. */
  readonly unknownOfOne: number;
}

const defaultLimits: GateLimits = { unknown: 4096, unknownOfOne: 1024 };

export interface GateOptions {
  readonly clock: Clock;
  readonly refuse: (address: string, problem: string) => void;
  readonly limits?: GateLimits;
}

interface Unknown {
  readonly key: string;
  readonly socket: Socket;
  readonly address: string;
  /** What counts as one address. */
  readonly peer: string;
  /** Others may have its place from then on. */
  keptUntil: Instant;
  cancel: Cancel;
}

/**
 * Holds those who have not shown who they are. When there are too many, the address with the most of them loses the one that has had the most
 * time: a node is through in milliseconds, and who fills the gate to keep others out loses his own places first. Whoever waits for this node has
 * had none: of thousands that come at once those in front would go just before their turn, to stand behind all others again.
 */
export class Gate {
  readonly #clock: Clock;
  readonly #limits: GateLimits;
  readonly #refuse: GateOptions['refuse'];
  readonly #unknown = new Map<string, Unknown>();
  /** The same by what counts as one address, in order of arrival. */
  readonly #ofOne = new Map<string, Set<Unknown>>();

  constructor({ clock, refuse, limits = defaultLimits }: GateOptions) {
    this.#clock = clock;
    this.#refuse = refuse;
    this.#limits = limits;
  }

  has(key: string): boolean {
    return this.#unknown.has(key);
  }

  enter(socket: Socket): void {
    if (socket.remoteAddress === undefined) {
      // It was gone before it was accepted.
      socket.destroy();
      return;
    }
    const address = placeNameOf(socket);
    const key = keyOf(socket);
    const why = `it did not show who it is within ${HANDSHAKE_TIMEOUT_MS} ms`;
    const cancel = this.#clock.after(HANDSHAKE_TIMEOUT_MS, () => this.#expel(key, why));
    const peer = peerOf(address);
    const unknown: Unknown = { key, socket, address, peer, keptUntil: 0, cancel };
    const ofOne = this.#ofOne.get(peer) ?? new Set();
    this.#unknown.set(key, unknown);
    this.#ofOne.set(peer, ofOne.add(unknown));
    socket.once('close', () => this.leave(key));
    if (ofOne.size > this.#limits.unknownOfOne) this.#expelOne(ofOne);
    else if (this.#unknown.size > this.#limits.unknown) this.#expelOne(this.#fullest());
  }

  /** It waits for this node: nobody takes its place. */
  noteWaits(key: string): void {
    const found = this.#unknown.get(key);
    if (found !== undefined) found.keptUntil = Number.POSITIVE_INFINITY;
  }

  /** Its handshake has begun, and it has to answer. */
  noteBegun(key: string): void {
    const found = this.#unknown.get(key);
    if (found !== undefined) found.keptUntil = this.#clock.now() + UNDER_WAY_MS;
  }

  /** The handshake is done, and it is no node's: it may stay for a while. */
  keepStranger(key: string): void {
    const found = this.#unknown.get(key);
    if (found === undefined) return;
    found.cancel();
    const why = `it was no node's, and not done within ${STRANGER_TIMEOUT_MS} ms`;
    found.cancel = this.#clock.after(STRANGER_TIMEOUT_MS, () => this.#expel(key, why));
  }

  /** It is known now, or gone. */
  leave(key: string): void {
    const found = this.#unknown.get(key);
    if (found === undefined) return;
    found.cancel();
    this.#unknown.delete(key);
    const ofOne = this.#ofOne.get(found.peer);
    ofOne?.delete(found);
    if (ofOne?.size === 0) this.#ofOne.delete(found.peer);
  }

  close(): void {
    for (const [key, { socket }] of [...this.#unknown]) {
      this.leave(key);
      socket.destroy();
    }
  }

  /** The address with the most; of several the last that came. Looks at all addresses. */
  #fullest(): ReadonlySet<Unknown> {
    let fullest: ReadonlySet<Unknown> = new Set();
    for (const ofOne of this.#ofOne.values()) if (ofOne.size >= fullest.size) fullest = ofOne;
    return fullest;
  }

  /** The first whose place others may have; where there is none, the last. */
  #expelOne(ofOne: ReadonlySet<Unknown>): void {
    const now = this.#clock.now();
    let gone: Unknown | undefined;
    for (const unknown of ofOne) {
      gone = unknown;
      if (unknown.keptUntil <= now) break;
    }
    if (gone !== undefined) this.#expel(gone.key, 'too many connections have not shown who they are');
  }

  #expel(key: string, problem: string): void {
    const found = this.#unknown.get(key);
    if (found === undefined) return;
    this.leave(key);
    found.socket.destroy();
    this.#refuse(found.address, problem);
  }
}

type Place = Partial<Pick<Socket, 'remoteAddress' | 'remotePort' | 'localAddress'>>;

/** The same for a connection and for the TLS that runs over it. One port may have connections to several addresses of this machine. */
export function keyOf({ remoteAddress, remotePort, localAddress }: Place): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}

/** Where it comes from, without port: over IPv4 to a listener for both as it is written everywhere else. */
export function placeNameOf({ remoteAddress = '' }: Place): string {
  return remoteAddress.replace(/^::ffff:/, '');
}

/**
 * Handshakes that begin in one turn of the event loop: each takes half a millisecond of it, and costs who asks for it nothing. Thousands at
 * once would keep the manager from its followers for seconds.
 */
const MOST_PER_TURN = 4;

/** Has handshakes wait for each other, one address after the other: who asks for many waits for himself. */
export class HandshakeTurns {
  readonly #waiting = new Map<string, (() => boolean)[]>();
  #isDue = false;

  /** Calls `begin` when it is its turn. Where that gives false, for who asked has gone, the next has it. */
  wait(address: string, begin: () => boolean): void {
    const before = this.#waiting.get(address);
    if (before === undefined) this.#waiting.set(address, [begin]);
    else before.push(begin);
    if (!this.#isDue) this.#takeLater();
  }

  #takeLater(): void {
    this.#isDue = true;
    setImmediate(() => {
      this.#isDue = false;
      for (let taken = 0; taken < MOST_PER_TURN && this.#waiting.size > 0; ) if (this.#takeOne()) taken++;
      if (this.#waiting.size > 0) this.#takeLater();
    });
  }

  #takeOne(): boolean {
    const [first] = this.#waiting;
    if (first === undefined) return false;
    const [address, begins] = first;
    const begin = begins.shift();
    this.#waiting.delete(address);
    // Behind all other addresses.
    if (begins.length > 0) this.#waiting.set(address, begins);
    return begin?.() === true;
  }
}
