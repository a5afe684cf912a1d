import type { Clock, Random, RucheError } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';
import { rpcError } from '../../errors.ts';
import type { CallMethod, StreamMethod } from '../../protocol/method.ts';
import type { Schedule } from '../agent/memory-transport.ts';
import { type ChannelKind, type Hello, localVersions, type Versions } from '../framing/hello.ts';
import type { CallContext, CallOptions } from '../streams/calls.ts';
import type { Stream } from '../streams/message-stream.ts';
import type { Session } from '../streams/session.ts';
import { Connections, type Target } from './connections.ts';
import type { Authorizer, Network, PeerLink, Remote } from './network.ts';
import { type RejectionEvent, RejectionLog } from './rejection-log.ts';
import { type Admitted, Services } from './services.ts';
import { waitFor } from './wait-for.ts';

/** The default timeout for opening a stream, in milliseconds. */
const OPEN_TIMEOUT_MS = 10_000;

export interface PeersOptions {
  /** This node's ID. Absent on a host that is joining. */
  readonly nodeId?: NodeId;
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  /** Defers a callback until the pending I/O of this event loop iteration has been handled, like `setImmediate`. */
  readonly soon: Schedule;
  /** Returns the current role of a certificate's owner. It runs for each call, so it must be cheap. */
  readonly authorize: Authorizer;
  /**
   * Brings the state that `authorize` reads up to date, and never rejects. It is awaited before rejecting a peer that
   * has a certificate from this cluster.
   */
  readonly catchUp?: () => Promise<void>;
  /** Returns a node's `host:port`, or `undefined` if the node does not listen or its address is unknown. */
  readonly addressOf: (nodeId: NodeId) => string | undefined;
  readonly onRejected: (event: RejectionEvent) => void;
  /** Called when a handler throws anything but a `RucheError`, which indicates a bug. */
  readonly onFailed: (method: string, error: unknown) => void;
  readonly versions?: Versions;
}

/**
 * The RPC client and server of a node. Calls and streams work in both directions, regardless of which side dialed. Each
 * peer has a control and a bulk connection, which are opened on demand and reused. Every call is authorized separately.
 */
export class Peers {
  readonly #clock: Clock;
  readonly #services: Services;
  readonly #rejections: RejectionLog;
  readonly #connections: Connections;
  readonly #catchUp: PeersOptions['catchUp'];

  constructor(options: PeersOptions) {
    const { clock, authorize, onRejected, onFailed, nodeId, versions = localVersions } = options;
    this.#clock = clock;
    this.#catchUp = options.catchUp;
    this.#services = new Services(authorize);
    this.#rejections = new RejectionLog(clock, onRejected);
    const logRejection = (remote: Remote, method: string | undefined, error: RucheError): void => {
      this.#rejections.record({ nodeId: remote.certificate?.nodeId, address: remote.address, method }, error);
    };
    const admit = (name: string, channel: ChannelKind, remote: Remote): Admitted => {
      const admitted = this.#services.admit(name, channel, remote);
      // A removed node is admitted so that it learns of its removal, but the attempt is logged.
      if (admitted.from.caller === 'removed')
        logRejection(remote, name, rpcError('peer-removed', { nodeId: admitted.from.nodeId ?? 'unknown' }));
      return admitted;
    };
    this.#connections = new Connections({
      ...options,
      nodeId,
      versions,
      host: {
        admit,
        authorize: (remote) => this.#services.authorize(remote),
        catchUpIfStale: (remote) => this.catchUpIfStale(remote),
        onRejected: (session, method, error) => logRejection(this.#connections.remoteOf(session), method, error),
        onFailed,
      },
    });
  }

  /** Registers the handler of a unary method. A `RucheError` from the handler is returned to the caller. */
  handleCall<Request, Response>(
    method: CallMethod<Request, Response>,
    handle: (request: Request, context: CallContext) => Response | Promise<Response>,
  ): void {
    this.#services.add({ method, handle });
  }

  /** Registers the handler of a streaming method. The stream is reset if it rejects, and stays open if it returns. */
  handleStream<Request, Up, Down>(
    method: StreamMethod<Request, Up, Down>,
    handle: (stream: Stream<Down, Up>, request: Request, context: CallContext) => void | Promise<void>,
  ): void {
    const service = {
      method,
      handle: (request: Request, context: CallContext, stream: Stream<Down, Up>) => handle(stream, request, context),
    };
    this.#services.add(service);
  }

  /**
   * Calls a method on the target.
   *
   * Rejects with the handler's error, with `peer-unreachable` if the request was never sent, or with `queue-full` if
   * too many calls are in flight. After a lost connection, a timeout or a cancellation, the call may or may not have
   * been executed.
   */
  call<Request, Response>(
    target: Target,
    method: CallMethod<Request, Response>,
    request: Request,
    options: CallOptions = {},
  ): Promise<Response> {
    const session = this.#connections.current(target, method.channel);
    if (session !== undefined) return session.call(method, request, options);
    return this.#connectAndCall(target, method, request, options);
  }

  /** Opens a stream. Rejects like `call` if the target is unreachable. The target's errors arrive on the stream. */
  async open<Request, Up, Down>(
    target: Target,
    method: StreamMethod<Request, Up, Down>,
    request: Request,
    { timeoutMs = OPEN_TIMEOUT_MS, signal }: CallOptions = {},
  ): Promise<Stream<Up, Down>> {
    const session = await this.#connect(target, method, { timeoutMs, signal });
    return session.open(method, request);
  }

  /**
   * Returns a promise to await before using a connection if local state disagrees with the peer's certificate. This
   * node may not have seen the peer, its new certificate or its new role yet.
   */
  catchUpIfStale(remote: Remote): Promise<void> | undefined {
    return this.#services.mayBeStale(remote) ? this.#catchUp?.() : undefined;
  }

  /**
   * Handles a connection from a listener. Nothing is read until local state has caught up enough to authorize the peer.
   *
   * @param onAuthenticated Called if the peer is a node of this cluster.
   */
  handleConnection(peerLink: PeerLink, onAuthenticated: () => void): void {
    const add = (): void => {
      const role = this.#services.authorize(peerLink.remote);
      if (role === 'manager' || role === 'worker') onAuthenticated();
      this.addConnection(peerLink);
    };
    const catchingUp = this.catchUpIfStale(peerLink.remote);
    if (catchingUp === undefined) add();
    else void catchingUp.then(add);
  }

  /** Adds an incoming connection without waiting for local state to catch up. */
  addConnection(peerLink: PeerLink): Session {
    return this.#connections.accept(peerLink);
  }

  /** Logs a connection that was rejected before it sent any frame. `address` has no port. */
  recordRejection(address: string, error: RucheError): void {
    this.#rejections.record({ address }, error);
  }

  /** Opens the control connection to a node ahead of its use. A failure is left for the first call to report. */
  preconnect(nodeId: NodeId): void {
    this.#connections.connect(nodeId, 'control').catch(() => undefined);
  }

  /** From now on, closes a control connection that this side has opened to the node once it is no longer used. */
  closeWhenIdle(nodeId: NodeId): void {
    this.#connections.closeWhenIdle(nodeId);
  }

  /** Immediately closes all connections to a node, with their calls and streams. A reconnect is authorized again. */
  disconnect(nodeId: NodeId, reason: string): void {
    this.#connections.disconnect(nodeId, rpcError('peer-disconnected', { reason }));
  }

  /** Closes the node's connections that `authorize` now rejects. Call it when the node's certificate has changed. */
  disconnectUnauthorized(nodeId: NodeId): void {
    this.#connections.disconnectUnauthorized(nodeId);
  }

  /** Authorizes all open connections again. Call it when the state that `authorize` reads has changed. */
  reauthorize(): void {
    this.#connections.reauthorize(
      rpcError('peer-disconnected', {
        reason: 'the node was removed or demoted, or its certificate was replaced',
      }),
    );
  }

  /** Closes connections so that they reopen with this node's new certificate. Their calls and streams fail. */
  renew(): void {
    this.#connections.renew(rpcError('peer-renewed'));
  }

  /** The number of open connections, including unauthenticated ones. */
  get connectionCount(): number {
    return this.#connections.count;
  }

  /** Returns the node's hello, or `undefined` if it is not connected. */
  helloOf(target: Target): Hello | undefined {
    return this.#connections.current(target, 'control')?.hello;
  }

  /** Returns the peer of the control connection, or `undefined` if there is no such connection. */
  remoteOf(target: Target): Remote | undefined {
    const session = this.#connections.current(target, 'control');
    return session && this.#connections.remoteOf(session);
  }

  close(reason: string): void {
    this.#connections.close(rpcError('peer-disconnected', { reason }));
    this.#rejections.stop();
  }

  async #connectAndCall<Request, Response>(
    target: Target,
    method: CallMethod<Request, Response>,
    request: Request,
    { timeoutMs = method.timeoutMs, signal }: CallOptions,
  ): Promise<Response> {
    const startedAt = this.#clock.now();
    const session = await this.#connect(target, method, { timeoutMs, signal });
    const remainingMs = Math.max(1, timeoutMs - (this.#clock.now() - startedAt));
    return session.call(method, request, { timeoutMs: remainingMs, signal });
  }

  #connect(
    target: Target,
    { name, channel }: { readonly name: string; readonly channel: ChannelKind },
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal | undefined },
  ): Promise<Session> {
    return waitFor(this.#connections.connect(target, channel), { clock: this.#clock, timeoutMs, signal, what: name });
  }
}
