import { assert, type Clock, type Random, RucheError, wallTime } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';
import { rpcError } from '../../errors.ts';
import type { Caller } from '../../protocol/caller.ts';
import type { Schedule } from '../agent/memory-transport.ts';
import type { ChannelKind, Hello, Versions } from '../framing/hello.ts';
import { ByteBudget } from '../streams/byte-budget.ts';
import type { SessionHost, SessionLimits } from '../streams/session.ts';
import { Session } from '../streams/session.ts';
import { PeerChannel } from './channel.ts';
import type { Network, PeerLink, Remote } from './network.ts';

const MIB = 1024 * 1024;
/** The limits of a connection to a manager. The send buffer fits full assignments: eight maximum-size messages. */
const MANAGER_LIMITS: SessionLimits = {
  maxConcurrent: 4096,
  maxRequestsPerSecond: Number.POSITIVE_INFINITY,
  maxUnsentBytes: 64 * MIB,
};
/** A worker only needs a session, a log stream and an occasional certificate renewal. */
const WORKER_LIMITS: SessionLimits = { ...MANAGER_LIMITS, maxRequestsPerSecond: 1_000 };
/** An unauthenticated peer only needs to join or to renew its certificate. */
const UNAUTHENTICATED_LIMITS: SessionLimits = { maxConcurrent: 4, maxRequestsPerSecond: 20, maxUnsentBytes: MIB };
/**
 * The memory that all unauthenticated peers share for incomplete messages. Otherwise, thousands of them could use 256
 * KiB each. A join request usually fits in one chunk and uses none of this budget.
 */
const UNAUTHENTICATED_BUDGET_BYTES = 64 * MIB;

/**
 * The limit of connections from one node that have not sent a hello. Beyond it, the oldest is closed. A node opens two
 * at a time and opens new ones if those seem lost.
 */
const MAX_AWAITING_HELLO = 8;

const TICK_MS = 1_000;
/** An idle bulk connection is closed after this many ticks. */
const IDLE_BULK_TICKS = 60;
/** The same for a control connection after `closeWhenIdle`. A node that waits for admission returns sooner. */
const IDLE_CONTROL_TICKS = 15;
/** When both sides dial simultaneously, the redundant connection is closed after this many idle ticks. */
const IDLE_SPARE_TICKS = 5;

/** A node ID, or a manager's address for a host that has not joined yet. */
export type Target = NodeId | { readonly address: string };

export interface ConnectionsOptions {
  readonly nodeId: NodeId | undefined;
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  readonly soon: Schedule;
  readonly versions: Versions;
  readonly addressOf: (nodeId: NodeId) => string | undefined;
  readonly host: Pick<SessionHost, 'onRejected' | 'onFailed'> & {
    admit(name: string, channel: ChannelKind, remote: Remote): ReturnType<SessionHost['admit']>;
    /** Returns the peer's current role, or the reason why it is rejected. */
    authorize(remote: Remote): Caller | RucheError;
    /** See `Peers.catchUpIfStale`. */
    catchUpIfStale(remote: Remote): Promise<void> | undefined;
  };
}

interface ConnectionState {
  readonly remote: Remote;
  /** The peer at the other end. Anonymous peers cannot be called, so they have no target. */
  readonly target: Target | undefined;
  /** Set if this side dialed. It resolves when the hellos have been exchanged. */
  readonly handshake?: PromiseWithResolvers<Session>;
  idleTicks: number;
}

type Peer = Readonly<Record<ChannelKind, PeerChannel>>;

/** Manages a node's connections. It dials on demand, accepts incoming connections and closes unresponsive ones. */
export class Connections {
  readonly #options: ConnectionsOptions;
  readonly #instance: string;
  readonly #peers = new Map<string, Peer>();
  readonly #states = new Map<Session, ConnectionState>();
  /** Includes closed connections, because their buffered messages may still be read and rejected. */
  readonly #remotes = new WeakMap<Session, Remote>();
  /** Open connections by the node ID in the peer's certificate. */
  readonly #sessionsByNode = new Map<NodeId, Set<Session>>();
  /**
   * Accepted connections that have not sent a hello, oldest first. The key is the certificate fingerprint, because an
   * attacker can put any node ID in a self-signed certificate.
   */
  readonly #awaitingHello = new Map<string, Set<Session>>();
  readonly #closedWhenIdle = new Set<Target>();
  readonly #host: SessionHost;
  readonly #unauthenticatedLimits: SessionLimits = {
    ...UNAUTHENTICATED_LIMITS,
    reassemblyBudget: new ByteBudget(UNAUTHENTICATED_BUDGET_BYTES),
  };
  #cancelTick: () => void = () => undefined;
  #closed: RucheError | undefined;

  constructor(options: ConnectionsOptions) {
    this.#options = options;
    this.#instance = Buffer.from(options.random.bytes(8)).toString('hex');
    const { admit, onRejected, onFailed } = options.host;
    this.#host = {
      onRejected,
      onFailed,
      admit: (name, session) => admit(name, session.channel, this.remoteOf(session)),
      onHello: (session) => this.#onHello(session),
      onDialRequested: (session) => this.#dialBack(session),
      onClosed: (session, reason) => this.#drop(session, reason),
    };
    this.#scheduleTick();
  }

  /** Returns the connection that calls to the target currently use, if any. */
  current(target: Target, channel: ChannelKind): Session | undefined {
    return this.#peers.get(keyOf(target))?.[channel].session;
  }

  /** The number of connections, including unauthenticated ones and those that have not sent a hello. */
  get count(): number {
    return this.#states.size;
  }

  /** Returns the current connection to the target, or opens one. */
  connect(target: Target, channel: ChannelKind): Promise<Session> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed);
    return this.#peer(target)[channel].connect();
  }

  closeWhenIdle(nodeId: NodeId): void {
    this.#closedWhenIdle.add(nodeId);
  }

  remoteOf(session: Session): Remote {
    const remote = this.#remotes.get(session);
    assert(remote !== undefined, 'the session has no recorded peer');
    return remote;
  }

  /** Accepts a connection that a peer opened. */
  accept({ link, remote }: PeerLink): Session {
    const target = remote.certificate?.nodeId;
    const session = this.#createSession({ link, remote }, undefined, { remote, target, idleTicks: 0 });
    if (this.#closed !== undefined) session.close(this.#closed);
    else this.#startHelloWait(remote, session);
    return session;
  }

  #startHelloWait({ certificate }: Remote, session: Session): void {
    if (certificate === undefined) return;
    const waiting = this.#awaitingHello.get(certificate.fingerprint) ?? new Set();
    this.#awaitingHello.set(certificate.fingerprint, waiting.add(session));
    const [oldest] = waiting;
    if (waiting.size > MAX_AWAITING_HELLO)
      oldest?.destroy(rpcError('peer-disconnected', { reason: 'too many connections without a hello' }));
  }

  #endHelloWait({ certificate }: Remote, session: Session): void {
    if (certificate === undefined) return;
    const waiting = this.#awaitingHello.get(certificate.fingerprint);
    if (waiting?.delete(session) === true && waiting.size === 0) this.#awaitingHello.delete(certificate.fingerprint);
  }

  disconnect(nodeId: NodeId, reason: RucheError): void {
    const peer = this.#peers.get(nodeId);
    peer?.control.close(reason);
    peer?.bulk.close(reason);
    // Also close the connections that have not sent a hello yet.
    for (const session of [...(this.#sessionsByNode.get(nodeId) ?? [])]) session.close(reason);
  }

  /** Closes the node's connections whose certificate is no longer accepted. */
  disconnectUnauthorized(nodeId: NodeId): void {
    for (const session of [...(this.#sessionsByNode.get(nodeId) ?? [])]) {
      const role = this.#options.host.authorize(this.remoteOf(session));
      if (role instanceof RucheError) session.close(role);
    }
  }

  /**
   * Closes the connections whose peer identifies this node by its certificate, so that they reopen with the new one.
   * These are the connections that this node dialed and those from other managers. Agents verify a manager only by its
   * root.
   */
  renew(reason: RucheError): void {
    for (const [session, { remote }] of [...this.#states])
      if (session.isDialer || remote.certificate?.role === 'manager') session.close(reason);
  }

  /**
   * Closes the connections of nodes that have lost privileges since they connected. A node whose certificate has merely
   * expired stays connected so that it can renew.
   */
  reauthorize(reason: RucheError): void {
    for (const [session, { remote }] of [...this.#states]) if (!this.#isStillAuthorized(remote)) session.close(reason);
  }

  #isStillAuthorized(remote: Remote): boolean {
    const role = this.#options.host.authorize(remote);
    if (remote.certificate?.role === 'manager') return role === 'manager' || role === 'expired';
    return role !== 'removed' && !(role instanceof RucheError);
  }

  close(reason: RucheError): void {
    this.#closed = reason;
    this.#cancelTick();
    for (const { control, bulk } of [...this.#peers.values()]) {
      control.close(reason);
      bulk.close(reason);
    }
    for (const session of [...this.#states.keys()]) session.close(reason);
  }

  #createSession({ link, remote }: PeerLink, channel: ChannelKind | undefined, state: ConnectionState): Session {
    const { clock, soon, versions } = this.#options;
    const session = new Session({
      link,
      clock,
      soon,
      ...(channel && { channel }),
      host: this.#host,
      hello: (): Omit<Hello, 'channel'> => ({ ...versions, time: wallTime(clock), instance: this.#instance }),
      limits: this.#limitsFor(remote),
    });
    this.#states.set(session, state);
    this.#remotes.set(session, remote);
    const nodeId = remote.certificate?.nodeId;
    if (nodeId !== undefined)
      this.#sessionsByNode.set(nodeId, (this.#sessionsByNode.get(nodeId) ?? new Set()).add(session));
    return session;
  }

  #limitsFor(remote: Remote): SessionLimits {
    const role = this.#options.host.authorize(remote);
    return role === 'manager' ? MANAGER_LIMITS : role === 'worker' ? WORKER_LIMITS : this.#unauthenticatedLimits;
  }

  #peer(target: Target): Peer {
    const key = keyOf(target);
    const existing = this.#peers.get(key);
    if (existing !== undefined) return existing;
    const created = { control: this.#createChannel(target, 'control'), bulk: this.#createChannel(target, 'bulk') };
    this.#peers.set(key, created);
    return created;
  }

  #createChannel(target: Target, channel: ChannelKind): PeerChannel {
    const { clock, random, nodeId = '' } = this.#options;
    return new PeerChannel({
      clock,
      random,
      prefersDialed: typeof target !== 'string' || nodeId < target,
      dialer: () => {
        const address = typeof target === 'string' ? this.#options.addressOf(target) : target.address;
        if (address === undefined || (channel === 'bulk' && this.#mayHaveMoved(target, address))) return undefined;
        return (signal) => this.#dial(address, { target, channel }, signal);
      },
      requestDialBack: () => {
        const control = channel === 'bulk' ? this.current(target, 'control') : undefined;
        if (control === undefined)
          throw rpcError('peer-unreachable', { reason: 'it is not connected and its address is unknown' });
        control.requestBulkConnection();
      },
    });
  }

  /** A node may have moved if its only control connection is an incoming one from an unexpected address. */
  #mayHaveMoved(target: Target, address: string): boolean {
    const [only, second] = this.#peers.get(keyOf(target))?.control.sessions ?? [];
    if (only === undefined || only.isDialer || second !== undefined) return false;
    const host = this.remoteOf(only).address;
    return !address.startsWith(`${host}:`) && !address.startsWith(`[${host}]:`);
  }

  async #dial(
    address: string,
    { target, channel }: { target: Target; channel: ChannelKind },
    signal: AbortSignal,
  ): Promise<Session> {
    const peerLink = await this.#options.network.dial(address, signal);
    const catchingUp = this.#options.host.catchUpIfStale(peerLink.remote);
    if (catchingUp !== undefined) await catchingUp;
    const handshake = Promise.withResolvers<Session>();
    const session = this.#createSession(peerLink, channel, {
      remote: peerLink.remote,
      target,
      handshake,
      idleTicks: 0,
    });
    const onAbort = (): void =>
      session.close(rpcError('peer-disconnected', { reason: 'the connection is no longer needed' }));
    if (signal.aborted) onAbort();
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      return await handshake.promise;
    } finally {
      signal.removeEventListener('abort', onAbort);
    }
  }

  #onHello(session: Session): void {
    const state = this.#states.get(session);
    assert(state !== undefined, 'received a hello on an unregistered session');
    this.#endHelloWait(state.remote, session);
    const problem = this.#verifyPeer(session, state);
    if (problem !== undefined) {
      this.#host.onRejected(session, undefined, problem);
      session.close(problem);
    } else if (state.handshake !== undefined) state.handshake.resolve(session);
    else if (state.target !== undefined && isNode(this.#options.host.authorize(state.remote))) {
      const replaced = rpcError('peer-disconnected', { reason: 'replaced by a newer connection from the same node' });
      this.#peer(state.target)[session.channel].accept(session, replaced);
    }
  }

  #verifyPeer(session: Session, state: ConnectionState): RucheError | undefined {
    const role = this.#options.host.authorize(state.remote);
    if (role instanceof RucheError) return role;
    const problem = session.isDialer ? verifyDialedPeer(role, state) : undefined;
    return problem ?? (isNode(role) ? this.#checkDuplicate(session, state) : undefined);
  }

  /**
   * Returns an error if another live host is connected with the same identity, usually because its disk was cloned. A
   * restarted daemon has either closed its old connection or is accepted once that connection has been silent for a few
   * seconds. A host at another address must also wait for the heartbeat period, because a live node is silent that long.
   */
  #checkDuplicate(session: Session, { target, remote }: ConnectionState): RucheError | undefined {
    const peer = target && this.#peers.get(keyOf(target));
    const isLive = (other: Session): boolean =>
      this.remoteOf(other).address === remote.address ? other.hasRecentData : other.isResponsive;
    const older = peer?.[session.channel].sessions.find(
      (other) => other.hello?.instance !== session.hello?.instance && isLive(other),
    );
    if (older === undefined) return undefined;
    const addresses = { address: remote.address, other: this.remoteOf(older).address };
    return rpcError('peer-duplicate', { nodeId: remote.certificate?.nodeId ?? 'unknown', ...addresses });
  }

  /** Opens the bulk connection that the peer requested. Errors are ignored, because the peer's wait times out. */
  #dialBack(session: Session): void {
    const target = this.#states.get(session)?.target;
    if (target === undefined || !session.isDialer) return;
    this.connect(target, 'bulk').catch(() => undefined);
  }

  #drop(session: Session, reason: RucheError): void {
    const state = this.#states.get(session);
    this.#states.delete(session);
    const nodeId = state?.remote.certificate?.nodeId;
    const nodeSessions = nodeId === undefined ? undefined : this.#sessionsByNode.get(nodeId);
    nodeSessions?.delete(session);
    if (nodeId !== undefined && nodeSessions?.size === 0) this.#sessionsByNode.delete(nodeId);
    state?.handshake?.reject(rpcError('peer-unreachable', { reason: reason.message, cause: reason }));
    if (state !== undefined) this.#endHelloWait(state.remote, session);
    if (state?.target === undefined) return;
    const key = keyOf(state.target);
    const peer = this.#peers.get(key);
    peer?.[session.channel].drop(session);
    if (peer?.control.isUnused && peer.bulk.isUnused) this.#peers.delete(key);
  }

  #scheduleTick(): void {
    this.#cancelTick = this.#options.clock.after(TICK_MS, () => {
      for (const [session, state] of [...this.#states]) this.#tick(session, state);
      if (this.#closed === undefined) this.#scheduleTick();
    });
  }

  #tick(session: Session, state: ConnectionState): void {
    session.tick();
    state.idleTicks = session.checkIdle() ? state.idleTicks + 1 : 0;
    if (!session.isDialer || state.target === undefined || session.isClosed) return;
    if (state.idleTicks >= this.#maxIdleTicks(session, state.target))
      session.close(rpcError('peer-disconnected', { reason: 'the connection was idle' }));
  }

  #maxIdleTicks(session: Session, target: Target): number {
    if (this.current(target, session.channel) !== session) return IDLE_SPARE_TICKS;
    if (session.channel === 'bulk') return IDLE_BULK_TICKS;
    return this.#closedWhenIdle.has(target) ? IDLE_CONTROL_TICKS : Number.POSITIVE_INFINITY;
  }
}

/** Verifies that a dialed peer is the expected node and is a manager. */
function verifyDialedPeer(caller: Caller, { remote, target }: ConnectionState): RucheError | undefined {
  const { certificate, address } = remote;
  if (typeof target === 'string' && certificate?.nodeId !== target)
    return rpcError('peer-identity-mismatch', { address, expected: target, found: certificate?.nodeId ?? 'unknown' });
  // A joining host does not have a root certificate yet, so it cannot verify the role.
  if (caller === 'manager' || typeof target !== 'string') return undefined;
  return rpcError('certificate-rejected', { problem: `expected a manager, but the peer's role is ${caller}` });
}

const isNode = (role: Caller | RucheError): boolean => role === 'manager' || role === 'worker';

function keyOf(target: Target): string {
  return typeof target === 'string' ? target : `at ${target.address}`;
}
