import { assert, type Cancel, type Clock, messageOf, RucheError } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import type { Envelope } from '../../protocol/agent-methods.ts';
import { type CloseListener, PEER_CLOSED } from '../link.ts';
import type { Stream } from '../streams/message-stream.ts';
import type { Connection } from './transport.ts';

/** How long the peer has to read the close message before the stream is reset, in milliseconds. */
const CLOSE_TIMEOUT_MS = 5_000;
/** The limit of log messages that wait for their stream to open. A manager grants a session less credit than this. */
const MAX_PENDING_OUTPUT = 4096;

interface HasKind {
  readonly kind: string;
}

export interface StreamConnectionOptions<Send extends HasKind, Receive extends HasKind> {
  readonly stream: Stream<Envelope<Send>, Envelope<Receive>>;
  readonly clock: Clock;
  /** A separate stream for bulk messages, opened when the first one is sent. */
  readonly output?: {
    readonly accepts: (message: Send) => boolean;
    readonly open: () => Promise<Stream<Envelope<Send>, undefined>>;
  };
  /** Validates a message beyond its schema. Returning a problem closes the connection. */
  readonly check?: (message: Receive) => string | undefined;
}

/** A connection between an agent and a manager over RPC streams. To both ends it behaves like a dedicated socket. */
export class StreamConnection<Send extends HasKind, Receive extends HasKind> implements Connection<Send, Receive> {
  readonly #options: StreamConnectionOptions<Send, Receive>;
  #output: { stream: Stream<Envelope<Send>, undefined> | undefined; readonly pending: Send[] } | undefined;
  #messageListener: ((message: Receive) => void) | undefined;
  #closeListener: CloseListener | undefined;
  #closeReason: string | undefined;
  #isHostAlive = false;
  readonly #inputs: Stream<never, Envelope<Receive>>[] = [];
  #cancelTimeout: Cancel = () => undefined;

  constructor(options: StreamConnectionOptions<Send, Receive>) {
    this.#options = options;
    void options.stream.closed.then((cause) => {
      this.#cancelTimeout();
      // If there is a listener, it reads the remaining messages first and then closes the connection.
      if (this.#messageListener === undefined)
        this.#markClosed(cause?.message ?? PEER_CLOSED, cause === undefined || showsLiveHost(cause));
    });
    this.#inputs.push(options.stream);
  }

  /** Adds another stream of incoming messages. */
  addInput(stream: Stream<never, Envelope<Receive>>): void {
    if (this.#closeReason !== undefined) stream.reset(rpcError('stream-ended', { name: 'the session' }));
    else if (this.#messageListener === undefined) this.#inputs.push(stream);
    else void this.#listen(stream);
  }

  send(message: Send): void {
    if (this.#closeReason !== undefined) return;
    if (this.#options.output?.accepts(message) === true) this.#sendOutput(message);
    else if (!this.#options.stream.trySend(message)) this.#abort('the receiver is too slow: the send queue is full');
  }

  backlog(): Promise<void> | undefined {
    return this.#options.stream.backlog();
  }

  receivedBytes(): number {
    return this.#options.stream.receivedBytes;
  }

  expectMessageEvery(intervalMs: number): void {
    this.#options.stream.expectMessageEvery(intervalMs);
  }

  onMessage(listener: (message: Receive) => void): void {
    assert(this.#messageListener === undefined, 'the message listener is already set');
    this.#messageListener = listener;
    for (const input of this.#inputs.splice(0)) void this.#listen(input);
  }

  onClose(listener: CloseListener): void {
    assert(this.#closeListener === undefined, 'the close listener is already set');
    this.#closeListener = listener;
    if (this.#closeReason !== undefined) this.#notifyClosed(this.#closeReason);
  }

  close(reason: string): void {
    if (this.#closeReason !== undefined) return;
    const { stream, clock } = this.#options;
    const cause = rpcError('peer-disconnected', { reason });
    if (stream.trySend({ closed: reason })) {
      stream.end();
      this.#cancelTimeout = clock.after(CLOSE_TIMEOUT_MS, () => stream.reset(cause));
    } else stream.reset(cause);
    // Read and discard the peer's remaining messages, so that it can end its side of the stream.
    if (this.#messageListener === undefined) this.onMessage(() => undefined);
    this.#markClosed(reason);
  }

  async #listen(stream: Stream<never, Envelope<Receive>>): Promise<void> {
    try {
      for await (const envelope of stream) this.#handleEnvelope(envelope);
      // Only the end of the session stream closes the connection. The log stream may end earlier.
      if (stream === this.#options.stream) this.#markClosed(PEER_CLOSED, true);
    } catch (error) {
      if (error instanceof RucheError) this.#abort(messageOf(error), showsLiveHost(error));
      else throw error;
    }
  }

  #handleEnvelope(envelope: Envelope<Receive>): void {
    if (this.#closeReason !== undefined) return;
    if ('closed' in envelope) {
      this.#options.stream.end();
      this.#markClosed(envelope.closed);
      return;
    }
    const problem = this.#options.check?.(envelope);
    if (problem === undefined) this.#messageListener?.(envelope);
    else this.close(problem);
  }

  #sendOutput(message: Send): void {
    const { output } = this.#options;
    if (this.#output === undefined) {
      this.#output = { stream: undefined, pending: [] };
      output?.open().then(
        (stream) => this.#openOutput(stream),
        (error) => this.#abort(messageOf(error), showsLiveHost(error)),
      );
    }
    const { stream, pending } = this.#output;
    if (stream === undefined) pending.push(message);
    if (pending.length > MAX_PENDING_OUTPUT || stream?.trySend(message) === false)
      this.#abort('the receiver is too slow: the log queue is full');
  }

  #openOutput(stream: Stream<Envelope<Send>, undefined>): void {
    const pending = this.#output?.pending.splice(0) ?? [];
    this.#output = { stream, pending: [] };
    if (this.#closeReason !== undefined) this.#dropOutput();
    for (const message of pending) if (!stream.trySend(message)) this.#abort('the log queue is full');
    void stream.closed.then((cause) => {
      if (cause !== undefined) this.#abort(cause.message, showsLiveHost(cause));
    });
  }

  #dropOutput(): void {
    this.#output?.stream?.reset(rpcError('stream-ended', { name: 'the session' }));
  }

  #abort(reason: string, isHostAlive = false): void {
    this.#options.stream.reset(rpcError('peer-disconnected', { reason }));
    this.#markClosed(reason, isHostAlive);
  }

  #markClosed(reason: string, isHostAlive = false): void {
    if (this.#closeReason !== undefined) return;
    this.#closeReason = reason;
    this.#isHostAlive = isHostAlive;
    this.#dropOutput();
    if (this.#closeListener !== undefined) this.#notifyClosed(reason);
  }

  #notifyClosed(reason: string): void {
    // Never call the listener synchronously from the call that closed the connection.
    queueMicrotask(() => this.#closeListener?.(reason, this.#isHostAlive));
  }
}

function showsLiveHost(error: unknown): boolean {
  return error instanceof RucheError && error.code === 'connection-lost' && error.params.isHostAlive === true;
}
