import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Clock, Line } from '../../base/index.ts';
import { networkError } from '../errors.ts';
import { lineOver, type Order, type Reply } from './protocol.ts';

/** A keeper that says nothing for so long hangs, ms. The longest that it is busy is while it starts another one. */
const PATIENCE_MS = 10_000;

type Note = Extract<Reply, { readonly kind: 'note' }>;

export interface KeeperLinkOptions {
  readonly clock: Clock;
  readonly onNote: (note: Note) => void;
  readonly onEnd: (link: KeeperLink) => void;
}

/** A daemon's connection to its keeper. */
export class KeeperLink {
  /** Names what the keeper runs. */
  program = '';
  readonly #socket: Socket;
  readonly #line: Line<Order, Reply>;
  readonly #options: KeeperLinkOptions;
  /** In the order of the answers that they wait for; the first is that of the greeting. */
  readonly #waiting: PromiseWithResolvers<readonly string[]>[] = [];

  private constructor(socket: Socket, options: KeeperLinkOptions) {
    this.#socket = socket;
    this.#options = options;
    this.#line = lineOver(socket);
    let why = 'it ended';
    socket.on('error', (error) => {
      why = error.message;
    });
    socket.on('close', () => {
      for (const { reject } of this.#waiting.splice(0)) reject(networkError('network-keeper-failed', { why }));
      options.onEnd(this);
    });
    this.#line.listen((reply) => this.#take(reply));
  }

  /** `undefined` where nobody listens. */
  static async open(path: string, options: KeeperLinkOptions): Promise<KeeperLink | undefined> {
    const socket = connect(path);
    try {
      await once(socket, 'connect');
    } catch {
      return undefined;
    }
    const link = new KeeperLink(socket, options);
    await link.#answer();
    return link;
  }

  /** Resolves when the order is carried out, with the ports that could not be held. */
  ask(order: Order): Promise<readonly string[]> {
    this.#line.post(order);
    return this.#answer();
  }

  close(): void {
    this.#socket.destroy();
  }

  #answer(): Promise<readonly string[]> {
    const waiting = Promise.withResolvers<readonly string[]>();
    this.#waiting.push(waiting);
    const error = networkError('network-keeper-failed', { why: 'it hangs' });
    const cancel = this.#options.clock.after(PATIENCE_MS, () => this.#socket.destroy(error));
    return waiting.promise.finally(cancel);
  }

  #take(reply: Reply): void {
    if (reply.kind === 'note') {
      this.#options.onNote(reply);
      return;
    }
    const waiting = this.#waiting.shift();
    if (reply.kind === 'hello') this.program = reply.program;
    const { error: why, taken = [] } = reply.kind === 'done' ? reply : {};
    if (why === undefined) waiting?.resolve(taken);
    else waiting?.reject(networkError('network-keeper-failed', { why }));
  }
}
