import { assert, type Cancel, type Clock, messageOf, RucheError } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import type { Said } from '../../protocol/agent-methods.ts';
import type { Stream } from '../streams/message-stream.ts';
import type { Connection } from './transport.ts';

/** How long the last words may take to be read before the stream is given up, ms. */
const CLOSE_TIMEOUT_MS = 5_000;
/** Output that waits for its stream to open; a manager grants a session fewer. */
const MAX_EARLY_OUTPUT = 4096;

const PEER_GONE = 'the other side closed the connection';

interface Kind {
  readonly kind: string;
}

export interface StreamConnectionOptions<Send extends Kind, Receive extends Kind> {
  readonly stream: Stream<Said<Send>, Said<Receive>>;
  readonly clock: Clock;
  /** Where bulk messages go: opened with the first of them. */
  readonly output?: {
    readonly takes: (message: Send) => boolean;
    readonly open: () => Promise<Stream<Said<Send>, undefined>>;
  };
  /** Says what is wrong with a message besides its form; that closes the connection. */
  readonly check?: (message: Receive) => string | undefined;
}

/** A connection between agent and manager over streams: to both ends the same as a socket of its own. */
export class StreamConnection<Send extends Kind, Receive extends Kind> implements Connection<Send, Receive> {
  readonly #options: StreamConnectionOptions<Send, Receive>;
  #output: { stream: Stream<Said<Send>, undefined> | undefined; readonly early: Send[] } | undefined;
  #messageListener: ((message: Receive) => void) | undefined;
  #closeListener: ((reason: string) => void) | undefined;
  #closeReason: string | undefined;
  readonly #inputs: Stream<never, Said<Receive>>[] = [];
  #cancelTimeout: Cancel = () => undefined;

  constructor(options: StreamConnectionOptions<Send, Receive>) {
    this.#options = options;
    options.stream.closed.then((why) => {
      this.#cancelTimeout();
      // What came before is read first, by who listens.
      if (this.#messageListener === undefined) this.#end(why === undefined ? PEER_GONE : why.message);
    });
    this.#inputs.push(options.stream);
  }

  /** Messages that come on a stream beside the first one. */
  join(stream: Stream<never, Said<Receive>>): void {
    if (this.#closeReason !== undefined) stream.reset(rpcError('stream-ended', { name: 'the session' }));
    else if (this.#messageListener === undefined) this.#inputs.push(stream);
    else this.#listen(stream);
  }

  send(message: Send): void {
    if (this.#closeReason !== undefined) return;
    if (this.#options.output?.takes(message) === true) this.#sendOutput(message);
    else if (!this.#options.stream.trySend(message)) this.#cut('too much was waiting: the receiver does not keep up');
  }

  backlog(): Promise<void> | undefined {
    return this.#options.stream.backlog();
  }

  arrivedBytes(): number {
    return this.#options.stream.arrivedBytes;
  }

  onMessage(listener: (message: Receive) => void): void {
    assert(this.#messageListener === undefined, 'a connection has one message listener');
    this.#messageListener = listener;
    for (const input of this.#inputs.splice(0)) this.#listen(input);
  }

  onClose(listener: (reason: string) => void): void {
    assert(this.#closeListener === undefined, 'a connection has one close listener');
    this.#closeListener = listener;
    if (this.#closeReason !== undefined) this.#tellClosed(this.#closeReason);
  }

  close(reason: string): void {
    if (this.#closeReason !== undefined) return;
    const { stream, clock } = this.#options;
    const why = rpcError('peer-disconnected', { reason });
    if (stream.trySend({ closed: reason })) {
      stream.end();
      this.#cancelTimeout = clock.after(CLOSE_TIMEOUT_MS, () => stream.reset(why));
    } else stream.reset(why);
    // What the other side still says is read and dropped, so that it can come to its end.
    if (this.#messageListener === undefined) this.onMessage(() => undefined);
    this.#end(reason);
  }

  async #listen(stream: Stream<never, Said<Receive>>): Promise<void> {
    try {
      for await (const said of stream) this.#take(said);
      // The other side of the session has ended; output may end before.
      if (stream === this.#options.stream) this.#end(PEER_GONE);
    } catch (error) {
      if (error instanceof RucheError) this.#cut(messageOf(error));
      else throw error;
    }
  }

  #take(said: Said<Receive>): void {
    if (this.#closeReason !== undefined) return;
    if ('closed' in said) {
      this.#options.stream.end();
      this.#end(said.closed);
      return;
    }
    const problem = this.#options.check?.(said);
    if (problem === undefined) this.#messageListener?.(said);
    else this.close(problem);
  }

  #sendOutput(message: Send): void {
    const { output } = this.#options;
    if (this.#output === undefined) {
      this.#output = { stream: undefined, early: [] };
      output?.open().then(
        (stream) => this.#openOutput(stream),
        (error) => this.#cut(messageOf(error)),
      );
    }
    const { stream, early } = this.#output;
    if (stream === undefined) early.push(message);
    if (early.length > MAX_EARLY_OUTPUT || stream?.trySend(message) === false)
      this.#cut('too much output was waiting: the receiver does not keep up');
  }

  #openOutput(stream: Stream<Said<Send>, undefined>): void {
    const early = this.#output?.early.splice(0) ?? [];
    this.#output = { stream, early: [] };
    if (this.#closeReason !== undefined) this.#dropOutput();
    for (const message of early) if (!stream.trySend(message)) this.#cut('too much output was waiting');
    stream.closed.then((why) => {
      if (why !== undefined) this.#cut(why.message);
    });
  }

  #dropOutput(): void {
    this.#output?.stream?.reset(rpcError('stream-ended', { name: 'the session' }));
  }

  #cut(reason: string): void {
    this.#options.stream.reset(rpcError('peer-disconnected', { reason }));
    this.#end(reason);
  }

  #end(reason: string): void {
    if (this.#closeReason !== undefined) return;
    this.#closeReason = reason;
    this.#dropOutput();
    if (this.#closeListener !== undefined) this.#tellClosed(reason);
  }

  #tellClosed(reason: string): void {
    // Never within the call that closed it.
    queueMicrotask(() => this.#closeListener?.(reason));
  }
}
