import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Channel, Clock } from '../../base/index.ts';
import { networkError } from '../errors.ts';
import { type NetdReply, type NetdRequest, socketChannel } from './protocol.ts';

/** netd is considered stuck if it does not respond within this time. Its slowest request is starting a successor. */
const RESPONSE_TIMEOUT_MS = 10_000;

type LogReply = Extract<NetdReply, { readonly kind: 'log' }>;

export interface NetdConnectionOptions {
  readonly clock: Clock;
  readonly onLog: (entry: LogReply) => void;
  readonly onClose: (connection: NetdConnection) => void;
}

/** A daemon's connection to netd. */
export class NetdConnection {
  /** The ID of the program version that netd is running. */
  program = '';
  readonly #socket: Socket;
  readonly #channel: Channel<NetdRequest, NetdReply>;
  readonly #options: NetdConnectionOptions;
  /** The pending requests, in the order of their responses. The first entry waits for `hello`. */
  readonly #pending: PromiseWithResolvers<readonly string[]>[] = [];

  private constructor(socket: Socket, options: NetdConnectionOptions) {
    this.#socket = socket;
    this.#options = options;
    this.#channel = socketChannel(socket);
    let reason = 'the connection was closed';
    socket.on('error', (error) => {
      reason = error.message;
    });
    socket.on('close', () => {
      for (const { reject } of this.#pending.splice(0)) reject(networkError('netd-failed', { reason }));
      options.onClose(this);
    });
    this.#channel.listen((reply) => this.#handleReply(reply));
  }

  /** Connects to netd. Resolves with `undefined` if no process is listening on the socket. */
  static async open(path: string, options: NetdConnectionOptions): Promise<NetdConnection | undefined> {
    const socket = connect(path);
    try {
      await once(socket, 'connect');
    } catch {
      return undefined;
    }
    const connection = new NetdConnection(socket, options);
    await connection.#waitForReply();
    return connection;
  }

  /** Sends a request. Resolves when it is complete, with the ports that netd could not bind. */
  request(message: NetdRequest): Promise<readonly string[]> {
    this.#channel.post(message);
    return this.#waitForReply();
  }

  close(): void {
    this.#socket.destroy();
  }

  #waitForReply(): Promise<readonly string[]> {
    const pending = Promise.withResolvers<readonly string[]>();
    this.#pending.push(pending);
    const error = networkError('netd-failed', { reason: 'the request timed out' });
    const cancel = this.#options.clock.after(RESPONSE_TIMEOUT_MS, () => this.#socket.destroy(error));
    return pending.promise.finally(cancel);
  }

  #handleReply(reply: NetdReply): void {
    if (reply.kind === 'log') {
      this.#options.onLog(reply);
      return;
    }
    const pending = this.#pending.shift();
    if (reply.kind === 'hello') this.program = reply.program;
    const { error: reason, portsInUse = [] } = reply.kind === 'done' ? reply : {};
    if (reason === undefined) pending?.resolve(portsInUse);
    else pending?.reject(networkError('netd-failed', { reason }));
  }
}
