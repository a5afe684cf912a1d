import { workerData } from 'node:worker_threads';
import { type Channel, type Clock, type Instant, type Random, serializeError } from '../../base/index.ts';
import { peerCertificate, serverOptions } from '../../ca/index.ts';
import type { ClusterId, NodeId } from '../../model/index.ts';
import { type CertificateReader, listenTls, type Peers, type TlsListener } from '../../rpc/index.ts';
import { type EncryptedLog, openLog, openNodeDisk, walError } from '../../wal/index.ts';
import { peerTransport } from '../driver/transport.ts';
import { portChannel } from '../ipc/channels.ts';
import type { ServerChannel } from '../ipc/messages.ts';
import { RaftServer } from '../ipc/server.ts';
import { type ManagerLog, nextTurn } from '../runtime.ts';
import type { Credentials, FromThread, LogLevel, PeerState, RaftThreadData, ToThread } from './messages.ts';
import { ConnectionRelay } from './relay/connection-relay.ts';
import { relayChannel } from './relay/relay-channel.ts';

/** The ALPN protocol that distinguishes Raft connections from all others. */
const RAFT_PROTOCOL = 'ruche-raft/1';

/** How long a peer's connection waits for the local store to catch up, in milliseconds. */
const CATCH_UP_TIMEOUT_MS = 2_000;

type ControlChannel = Channel<FromThread, ToThread>;
type ThreadRequest = Extract<ToThread, { readonly requestId: number }>;

/** What is needed to connect to other managers and to authorize them. The functions return current values. */
export interface RaftPeersOptions {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  /** The ALPN protocol of Raft connections. */
  readonly protocol: string;
  readonly log: ManagerLog;
  readonly credentials: () => Credentials;
  readonly peerState: () => PeerState;
  /** When the local store last caught up with the cluster. */
  readonly currentSince: () => Instant;
  /** Whether the node is in the Raft configuration, including changes that are not applied yet. */
  readonly isMember: (nodeId: NodeId) => boolean;
  /** Waits a short time for the store to catch up. */
  readonly catchUp: () => Promise<void>;
}

/** The parts of the node that the Raft thread uses. The thread's entry point provides them. */
export interface RaftThreadEnvironment {
  readonly clock: Clock;
  readonly random: Random;
  readonly openPeers: (options: RaftPeersOptions) => Peers;
  /** Creates a stopwatch that records WAL sync durations in the given shared memory. */
  readonly syncStopwatch: (memory: SharedArrayBuffer) => () => () => void;
}

/**
 * The body of the Raft thread. It writes the WAL, runs Raft and owns the cluster port, so that Raft connections never
 * wait for the main thread. All other connections are relayed to the main thread.
 */
class RaftWorker {
  readonly #environment: RaftThreadEnvironment;
  readonly #control: ControlChannel;
  readonly #logger: ManagerLog;
  readonly #data: RaftThreadData;
  #credentials: RaftThreadData['credentials'];
  #peerState: PeerState;
  /** When the local store last caught up with the cluster. */
  #currentSince: Instant;
  readonly #peers: Peers;
  /** Callbacks of pending `catch-up` requests, oldest first. */
  readonly #catchUpWaiters: (() => void)[] = [];
  readonly #relay: ConnectionRelay;
  #listener: TlsListener | undefined;
  #wal: EncryptedLog | undefined;
  #server: RaftServer | undefined;

  constructor(data: RaftThreadData, environment: RaftThreadEnvironment) {
    const { clock } = environment;
    this.#environment = environment;
    this.#currentSince = clock.now();
    this.#data = data;
    this.#control = portChannel(data.ports.control);
    this.#logger = forwardingLogger(this.#control);
    this.#relay = new ConnectionRelay(relayChannel(data.ports.links), clock);
    this.#credentials = data.credentials;
    this.#peerState = data.peerState;
    this.#peers = environment.openPeers({
      nodeId: data.nodeId,
      clusterId: data.clusterId,
      protocol: RAFT_PROTOCOL,
      log: this.#logger,
      credentials: () => this.#credentials,
      peerState: () => this.#peerState,
      currentSince: () => this.#currentSince,
      isMember: (nodeId) => this.#server?.hasMember(nodeId) === true,
      catchUp: () => this.#catchUp(),
    });
    this.#control.listen((message) => this.#handleMessage(message));
  }

  async run(): Promise<void> {
    const { ports, nodeId: id, shouldBootstrap, forceNewCluster, epoch } = this.#data;
    const { clock, random } = this.#environment;
    // Listen before opening the WAL, so that a port conflict is reported before anything is written.
    try {
      this.#listener = await this.#listen();
    } catch (error) {
      this.#control.post({ kind: 'listen-failed', error: serializeError(error) });
      return;
    }
    this.#control.post({ kind: 'listening' });
    const onForbidden = (by: string) => this.#control.post({ kind: 'forbidden', by: by as NodeId });
    const transport = peerTransport(this.#peers, onForbidden);
    const channel: ServerChannel = portChannel(ports.log);
    try {
      const { log: wal, recovered } = await this.#openLog();
      this.#wal = wal;
      const common = { clock, random, nextTurn, log: this.#logger, epoch, onLaterEpoch: onForbidden };
      this.#server = new RaftServer({
        ...common,
        channel,
        id,
        wal,
        recovered,
        transport,
        shouldBootstrap,
        forceNewCluster,
      });
    } catch (error) {
      channel.post({ kind: 'open-failed', error: serializeError(error) });
    }
  }

  /** Asks the main thread to catch up with the cluster. The wait is bounded, because that thread may be busy. */
  #catchUp(): Promise<void> {
    return new Promise((resolve) => {
      this.#control.post({ kind: 'catch-up' });
      const cancel = this.#environment.clock.after(CATCH_UP_TIMEOUT_MS, resolve);
      this.#catchUpWaiters.push(() => {
        cancel();
        resolve();
      });
    });
  }

  #listen(): Promise<TlsListener> {
    const { listen } = this.#data;
    const { identity, roots } = this.#credentials;
    const { clock } = this.#environment;
    const readCertificate: CertificateReader = (socket) => peerCertificate(socket, this.#credentials.roots);
    const peers = this.#relay;
    const alpnHandlers = new Map([[RAFT_PROTOCOL, this.#peers]]);
    return listenTls({
      ...listen,
      options: serverOptions(identity, roots),
      readCertificate,
      clock,
      peers,
      alpnHandlers,
    });
  }

  get #hasNoConnections(): boolean {
    return this.#relay.count + this.#peers.connectionCount === 0;
  }

  async #openLog(): ReturnType<typeof openLog> {
    const { logDirectory, dataKey, olderDataKeys, syncs } = this.#data;
    const { random, syncStopwatch } = this.#environment;
    // A stalled disk must not block a connection. Even a follower's connections carry heartbeats, including its own node's.
    const mayBlock = () => this.#hasNoConnections;
    const opened = await openLog({
      disk: await openNodeDisk(logDirectory, mayBlock),
      dataKey,
      olderDataKeys,
      randomBytes: (length) => random.bytes(length),
      timeSync: syncStopwatch(syncs),
      onFatal: (error) => this.#control.post({ kind: 'fatal', error: serializeError(error) }),
    });
    const { truncatedBytes } = opened.recovered;
    if (truncatedBytes > 0)
      this.#logger.warn({ bytes: truncatedBytes }, 'truncated an incomplete write at the end of the Raft log');
    return opened;
  }

  #handleMessage(message: ToThread): void {
    switch (message.kind) {
      case 'peer-state': {
        const wasCurrent = this.#peerState.isCurrent;
        this.#peerState = message.peerState;
        // Until the store caught up, managers were authorized by the root certificate alone.
        if (!message.peerState.isCurrent || wasCurrent) return;
        this.#currentSince = this.#environment.clock.now();
        this.#peers.reauthorize();
        return;
      }
      case 'renew':
        this.#credentials = message.credentials;
        this.#listener?.renew(serverOptions(message.credentials.identity, message.credentials.roots));
        if (message.isRenewed) this.#peers.renew();
        return;
      case 'disconnect':
        this.#peers.disconnect(message.nodeId, message.reason);
        return;
      case 'disconnect-unauthorized':
        this.#peers.disconnectUnauthorized(message.nodeId);
        return;
      case 'reauthorize':
        this.#peers.reauthorize();
        return;
      case 'caught-up':
        this.#catchUpWaiters.shift()?.();
        return;
      default:
        void this.#respond(message);
    }
  }

  async #respond(message: ThreadRequest): Promise<void> {
    const { requestId } = message;
    try {
      const isNeeded = await this.#execute(message);
      this.#control.post({ kind: 'done', requestId, ...(isNeeded !== undefined && { isNeeded }) });
    } catch (error) {
      this.#control.post({ kind: 'done', requestId, error: serializeError(error) });
    }
  }

  async #execute(message: ThreadRequest): Promise<boolean | undefined> {
    if (message.kind === 'close-listener') {
      this.#peers.close('this node is stopping');
      await this.#listener?.close();
      return undefined;
    }
    if (this.#wal === undefined) throw walError('log-closed');
    if (message.kind === 'needs-older-keys') return await this.#wal.needsOlderKeys();
    await this.#wal.rotateKey(message.dataKey);
    return undefined;
  }
}

/** Creates a logger that forwards its records to the main thread. */
function forwardingLogger(control: ControlChannel): ManagerLog {
  const forward = (level: LogLevel) => (fields: Readonly<Record<string, unknown>>, event: string) =>
    control.post({ kind: 'log', level, fields, event });
  return { info: forward('info'), warn: forward('warn'), error: forward('error') };
}

/** Runs the Raft thread until the daemon terminates it. An uncaught error stops the daemon. */
export async function runRaftThread(environment: RaftThreadEnvironment): Promise<void> {
  await new RaftWorker(workerData as RaftThreadData, environment).run();
}
