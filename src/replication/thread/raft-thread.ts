import { MessageChannel, type Worker } from 'node:worker_threads';
import { type Channel, deserializeError } from '../../base/index.ts';
import type { RekeyableLog } from '../../ca/index.ts';
import type { NodeId } from '../../model/index.ts';
import { shareHelperWithThreads, startHelperThread } from '../../os/index.ts';
import type { Peers } from '../../rpc/index.ts';
import { walError } from '../../wal/index.ts';
import { portChannel } from '../ipc/channels.ts';
import type { ClientChannel } from '../ipc/messages.ts';
import type { ManagerLog } from '../runtime.ts';
import type { Credentials, FromThread, PeerState, RaftThreadData, ToThread } from './messages.ts';
import { relayChannel } from './relay/relay-channel.ts';
import { acceptRelayedConnections } from './relay/relayed-link.ts';

export interface RaftThreadOptions extends Omit<RaftThreadData, 'ports'> {
  /** Receives all connections other than Raft connections. */
  readonly peers: Peers;
  readonly log: ManagerLog;
  /** Resolves when the store is as up to date as it can be. */
  readonly catchUp: () => Promise<void> | undefined;
  /** Called when the manager `by` does not accept this node as a manager. */
  readonly onForbidden: (by: NodeId) => void;
  /** Called on an unrecoverable error. The process must exit. */
  readonly onFatal: (error: Error) => void;
}

type Done = Extract<FromThread, { readonly kind: 'done' }>;
type ThreadRequest =
  | { readonly kind: 'change-key'; readonly dataKey: Uint8Array }
  | { readonly kind: 'needs-older-keys' | 'close-listener' };

/** The main thread's handle to the Raft thread. The thread's body is in worker.ts. */
export class RaftThread implements RekeyableLog, Pick<Peers, 'disconnect' | 'disconnectUnauthorized' | 'reauthorize'> {
  /** The IPC channel between the manager's store and the Raft driver. */
  readonly channel: ClientChannel;
  readonly #options: RaftThreadOptions;
  readonly #worker: Worker;
  readonly #control: Channel<ToThread, FromThread>;
  readonly #closeRelayedLinks: (reason: string) => void;
  readonly #pendingRequests = new Map<number, PromiseWithResolvers<Done>>();
  readonly #listening = Promise.withResolvers<void>();
  #lastRequestId = 0;
  #isStopping = false;

  private constructor(options: RaftThreadOptions) {
    const { peers, log: _log, catchUp: _catchUp, onForbidden: _onForbidden, onFatal, ...start } = options;
    this.#options = options;
    const [log, links, control] = [new MessageChannel(), new MessageChannel(), new MessageChannel()];
    const ports = { log: log.port2, links: links.port2, control: control.port2 };
    this.channel = portChannel(log.port1);
    this.#closeRelayedLinks = acceptRelayedConnections(relayChannel(links.port1), peers);
    this.#control = portChannel(control.port1);
    this.#control.listen((message) => this.#handleMessage(message));
    shareHelperWithThreads('wal-disk');
    this.#worker = startHelperThread('raft', {
      workerData: { ports, ...start } satisfies RaftThreadData,
      transferList: Object.values(ports),
    });
    this.#worker.on('error', onFatal);
    this.#worker.on('exit', (code) => {
      if (!this.#isStopping) onFatal(new Error(`the Raft thread exited with code ${code}`));
    });
  }

  /**
   * Starts the thread and resolves when it accepts connections.
   *
   * @throws `rpc-listen-failed`, after terminating the thread.
   */
  static async start(options: RaftThreadOptions): Promise<RaftThread> {
    const thread = new RaftThread(options);
    try {
      await thread.#listening.promise;
      return thread;
    } catch (error) {
      await thread.#terminate();
      throw error;
    }
  }

  setPeerState(peerState: PeerState): void {
    this.#control.post({ kind: 'peer-state', peerState });
  }

  disconnect(nodeId: NodeId, reason: string): void {
    this.#control.post({ kind: 'disconnect', nodeId, reason });
  }

  disconnectUnauthorized(nodeId: NodeId): void {
    this.#control.post({ kind: 'disconnect-unauthorized', nodeId });
  }

  reauthorize(): void {
    this.#control.post({ kind: 'reauthorize' });
  }

  /** Uses the new certificate and roots for all future connections. */
  renew(credentials: Credentials, isRenewed: boolean): void {
    this.#control.post({ kind: 'renew', credentials, isRenewed });
  }

  async rotateKey(dataKey: Uint8Array): Promise<void> {
    await this.#sendRequest({ kind: 'change-key', dataKey });
  }

  async needsOlderKeys(): Promise<boolean> {
    const { isNeeded = true } = await this.#sendRequest({ kind: 'needs-older-keys' });
    return isNeeded;
  }

  /** Stops listening and terminates the thread after the last connection closes. The caller closes relayed ones. */
  async close(): Promise<void> {
    await this.#sendRequest({ kind: 'close-listener' });
    await this.#terminate();
  }

  /** Terminates the thread immediately, which ends all of its connections, including the relayed ones. */
  async abort(reason: string): Promise<void> {
    await this.#terminate();
    this.#closeRelayedLinks(reason);
  }

  async #terminate(): Promise<void> {
    this.#isStopping = true;
    await this.#worker.terminate();
    for (const { reject } of this.#pendingRequests.values()) reject(walError('log-closed'));
    this.#pendingRequests.clear();
  }

  async #sendRequest(request: ThreadRequest): Promise<Done> {
    if (this.#isStopping) throw walError('log-closed');
    const requestId = ++this.#lastRequestId;
    const pending = Promise.withResolvers<Done>();
    this.#pendingRequests.set(requestId, pending);
    this.#control.post({ ...request, requestId });
    return await pending.promise;
  }

  async #catchUp(): Promise<void> {
    await this.#options.catchUp();
    this.#control.post({ kind: 'caught-up' });
  }

  #handleMessage(message: FromThread): void {
    const { log, onForbidden, onFatal } = this.#options;
    switch (message.kind) {
      case 'listening':
        this.#listening.resolve();
        return;
      case 'listen-failed':
        this.#listening.reject(deserializeError(message.error));
        return;
      case 'log':
        log[message.level](message.fields, message.event);
        return;
      case 'catch-up':
        void this.#catchUp();
        return;
      case 'forbidden':
        onForbidden(message.by);
        return;
      case 'fatal':
        onFatal(deserializeError(message.error));
        return;
      default: {
        const pending = this.#pendingRequests.get(message.requestId);
        this.#pendingRequests.delete(message.requestId);
        if (message.error === undefined) pending?.resolve(message);
        else pending?.reject(deserializeError(message.error));
      }
    }
  }
}
