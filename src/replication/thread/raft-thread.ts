import { MessageChannel, type Worker } from 'node:worker_threads';
import { deserializeError, type Line } from '../../base/index.ts';
import type { Resealable } from '../../ca/index.ts';
import type { NodeId } from '../../model/index.ts';
import { startHelperThread } from '../../os/index.ts';
import type { Peers } from '../../rpc/index.ts';
import { walError } from '../../wal/index.ts';
import { portLine } from '../ipc/channels.ts';
import type { StoreLine } from '../ipc/messages.ts';
import type { ManagerLog } from '../runtime.ts';
import type { Credentials, FromThread, KnownPeers, ThreadStart, ToThread } from './messages.ts';
import { takeRelayed } from './relay/relayed-link.ts';

export interface LogThreadOptions extends Omit<ThreadStart, 'ports'> {
  /** Take the connections that are not of the log. */
  readonly peers: Peers;
  readonly log: ManagerLog;
  /** Resolves when the state is as new as it can be. */
  readonly learn: () => Promise<void> | undefined;
  /** For this manager the node is none. */
  readonly onForbidden: (by: NodeId) => void;
  /** The process must end. */
  readonly onFatal: (error: Error) => void;
}

type Done = Extract<FromThread, { readonly kind: 'done' }>;
type Asking =
  | { readonly kind: 'change-key'; readonly dataKey: Uint8Array }
  | { readonly kind: 'needs-older-keys' | 'close-door' };

/** The thread of a manager's log, as the daemon drives it. See worker.ts for what it does. */
export class LogThread implements Resealable, Pick<Peers, 'disconnect' | 'disconnectRefused' | 'reconsider'> {
  /** For the manager: its log is at the other end. */
  readonly line: StoreLine;
  readonly #options: LogThreadOptions;
  readonly #worker: Worker;
  readonly #orders: Line<ToThread, FromThread>;
  readonly #asked = new Map<number, PromiseWithResolvers<Done>>();
  readonly #listening = Promise.withResolvers<void>();
  #lastTicket = 0;
  #isEnding = false;

  private constructor(options: LogThreadOptions) {
    const { peers, log: _log, learn: _learn, onForbidden: _onForbidden, onFatal, ...start } = options;
    this.#options = options;
    const [log, links, orders] = [new MessageChannel(), new MessageChannel(), new MessageChannel()];
    const ports = { log: log.port2, links: links.port2, orders: orders.port2 };
    this.line = portLine(log.port1);
    takeRelayed(portLine(links.port1), peers);
    this.#orders = portLine(orders.port1);
    this.#orders.listen((message) => this.#take(message));
    this.#worker = startHelperThread('raft', {
      workerData: { ports, ...start } satisfies ThreadStart,
      transferList: Object.values(ports),
    });
    this.#worker.on('error', onFatal);
    this.#worker.on('exit', (code) => {
      if (!this.#isEnding) onFatal(new Error(`the thread of the log ended with code ${code}`));
    });
  }

  /** Resolves when others can connect. Rejects with `rpc-listen-failed`, and leaves nothing running then. */
  static async start(options: LogThreadOptions): Promise<LogThread> {
    const thread = new LogThread(options);
    try {
      await thread.#listening.promise;
      return thread;
    } catch (error) {
      await thread.#end();
      throw error;
    }
  }

  know(known: KnownPeers): void {
    this.#orders.post({ kind: 'know', known });
  }

  disconnect(nodeId: NodeId, reason: string): void {
    this.#orders.post({ kind: 'disconnect', nodeId, reason });
  }

  disconnectRefused(nodeId: NodeId): void {
    this.#orders.post({ kind: 'disconnect-refused', nodeId });
  }

  reconsider(): void {
    this.#orders.post({ kind: 'reconsider' });
  }

  /** Whoever connects from now on sees the new certificate, and is judged by the new roots. */
  renew(credentials: Credentials, isRenewed: boolean): void {
    this.#orders.post({ kind: 'renew', credentials, isRenewed });
  }

  async changeKey(dataKey: Uint8Array): Promise<void> {
    await this.#ask({ kind: 'change-key', dataKey });
  }

  async needsOlderKeys(): Promise<boolean> {
    const { isNeeded = true } = await this.#ask({ kind: 'needs-older-keys' });
    return isNeeded;
  }

  /** Accepts no more, and ends once the last connection is closed, which others have to do. */
  async closeDoor(): Promise<void> {
    await this.#ask({ kind: 'close-door' });
    await this.#end();
  }

  async #end(): Promise<void> {
    this.#isEnding = true;
    await this.#worker.terminate();
    for (const { reject } of this.#asked.values()) reject(walError('log-closed'));
    this.#asked.clear();
  }

  async #ask(order: Asking): Promise<Done> {
    if (this.#isEnding) throw walError('log-closed');
    const ticket = ++this.#lastTicket;
    const asked = Promise.withResolvers<Done>();
    this.#asked.set(ticket, asked);
    this.#orders.post({ ...order, ticket });
    return await asked.promise;
  }

  async #learn(): Promise<void> {
    await this.#options.learn();
    this.#orders.post({ kind: 'learnt' });
  }

  #take(message: FromThread): void {
    const { log, onForbidden, onFatal } = this.#options;
    switch (message.kind) {
      case 'listening':
        this.#listening.resolve();
        return;
      case 'not-listening':
        this.#listening.reject(deserializeError(message.error));
        return;
      case 'note':
        log[message.level](message.facts, message.event);
        return;
      case 'learn':
        void this.#learn();
        return;
      case 'forbidden':
        onForbidden(message.by);
        return;
      case 'fatal':
        onFatal(deserializeError(message.error));
        return;
      default: {
        const asked = this.#asked.get(message.ticket);
        this.#asked.delete(message.ticket);
        if (message.error === undefined) asked?.resolve(message);
        else asked?.reject(deserializeError(message.error));
      }
    }
  }
}
