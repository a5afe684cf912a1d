import type { Clock, Random, RucheError } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';
import { rpcError } from '../../errors.ts';
import type { CallMethod, StreamMethod } from '../../protocol/method.ts';
import type { Schedule } from '../agent/memory-transport.ts';
import { type Hello, type Lane, ownVersions, type Versions } from '../framing/hello.ts';
import type { CallContext, CallOptions } from '../streams/calls.ts';
import type { Stream } from '../streams/message-stream.ts';
import type { Session } from '../streams/session.ts';
import { Connections, type Target } from './connections.ts';
import type { Arrival, Judge, Network, Remote } from './network.ts';
import { type RefusalEvent, RefusalLog } from './rejection-log.ts';
import { type Admitted, Services } from './services.ts';
import { until } from './until.ts';

/** How long a stream may take to be opened unless the caller says so, ms. */
const OPEN_TIMEOUT_MS = 10_000;

export interface PeersOptions {
  /** Of this node; absent on a machine that wants to join. */
  readonly nodeId?: NodeId;
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  /** Runs later in the same turn of the event loop, when what waits in it has had its say: `setImmediate`. */
  readonly soon: Schedule;
  /** What the node with this certificate is now. Asked for each call: to be cheap. */
  readonly judge: Judge;
  /**
   * Has `judge` know what the cluster knows now, where it goes by a state that may be behind; never rejects. Waited for before a node with a
   * certificate of the cluster is turned away.
   */
  readonly learn?: () => Promise<void>;
  /** Where a node listens, host and port; nothing where it does not, or is not known. */
  readonly addressOf: (nodeId: NodeId) => string | undefined;
  readonly onRefused: (event: RefusalEvent) => void;
  /** A handler threw what was no refusal: a bug. */
  readonly onFailed: (method: string, error: unknown) => void;
  readonly versions?: Versions;
}

/**
 * The other nodes, as far as this one talks to them: calls and streams both ways, whoever opened the connection. There is a control and
 * a bulk connection to each, opened when needed and kept. Who may call what is decided for each call.
 */
export class Peers {
  readonly #clock: Clock;
  readonly #services: Services;
  readonly #refusals: RefusalLog;
  readonly #connections: Connections;
  readonly #learn: PeersOptions['learn'];

  constructor(options: PeersOptions) {
    const { clock, judge, onRefused, onFailed, nodeId, versions = ownVersions } = options;
    this.#clock = clock;
    this.#learn = options.learn;
    this.#services = new Services(judge);
    this.#refusals = new RefusalLog(clock, onRefused);
    const note = (remote: Remote, method: string | undefined, why: RucheError): void => {
      this.#refusals.note({ nodeId: remote.certificate?.nodeId, address: remote.address, method }, why);
    };
    const admit = (name: string, lane: Lane, remote: Remote): Admitted => {
      const admitted = this.#services.admit(name, lane, remote);
      // It is let in to hear that it was removed, and to be seen.
      if (admitted.from.caller === 'removed')
        note(remote, name, rpcError('peer-removed', { nodeId: admitted.from.nodeId ?? 'unknown' }));
      return admitted;
    };
    this.#connections = new Connections({
      ...options,
      nodeId,
      versions,
      host: {
        admit,
        judge: (remote) => this.#services.judge(remote),
        know: (remote) => this.know(remote),
        refused: (session, method, why) => note(this.#connections.remoteOf(session), method, why),
        failed: onFailed,
      },
    });
  }

  /** Answers the calls of a method. What `handle` refuses the caller gets. */
  answer<Request, Answer>(
    method: CallMethod<Request, Answer>,
    handle: (request: Request, context: CallContext) => Answer | Promise<Answer>,
  ): void {
    this.#services.add({ method, handle });
  }

  /** Takes the streams of a method. A handler that rejects gives its stream up; one that is through leaves it open. */
  accept<Request, Up, Down>(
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
   * Calls a method there. Rejects with what it refused; with `peer-unreachable` when it was never asked; with `connection-lost`,
   * `deadline-passed` or `call-cancelled` when it may have done it; with `queue-full` when too much is under way.
   */
  call<Request, Answer>(
    target: Target,
    method: CallMethod<Request, Answer>,
    request: Request,
    options: CallOptions = {},
  ): Promise<Answer> {
    const session = this.#connections.current(target, method.lane);
    if (session !== undefined) return session.call(method, request, options);
    return this.#connectAndCall(target, method, request, options);
  }

  /** Opens a stream there. Rejects as `call` when it can't be reached; what it refuses is found on the stream. */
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
   * To be waited for, where it gives something, before a connection is taken: this node may be behind, and not know yet of the other one, of its
   * new certificate or of its role.
   */
  know(remote: Remote): Promise<void> | undefined {
    return this.#services.isInDoubt(remote) ? this.#learn?.() : undefined;
  }

  /**
   * Takes a connection that a listener brings, of which nothing is read before: once it is known whose it is, as far as that can be. `known` is
   * called where it is that of a node of the cluster.
   */
  take(arrival: Arrival, known: () => void): void {
    const arrive = (): void => {
      if (this.#isKnown(arrival.remote)) known();
      this.arrive(arrival);
    };
    const knowing = this.know(arrival.remote);
    if (knowing === undefined) arrive();
    else void knowing.then(arrive);
  }

  /** Takes a connection that another node, or a stranger, has opened. */
  arrive(arrival: Arrival): Session {
    return this.#connections.accept(arrival);
  }

  /** Tells of a connection from `address`, without port, that was refused before it could say anything. */
  noteRefused(address: string, why: RucheError): void {
    this.#refusals.note({ address }, why);
  }

  /** Ends all connections with a node and all that is open on them, at once. When it comes again it is what `roleOf` says then. */
  disconnect(nodeId: NodeId, reason: string): void {
    this.#connections.disconnect(nodeId, rpcError('peer-disconnected', { reason }));
  }

  /** To be called when a node has another certificate: ends what is open with those that `judge` refuses by now. */
  disconnectRefused(nodeId: NodeId): void {
    this.#connections.disconnectRefused(nodeId);
  }

  /** To be called when `judge` knows more than it did: what nodes have open was allowed by what it knew then. */
  reconsider(): void {
    this.#connections.reconsider(
      rpcError('peer-disconnected', {
        reason: 'the node was removed or demoted, or has another certificate now',
      }),
    );
  }

  /**
   * To be called when this node has a new certificate: its connections are opened anew with that. What is open on them is lost, as with
   * any connection.
   */
  renew(): void {
    this.#connections.renew(rpcError('peer-disconnected', { reason: 'it has a new certificate' }));
  }

  /** Open connections, of strangers too. */
  get connectionCount(): number {
    return this.#connections.count;
  }

  /** How a node introduced itself: versions, instance, time; nothing while it is not connected. */
  greetingOf(target: Target): Hello | undefined {
    return this.#connections.current(target, 'control')?.hello;
  }

  /** The other end of the control connection; nothing while there is none. */
  remoteOf(target: Target): Remote | undefined {
    const session = this.#connections.current(target, 'control');
    return session && this.#connections.remoteOf(session);
  }

  close(reason: string): void {
    this.#connections.close(rpcError('peer-disconnected', { reason }));
    this.#refusals.stop();
  }

  #isKnown(remote: Remote): boolean {
    const found = this.#services.judge(remote);
    return found === 'manager' || found === 'worker';
  }

  async #connectAndCall<Request, Answer>(
    target: Target,
    method: CallMethod<Request, Answer>,
    request: Request,
    { timeoutMs = method.timeoutMs, signal }: CallOptions,
  ): Promise<Answer> {
    const askedAt = this.#clock.now();
    const session = await this.#connect(target, method, { timeoutMs, signal });
    const leftMs = Math.max(1, timeoutMs - (this.#clock.now() - askedAt));
    return session.call(method, request, { timeoutMs: leftMs, signal });
  }

  #connect(
    target: Target,
    { name, lane }: { readonly name: string; readonly lane: Lane },
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal | undefined },
  ): Promise<Session> {
    return until(this.#connections.connect(target, lane), { clock: this.#clock, timeoutMs, signal, what: name });
  }
}
