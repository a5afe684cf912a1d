import { formatMs, type Instant, messageOf, type RucheError } from '../../../base/index.ts';
import { featureLevelError, type Node, type NodeId, rucheVersionOf } from '../../../model/index.ts';
import type { AgentMessage, Fence, ManagerConnection } from '../../../rpc/index.ts';
import { managerError } from '../../errors.ts';
import { needsSteadySession } from '../liveness/node-states.ts';
import { type AdmissionQueue, IMMEDIATE_TURN } from '../load/admission-queue.ts';
import { AGENTS_GIVE_UP_MS } from '../load/cluster-load.ts';
import type { DispatcherOptions, Peer } from '../options.ts';
import type { Session } from './session.ts';
import type { SessionManager } from './session-manager.ts';

/** The limit on agent connections, with or without a session. Each one uses about 20 KB. */
export const MAX_CONNECTIONS = 12_000;

/** How long a connection may take to open its session, in milliseconds. */
export const OPEN_TIMEOUT_MS = 10_000;

/** The limit on messages that arrive while a session opens. Agents wait, but the network may duplicate a message. */
const MAX_EARLY_MESSAGES = 8;

/** The longest boot ID that is stored. The kernel's boot ID has 36 characters. */
const MAX_BOOT_ID_LENGTH = 64;

/** The limit on sessions in quick succession, as in Swarm. It keeps a flapping node from filling the Raft log. */
const MAX_REGISTRATIONS = 3;

/** A node's registration count is reset once it has opened no session for this many milliseconds. */
const REGISTRATION_WINDOW_MS = 8_000;

/**
 * The manager yields to the event loop after opening this many sessions. One read barrier can release many of them, and
 * a new node takes a pass over the endpoints of its node's networks. The other nodes' heartbeats must not wait for all of those.
 */
export const SESSIONS_BETWEEN_YIELDS = 32;

export const NO_CONTACT = 'this manager has no contact with a leader';

type OpenRequest = Extract<AgentMessage, { kind: 'openSession' }>;

/** The state of one accepted connection. */
interface Client {
  readonly connection: ManagerConnection;
  readonly peer: Peer;
  phase:
    | { readonly kind: 'new' }
    | { readonly kind: 'opening'; readonly earlyMessages: AgentMessage[] }
    | { readonly kind: 'open'; readonly session: Session };
  isClosed: boolean;
}

export interface ConnectionAcceptorOptions extends DispatcherOptions {
  readonly sessionManager: SessionManager;
  readonly queue: AdmissionQueue;
  /** Resolves when the store has recorded the node's session. */
  readonly registered: (nodeId: NodeId) => Promise<void>;
  readonly isRunning: () => boolean;
}

/** Handles a connection until it has a session. It enforces limits, authorizes the node and serves join requests. */
export class ConnectionAcceptor {
  readonly #options: ConnectionAcceptorOptions;
  readonly #registrations = new Map<NodeId, { count: number; openedAt: Instant }>();
  #connectionCount = 0;
  #sessionsSinceYield = 0;
  #yield: Promise<void> | undefined;

  constructor(options: ConnectionAcceptorOptions) {
    this.#options = options;
  }

  accept(connection: ManagerConnection, peer: Peer): void {
    const { clock, sessionManager, isRunning } = this.#options;
    if (!isRunning() || this.#connectionCount >= MAX_CONNECTIONS) {
      reject(connection, isRunning() ? 'too many agents are connected to this manager' : NO_CONTACT);
      return;
    }
    this.#connectionCount++;
    const client: Client = { connection, peer, phase: { kind: 'new' }, isClosed: false };
    const timeoutMs = OPEN_TIMEOUT_MS + this.#options.load.extraTimeoutMs;
    const cancelTimeout = clock.after(timeoutMs, () => {
      if (client.phase.kind !== 'open') reject(connection, `no session was opened within ${formatMs(timeoutMs)}`);
    });
    connection.onMessage((message) => this.#onMessage(client, message));
    connection.onClose((_reason, isHostAlive) => {
      client.isClosed = true;
      cancelTimeout();
      this.#connectionCount--;
      if (client.phase.kind === 'open') sessionManager.onConnectionClosed(client.phase.session, isHostAlive);
    });
  }

  resetRateLimit(nodeId: NodeId): void {
    this.#registrations.delete(nodeId);
  }

  resetAllRateLimits(): void {
    this.#registrations.clear();
  }

  #onMessage(client: Client, message: AgentMessage): void {
    const { connection, phase } = client;
    try {
      if (phase.kind === 'open') this.#options.sessionManager.onMessage(phase.session, message);
      else if (phase.kind === 'new') this.#onRequest(client, message);
      else if (phase.earlyMessages.push(message) > MAX_EARLY_MESSAGES) reject(connection, 'session invalid');
    } catch (error) {
      this.#onError(client, message, error);
    }
  }

  /** Handles a message before a session exists. A node that has joined opens its session on a new connection. */
  #onRequest(client: Client, message: AgentMessage): void {
    const { admission, log } = this.#options;
    const { connection, peer } = client;
    if (message.kind === 'openSession') void this.#admit(client, message);
    else if (message.kind === 'trustRequest') connection.send(admission.trust());
    else if (message.kind === 'join')
      admission
        .join(message, peer.address)
        .then((response) => {
          connection.send(response);
          connection.close('request completed');
        })
        .catch((error: unknown) => {
          log.error({ address: peer.address, error: messageOf(error) }, 'failed to respond to join request');
          connection.close("the manager failed to handle the request; see the manager's log for details");
        });
    else reject(connection, 'session invalid');
  }

  async #admit(client: Client, request: OpenRequest): Promise<void> {
    const { view, queue, registered, load } = this.#options;
    const earlyMessages: AgentMessage[] = [];
    client.phase = { kind: 'opening', earlyMessages };
    const nodeId = client.peer.nodeId ?? request.nodeId;
    const turn = needsSteadySession(view, nodeId) ? IMMEDIATE_TURN : await queue.enter(nodeId);
    if (turn.kind === 'deferred') {
      this.#defer(client.connection, turn.retryAfterMs);
      return;
    }
    if (!client.isClosed) await this.#handshake(client, request, earlyMessages);
    const isAbandoned = client.isClosed && load.extraTimeoutMs >= AGENTS_GIVE_UP_MS;
    if (isAbandoned && view.get('node', nodeId) !== undefined) queue.expect(nodeId);
    await registered(nodeId);
    turn.release();
  }

  /** Sends an agent its retry delay. It retries with this manager, because another one would cost a TLS handshake. */
  #defer(connection: ManagerConnection, afterMs: number): void {
    const { nodeId: manager, load } = this.#options;
    const reason = 'this manager is busy admitting other nodes';
    const retry = { manager, afterMs };
    connection.send({ kind: 'sessionEnded', reason, removed: false, retry, extraTimeoutMs: load.extraTimeoutMs });
    connection.close(reason);
  }

  async #handshake(client: Client, request: OpenRequest, earlyMessages: readonly AgentMessage[]): Promise<void> {
    // The node may have joined, or received assignments, through entries that this manager has not applied yet.
    const [barrier] = await Promise.allSettled([this.#options.caughtUp()]);
    while (this.#sessionsSinceYield >= SESSIONS_BETWEEN_YIELDS) await this.#yieldOnce();
    if (client.isClosed) return;
    this.#sessionsSinceYield++;
    if (barrier.status === 'rejected') {
      reject(client.connection, NO_CONTACT);
      return;
    }
    try {
      const session = this.#openSession(client, request);
      if (session === undefined) return;
      client.phase = { kind: 'open', session };
    } catch (error) {
      this.#onError(client, request, error);
      return;
    }
    for (const message of earlyMessages) this.#onMessage(client, message);
  }

  /** Resolves in a later event loop turn. All callers share one wait, and resume in the order in which they called. */
  #yieldOnce(): Promise<void> {
    this.#yield ??= this.#options.nextTurn().then(() => {
      this.#yield = undefined;
      this.#sessionsSinceYield = 0;
    });
    return this.#yield;
  }

  /** Returns the new session, or `undefined` after rejecting the connection. */
  #openSession({ connection, peer }: Client, request: OpenRequest): Session | undefined {
    const { view, fence, admission, sessionManager, isRunning } = this.#options;
    const { nodeId, description, appliedFence, recordDigests } = request;
    const deny = (error: RucheError): undefined => {
      admission.rejections.record({ nodeId: peer.nodeId ?? nodeId, address: peer.address ?? '' }, error);
      return reject(connection, error.message);
    };
    if (!isRunning()) return reject(connection, NO_CONTACT);
    if (peer.nodeId !== undefined && peer.nodeId !== nodeId)
      return deny(managerError('session-node-mismatch', { nodeId: peer.nodeId, other: nodeId }));
    const node = view.get('node', nodeId);
    if (node === undefined) return reject(connection, `node ${nodeId} is not part of this swarm any more`, fence());
    const versionError = featureLevelError(view.cluster()?.Internal, rucheVersionOf(description));
    if (versionError !== undefined) return deny(versionError);
    const bootId = request.bootId.slice(0, MAX_BOOT_ID_LENGTH);
    if (this.#isDuplicateNode(node, bootId)) return deny(managerError('session-duplicate-node', { nodeId }));
    if (!this.#allowRegistration(nodeId)) return deny(managerError('sessions-too-many', { nodeId }));
    const address = request.address ?? peer.address;
    const heldRecords = appliedFence && recordDigests && { index: appliedFence.index, digests: recordDigests };
    const details = { connection, bootId, description, address, heldRecords };
    return sessionManager.open(node, details, peer.address);
  }

  /**
   * Whether another host with the same node ID has a session with another manager. A rebooted host also has a new boot
   * ID. Its previous manager accepts it immediately, and the other managers accept it once the old session has timed
   * out.
   */
  #isDuplicateNode({ Internal: { SessionOwner, BootID } }: Node, bootId: string): boolean {
    return (
      SessionOwner !== undefined && SessionOwner !== this.#options.nodeId && BootID !== undefined && BootID !== bootId
    );
  }

  /** Counts an attempt to open a session, and returns whether it is within the rate limit. */
  #allowRegistration(nodeId: NodeId): boolean {
    const now = this.#options.uptimeNow();
    const recent = this.#registrations.get(nodeId);
    if (recent === undefined || now - recent.openedAt > REGISTRATION_WINDOW_MS) {
      this.#registrations.set(nodeId, { count: 1, openedAt: now });
      return true;
    }
    if (++recent.count > MAX_REGISTRATIONS) return false;
    recent.openedAt = now;
    return true;
  }

  /** Closes only the affected connection, so that a message from one node cannot crash the manager. */
  #onError({ connection, phase }: Client, { kind }: AgentMessage, error: unknown): void {
    const nodeId = phase.kind === 'open' ? phase.session.nodeId : undefined;
    this.#options.log.error({ kind, nodeId, error: messageOf(error) }, 'failed to handle agent message');
    connection.close(`the manager failed to handle a message of kind ${kind}; see the manager's log for details`);
  }
}

/** Closes a connection with a reason. A `fence` also informs the agent that its node was removed. */
function reject(connection: ManagerConnection, reason: string, fence?: Fence): undefined {
  const removed = fence !== undefined;
  connection.send({ kind: 'sessionEnded', reason, removed, ...(fence === undefined ? {} : { fence }) });
  connection.close(reason);
}
