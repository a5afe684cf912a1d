import { workerData } from 'node:worker_threads';
import { type Clock, type Instant, type Line, type Random, type Stopwatch, serializeError } from '../../base/index.ts';
import { serverOptions, shownByPeer } from '../../ca/index.ts';
import type { ClusterId, NodeId } from '../../model/index.ts';
import { listenTls, type Peers, type ReadShown, type TlsListener } from '../../rpc/index.ts';
import { openLog, openNodeDisk, type SealedLog, walError } from '../../wal/index.ts';
import { peerTransport } from '../driver/transport.ts';
import { portLine } from '../ipc/channels.ts';
import { LogServer } from '../ipc/server.ts';
import { type ManagerLog, nextTurn } from '../runtime.ts';
import type { Credentials, FromThread, KnownPeers, Level, ThreadStart, ToThread } from './messages.ts';
import { Door } from './relay/connection-relay.ts';

/** How the connections that carry the log alone are told from all others, in the handshake. */
const LOG_PROTOCOL = 'ruche-log/1';

/** How long another manager is kept waiting until this one knows what it is, ms. */
const LEARN_TIMEOUT_MS = 2_000;

type Orders = Line<FromThread, ToThread>;
type Ticketed = Extract<ToThread, { readonly ticket: number }>;

/** What is needed to connect to other managers and to authorize them. The functions return current values. */
export interface RaftPeersOptions {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  /** The ALPN protocol of Raft connections. */
  readonly protocol: string;
  readonly log: ManagerLog;
  readonly credentials: () => Credentials;
  readonly known: () => KnownPeers;
  /** When the local store last caught up with the cluster. */
  readonly currentSince: () => Instant;
  /** Whether the node is in the Raft configuration, including changes that are not applied yet. */
  readonly isMember: (nodeId: NodeId) => boolean;
  /** Waits a short time for the store to catch up. */
  readonly learn: () => Promise<void>;
}

/** The parts of the node that the Raft thread uses. The thread's entry point provides them. */
export interface RaftThreadEnvironment {
  readonly clock: Clock;
  readonly random: Random;
  readonly openPeers: (options: RaftPeersOptions) => Peers;
  /** Creates a stopwatch that records WAL sync durations in the given shared memory. */
  readonly syncStopwatch: (memory: SharedArrayBuffer) => () => () => void;
}

/** A write that takes longer shows a disk that may hold up whoever waits for it, ms: half the time between two heartbeats. */
const QUICK_MS = 50;

/** For how long after it nobody waits for the disk, ms. */
const REST_MS = 1_000;

/** Whether the disk of the log has been quick lately, so that a thread with little else to do may wait for it. */
export class DiskPatience {
  readonly #clock: Clock;
  readonly #time: Stopwatch;
  #restsUntil: Instant = Number.NEGATIVE_INFINITY;

  /** `time` measures each write, too. */
  constructor(clock: Clock, time: Stopwatch) {
    this.#clock = clock;
    this.#time = time;
  }

  /** Of one write: a `Stopwatch`. */
  readonly time = (): (() => void) => {
    const begun = this.#clock.now();
    const timed = this.#time();
    return () => {
      timed();
      const now = this.#clock.now();
      if (now - begun > QUICK_MS) this.#restsUntil = now + REST_MS;
    };
  };

  get isQuick(): boolean {
    return this.#clock.now() >= this.#restsUntil;
  }
}

/**
 * The thread of a manager's log: writes it, agrees on it with the other managers, and keeps the door of the node, for connections to it must
 * not wait for the thread of the store. All that is not of the log it passes on.
 */
class ThreadBody {
  readonly #environment: RaftThreadEnvironment;
  readonly #orders: Orders;
  readonly #notes: ManagerLog;
  readonly #start: ThreadStart;
  #credentials: ThreadStart['credentials'];
  #known: KnownPeers;
  /** Since when that is the cluster's state. */
  #currentAt: Instant;
  readonly #peers: Peers;
  /** Who waits for the store's thread, in the order in which it was asked. */
  readonly #learning: (() => void)[] = [];
  readonly #door: Door;
  #listener: TlsListener | undefined;
  #wal: SealedLog | undefined;
  #server: LogServer | undefined;

  constructor(start: ThreadStart, environment: RaftThreadEnvironment) {
    const { clock } = environment;
    this.#environment = environment;
    this.#currentAt = clock.now();
    this.#start = start;
    this.#orders = portLine(start.ports.orders);
    this.#notes = notesTo(this.#orders);
    this.#door = new Door(portLine(start.ports.links), clock);
    this.#credentials = start.credentials;
    this.#known = start.known;
    this.#peers = environment.openPeers({
      nodeId: start.nodeId,
      clusterId: start.clusterId,
      protocol: LOG_PROTOCOL,
      log: this.#notes,
      credentials: () => this.#credentials,
      known: () => this.#known,
      currentSince: () => this.#currentAt,
      isMember: (nodeId) => this.#server?.sharesLog(nodeId) === true,
      learn: () => this.#learn(),
    });
    this.#orders.listen((order) => this.#obey(order));
  }

  async run(): Promise<void> {
    const { ports, nodeId: id, isFounder, isSurvivor, epoch } = this.#start;
    const { clock, random } = this.#environment;
    // Before the log is opened: a port that is taken is to be told before anything is written.
    try {
      this.#listener = await this.#listen();
    } catch (error) {
      this.#orders.post({ kind: 'not-listening', error: serializeError(error) });
      return;
    }
    this.#orders.post({ kind: 'listening' });
    const onForbidden = (by: string) => this.#orders.post({ kind: 'forbidden', by: by as NodeId });
    const transport = peerTransport(this.#peers, onForbidden);
    const line: ConstructorParameters<typeof LogServer>[0]['line'] = portLine(ports.log);
    try {
      const { log: wal, recovered } = await this.#openLog();
      this.#wal = wal;
      const common = { clock, random, nextTurn, log: this.#notes, epoch, onLaterEpoch: onForbidden };
      this.#server = new LogServer({ ...common, line, id, wal, recovered, transport, isFounder, isSurvivor });
    } catch (error) {
      line.post({ kind: 'not-opened', error: serializeError(error) });
    }
  }

  /** Asks the store's thread, which may be busy: nobody is kept waiting for long. */
  #learn(): Promise<void> {
    return new Promise((resolve) => {
      this.#orders.post({ kind: 'learn' });
      const cancel = this.#environment.clock.after(LEARN_TIMEOUT_MS, resolve);
      this.#learning.push(() => {
        cancel();
        resolve();
      });
    });
  }

  #listen(): Promise<TlsListener> {
    const { listen } = this.#start;
    const { identity, roots } = this.#credentials;
    const { clock } = this.#environment;
    const shown: ReadShown = (socket) => shownByPeer(socket, this.#credentials.roots);
    const peers = this.#door;
    const others = new Map([[LOG_PROTOCOL, this.#peers]]);
    return listenTls({ ...listen, options: serverOptions(identity, roots), shown, clock, peers, others });
  }

  get #isUnneeded(): boolean {
    return this.#door.count + this.#peers.connectionCount === 0;
  }

  async #openLog(): ReturnType<typeof openLog> {
    const { logDirectory, dataKey, olderDataKeys, syncs } = this.#start;
    const { clock, random, syncStopwatch } = this.#environment;
    const patience = new DiskPatience(clock, syncStopwatch(syncs));
    const mayBlock = () => this.#isUnneeded || (this.#server?.isLed === true && patience.isQuick);
    const opened = await openLog({
      disk: await openNodeDisk(logDirectory, mayBlock),
      dataKey,
      olderDataKeys,
      randomBytes: (length) => random.bytes(length),
      timeSync: patience.time,
      onFatal: (error) => this.#orders.post({ kind: 'fatal', error: serializeError(error) }),
    });
    const { cutBytes } = opened.recovered;
    if (cutBytes > 0) this.#notes.warn({ bytes: cutBytes }, 'unfinished write at the end of the log was cut');
    return opened;
  }

  #obey(order: ToThread): void {
    switch (order.kind) {
      case 'know': {
        const wasCurrent = this.#known.isCurrent;
        this.#known = order.known;
        // Until now the root alone said who is a manager.
        if (!order.known.isCurrent || wasCurrent) return;
        this.#currentAt = this.#environment.clock.now();
        this.#peers.reconsider();
        return;
      }
      case 'renew':
        this.#credentials = order.credentials;
        this.#listener?.renew(serverOptions(order.credentials.identity, order.credentials.roots));
        if (order.isRenewed) this.#peers.renew();
        return;
      case 'disconnect':
        this.#peers.disconnect(order.nodeId, order.reason);
        return;
      case 'disconnect-refused':
        this.#peers.disconnectRefused(order.nodeId);
        return;
      case 'reconsider':
        this.#peers.reconsider();
        return;
      case 'learnt':
        this.#learning.shift()?.();
        return;
      default:
        void this.#answer(order);
    }
  }

  async #answer(order: Ticketed): Promise<void> {
    const { ticket } = order;
    try {
      const isNeeded = await this.#carryOut(order);
      this.#orders.post({ kind: 'done', ticket, ...(isNeeded !== undefined && { isNeeded }) });
    } catch (error) {
      this.#orders.post({ kind: 'done', ticket, error: serializeError(error) });
    }
  }

  async #carryOut(order: Ticketed): Promise<boolean | undefined> {
    if (order.kind === 'close-door') {
      this.#peers.close('this node is stopping');
      await this.#listener?.close();
      return undefined;
    }
    if (this.#wal === undefined) throw walError('log-closed');
    if (order.kind === 'needs-older-keys') return await this.#wal.needsOlderKeys();
    await this.#wal.changeKey(order.dataKey);
    return undefined;
  }
}

/** What happens here is logged by the daemon's own thread. */
function notesTo(orders: Orders): ManagerLog {
  const note = (level: Level) => (facts: Readonly<Record<string, unknown>>, event: string) =>
    orders.post({ kind: 'note', level, facts, event });
  return { info: note('info'), warn: note('warn'), error: note('error') };
}

/** Runs until the daemon ends this thread. What is not caught here ends the daemon. */
export async function runLogThread(environment: RaftThreadEnvironment): Promise<void> {
  await new ThreadBody(workerData as ThreadStart, environment).run();
}
