import { assert, type Clock, type Random, RucheError } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';
import { rpcError } from '../../errors.ts';
import type { Caller } from '../../protocol/method.ts';
import type { Schedule } from '../agent/memory-transport.ts';
import type { Hello, Lane, Versions } from '../framing/hello.ts';
import { Pool } from '../streams/byte-budget.ts';
import type { SessionHost, SessionLimits } from '../streams/session.ts';
import { Session } from '../streams/session.ts';
import { LaneState } from './channel.ts';
import type { Arrival, Network, Remote } from './network.ts';

const MIB = 1024 * 1024;
/** What may be under way on one connection, and what may wait: for a slow agent its assignments, eight of the largest messages. */
const MANAGER_LIMITS: SessionLimits = { served: 4096, asked: Number.POSITIVE_INFINITY, waitingBytes: 64 * MIB };
/** It has a session, output, and now and then a new certificate. */
const WORKER_LIMITS: SessionLimits = { ...MANAGER_LIMITS, asked: 1_000 };
/** It may ask to join, or for a new certificate. */
const STRANGER_LIMITS: SessionLimits = { served: 4, asked: 20, waitingBytes: MIB };
/**
 * What all strangers together may have begun to say and not ended: thousands may be there, with a quarter of a megabyte each. What a machine says
 * that joins fits in one piece, mostly, and takes nothing of it.
 */
const STRANGERS_BYTES = 64 * MIB;

/** Connections of one node that have not greeted: it opens two at once, and new ones when these seem lost. Then the oldest goes. */
const MAX_UNGREETED = 8;

const TICK_MS = 1_000;
/** A bulk connection with nothing on it is closed after so many ticks. */
const IDLE_BULK_TICKS = 60;
/** Where both sides dialled at once, one connection is left over: it goes when nothing has been on it for so many ticks. */
const IDLE_SPARE_TICKS = 5;

/** A node; or whichever manager answers at an address, for a machine that is no node yet. */
export type Target = NodeId | { readonly address: string };

export interface ConnectionsOptions {
  readonly nodeId: NodeId | undefined;
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  readonly soon: Schedule;
  readonly versions: Versions;
  readonly addressOf: (nodeId: NodeId) => string | undefined;
  readonly host: Pick<SessionHost, 'refused' | 'failed'> & {
    admit(name: string, lane: Lane, remote: Remote): ReturnType<SessionHost['admit']>;
    /** What it is now; or why it is nobody. */
    judge(remote: Remote): Caller | RucheError;
    /** See `Peers`. */
    know(remote: Remote): Promise<void> | undefined;
  };
}

interface Contact {
  readonly remote: Remote;
  /** Whom it leads to; a stranger nobody can call. */
  readonly target: Target | undefined;
  /** Of a connection that this side dialled. */
  readonly greeting?: PromiseWithResolvers<Session>;
  idleTicks: number;
}

type Peer = Readonly<Record<Lane, LaneState>>;

/** All connections: dialled when they are needed, accepted, greeted, given up when the other side is silent. */
export class Connections {
  readonly #options: ConnectionsOptions;
  readonly #instance: string;
  readonly #peers = new Map<string, Peer>();
  readonly #contacts = new Map<Session, Contact>();
  /** Also of connections that have ended: what came on them may be read, and refused, afterwards. */
  readonly #remotes = new WeakMap<Session, Remote>();
  /** Those of `#contacts` that show a certificate of the node. */
  readonly #ofNode = new Map<NodeId, Set<Session>>();
  /** That were accepted, in order of arrival; by certificate, for anybody can write a node's id into one of his own. */
  readonly #ungreeted = new Map<string, Set<Session>>();
  readonly #host: SessionHost;
  readonly #strangerLimits: SessionLimits = { ...STRANGER_LIMITS, unfinished: new Pool(STRANGERS_BYTES) };
  #cancelTick: () => void = () => undefined;
  #closed: RucheError | undefined;

  constructor(options: ConnectionsOptions) {
    this.#options = options;
    this.#instance = Buffer.from(options.random.bytes(8)).toString('hex');
    const { admit, refused, failed } = options.host;
    this.#host = {
      refused,
      failed,
      admit: (name, session) => admit(name, session.lane, this.remoteOf(session)),
      greeted: (session) => this.#greeted(session),
      dial: (session) => this.#dialBack(session),
      closed: (session, why) => this.#drop(session, why),
    };
    this.#tickLater();
  }

  /** The connection that calls to a target go over now, if there is one. */
  current(target: Target, lane: Lane): Session | undefined {
    return this.#peers.get(keyOf(target))?.[lane].session;
  }

  /** Of nodes and strangers, also those that have not greeted yet. */
  get count(): number {
    return this.#contacts.size;
  }

  /** What `current` gives, opened where there is none. */
  connect(target: Target, lane: Lane): Promise<Session> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed);
    return this.#peer(target)[lane].connect();
  }

  remoteOf(session: Session): Remote {
    const remote = this.#remotes.get(session);
    assert(remote !== undefined, 'a connection that calls is known');
    return remote;
  }

  /** Takes a connection that the other side has opened. */
  accept({ link, remote }: Arrival): Session {
    const target = remote.certificate?.nodeId;
    const session = this.#begin({ link, remote }, undefined, { remote, target, idleTicks: 0 });
    if (this.#closed !== undefined) session.close(this.#closed);
    else this.#awaitGreeting(remote, session);
    return session;
  }

  #awaitGreeting({ certificate }: Remote, session: Session): void {
    if (certificate === undefined) return;
    const waiting = this.#ungreeted.get(certificate.fingerprint) ?? new Set();
    this.#ungreeted.set(certificate.fingerprint, waiting.add(session));
    const [oldest] = waiting;
    if (waiting.size > MAX_UNGREETED)
      oldest?.cut(rpcError('peer-disconnected', { reason: 'it opened many connections and did not greet' }));
  }

  #endGreeting({ certificate }: Remote, session: Session): void {
    if (certificate === undefined) return;
    const waiting = this.#ungreeted.get(certificate.fingerprint);
    if (waiting?.delete(session) === true && waiting.size === 0) this.#ungreeted.delete(certificate.fingerprint);
  }

  disconnect(nodeId: NodeId, why: RucheError): void {
    const peer = this.#peers.get(nodeId);
    peer?.control.close(why);
    peer?.bulk.close(why);
    // Also those that have not greeted yet.
    for (const session of [...(this.#ofNode.get(nodeId) ?? [])]) session.close(why);
  }

  /** Ends those that show a certificate of the node which is good for nothing any more. */
  disconnectRefused(nodeId: NodeId): void {
    for (const session of [...(this.#ofNode.get(nodeId) ?? [])]) {
      const found = this.#options.host.judge(this.remoteOf(session));
      if (found instanceof RucheError) session.close(found);
    }
  }

  /**
   * Opens connections anew, for those who know this node by its certificate: those that it dialled itself, and other managers. Agents
   * know a manager by its root.
   */
  renew(why: RucheError): void {
    for (const [session, { remote }] of [...this.#contacts])
      if (session.isDialler || remote.certificate?.role === 'manager') session.close(why);
  }

  /** Ends connections of nodes that are less than when they were let in. Who has only let its certificate run out gets another one. */
  reconsider(why: RucheError): void {
    for (const [session, { remote }] of [...this.#contacts]) if (!this.#mayStay(remote)) session.close(why);
  }

  #mayStay(remote: Remote): boolean {
    const found = this.#options.host.judge(remote);
    if (remote.certificate?.role === 'manager') return found === 'manager' || found === 'expired';
    return found !== 'removed' && !(found instanceof RucheError);
  }

  close(why: RucheError): void {
    this.#closed = why;
    this.#cancelTick();
    for (const { control, bulk } of [...this.#peers.values()]) {
      control.close(why);
      bulk.close(why);
    }
    for (const session of [...this.#contacts.keys()]) session.close(why);
  }

  #begin({ link, remote }: Arrival, lane: Lane | undefined, contact: Contact): Session {
    const { clock, soon, versions } = this.#options;
    const session = new Session({
      link,
      clock,
      soon,
      ...(lane && { lane }),
      host: this.#host,
      hello: (): Omit<Hello, 'lane'> => ({ ...versions, time: clock.now(), instance: this.#instance }),
      limits: this.#limitsOf(remote),
    });
    this.#contacts.set(session, contact);
    this.#remotes.set(session, remote);
    const nodeId = remote.certificate?.nodeId;
    if (nodeId !== undefined) this.#ofNode.set(nodeId, (this.#ofNode.get(nodeId) ?? new Set()).add(session));
    return session;
  }

  #limitsOf(remote: Remote): SessionLimits {
    const found = this.#options.host.judge(remote);
    return found === 'manager' ? MANAGER_LIMITS : found === 'worker' ? WORKER_LIMITS : this.#strangerLimits;
  }

  #peer(target: Target): Peer {
    const key = keyOf(target);
    const known = this.#peers.get(key);
    if (known !== undefined) return known;
    const made = { control: this.#lane(target, 'control'), bulk: this.#lane(target, 'bulk') };
    this.#peers.set(key, made);
    return made;
  }

  #lane(target: Target, lane: Lane): LaneState {
    const { clock, random, nodeId = '' } = this.#options;
    return new LaneState({
      clock,
      random,
      prefersDialled: typeof target !== 'string' || nodeId < target,
      dialler: () => {
        const address = typeof target === 'string' ? this.#options.addressOf(target) : target.address;
        if (address === undefined || (lane === 'bulk' && this.#cameFromElsewhere(target, address))) return undefined;
        return (signal) => this.#dial(address, { target, lane }, signal);
      },
      ask: () => {
        const control = lane === 'bulk' ? this.current(target, 'control') : undefined;
        if (control === undefined)
          throw rpcError('peer-unreachable', { reason: 'it is not connected, and its address is not known' });
        control.askForBulk();
      },
    });
  }

  /** Whether a node that this one has not reached has connected from another address than it is known at: it may have moved. */
  #cameFromElsewhere(target: Target, address: string): boolean {
    const [only, second] = this.#peers.get(keyOf(target))?.control.sessions ?? [];
    if (only === undefined || only.isDialler || second !== undefined) return false;
    const host = this.remoteOf(only).address;
    return !address.startsWith(`${host}:`) && !address.startsWith(`[${host}]:`);
  }

  async #dial(
    address: string,
    { target, lane }: { target: Target; lane: Lane },
    signal: AbortSignal,
  ): Promise<Session> {
    const arrival = await this.#options.network.dial(address, signal);
    const known = this.#options.host.know(arrival.remote);
    if (known !== undefined) await known;
    const greeting = Promise.withResolvers<Session>();
    const session = this.#begin(arrival, lane, { remote: arrival.remote, target, greeting, idleTicks: 0 });
    const onAbort = (): void => session.close(rpcError('peer-disconnected', { reason: 'it is not needed any more' }));
    if (signal.aborted) onAbort();
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      return await greeting.promise;
    } finally {
      signal.removeEventListener('abort', onAbort);
    }
  }

  #greeted(session: Session): void {
    const contact = this.#contacts.get(session);
    assert(contact !== undefined, 'a connection that greets is known');
    this.#endGreeting(contact.remote, session);
    const problem = this.#problemOf(session, contact);
    if (problem !== undefined) {
      this.#host.refused(session, undefined, problem);
      session.close(problem);
    } else if (contact.greeting !== undefined) contact.greeting.resolve(session);
    else if (contact.target !== undefined && isNode(this.#options.host.judge(contact.remote))) {
      const replaced = rpcError('peer-disconnected', { reason: 'a newer connection of this node was opened' });
      this.#peer(contact.target)[session.lane].accept(session, replaced);
    }
  }

  #problemOf(session: Session, contact: Contact): RucheError | undefined {
    const found = this.#options.host.judge(contact.remote);
    if (found instanceof RucheError) return found;
    const problem = session.isDialler ? problemOfDialled(found, contact) : undefined;
    return problem ?? (isNode(found) ? this.#twinOf(session, contact) : undefined);
  }

  /**
   * Another machine with the identity of this one, a copy of its disk mostly, that is connected and answers. A daemon that was started
   * again has closed its connection, or is let in when that has been silent for some seconds.
   */
  #twinOf(session: Session, { target, remote }: Contact): RucheError | undefined {
    const peer = target && this.#peers.get(keyOf(target));
    const older = peer?.[session.lane].sessions.find(
      ({ hello, isHeard }) => isHeard && hello?.instance !== session.hello?.instance,
    );
    if (older === undefined) return undefined;
    const addresses = { address: remote.address, other: this.remoteOf(older).address };
    return rpcError('peer-twin', { nodeId: remote.certificate?.nodeId ?? 'unknown', ...addresses });
  }

  /** The other side needs a bulk connection; a failure it finds by waiting for it. */
  #dialBack(session: Session): void {
    const target = this.#contacts.get(session)?.target;
    if (target === undefined || !session.isDialler) return;
    this.connect(target, 'bulk').catch(() => undefined);
  }

  #drop(session: Session, why: RucheError): void {
    const contact = this.#contacts.get(session);
    this.#contacts.delete(session);
    const nodeId = contact?.remote.certificate?.nodeId;
    const ofNode = nodeId === undefined ? undefined : this.#ofNode.get(nodeId);
    ofNode?.delete(session);
    if (nodeId !== undefined && ofNode?.size === 0) this.#ofNode.delete(nodeId);
    contact?.greeting?.reject(rpcError('peer-unreachable', { reason: why.message, cause: why }));
    if (contact !== undefined) this.#endGreeting(contact.remote, session);
    if (contact?.target === undefined) return;
    const key = keyOf(contact.target);
    const peer = this.#peers.get(key);
    peer?.[session.lane].drop(session);
    if (peer?.control.isForgettable && peer.bulk.isForgettable) this.#peers.delete(key);
  }

  #tickLater(): void {
    this.#cancelTick = this.#options.clock.after(TICK_MS, () => {
      for (const [session, contact] of [...this.#contacts]) this.#tick(session, contact);
      if (this.#closed === undefined) this.#tickLater();
    });
  }

  #tick(session: Session, contact: Contact): void {
    session.tick();
    contact.idleTicks = session.isIdle ? contact.idleTicks + 1 : 0;
    if (!session.isDialler || contact.target === undefined || session.isClosed) return;
    const isSpare = this.current(contact.target, session.lane) !== session;
    const mostTicks = isSpare ? IDLE_SPARE_TICKS : session.lane === 'bulk' ? IDLE_BULK_TICKS : Number.POSITIVE_INFINITY;
    if (contact.idleTicks >= mostTicks) session.close(rpcError('peer-disconnected', { reason: 'it was not used' }));
  }
}

/** Only managers are dialled, and each by its own name. */
function problemOfDialled(caller: Caller, { remote, target }: Contact): RucheError | undefined {
  const { certificate, address } = remote;
  if (typeof target === 'string' && certificate?.nodeId !== target)
    return rpcError('peer-other-node', { address, expected: target, found: certificate?.nodeId ?? 'unknown' });
  // A machine that joins knows no root yet by which it could tell.
  if (caller === 'manager' || typeof target !== 'string') return undefined;
  return rpcError('certificate-refused', { problem: `it is a ${caller}'s, not a manager's` });
}

const isNode = (found: Caller | RucheError): boolean => found === 'manager' || found === 'worker';

function keyOf(target: Target): string {
  return typeof target === 'string' ? target : `at ${target.address}`;
}
