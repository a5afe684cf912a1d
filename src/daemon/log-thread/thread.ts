import { workerData } from 'node:worker_threads';
import { type Line, sentError, Unavailable } from '../../base/index.ts';
import { serverOptions } from '../../ca/index.ts';
import { LogServer, type ManagerLog, nextTurn, peerTransport } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { judgeAsNode, SETTLING_MS } from '../../node/identity/peer-authorization.ts';
import { meansOf, openPeers } from '../../node/identity/peers.ts';
import { managerAddress } from '../../node/lifecycle/known-managers.ts';
import { Door, listenTls, type Peers, type TlsListener } from '../../rpc/index.ts';
import { openLog, openNodeDisk, type SealedLog } from '../../wal/index.ts';
import { SyncWatch } from '../metrics/sync-watch.ts';
import { systemClock, systemRandom, wallClock } from '../system.ts';
import { DiskPatience } from './disk-patience.ts';
import type { FromThread, KnownPeers, Level, ThreadStart, ToThread } from './messages.ts';
import { portLine } from './port-line.ts';

/** How the connections that carry the log alone are told from all others, in the handshake. */
const LOG_PROTOCOL = 'ruche-log/1';

/** How long another manager is kept waiting until this one knows what it is, ms. */
const LEARN_TIMEOUT_MS = 2_000;

type Orders = Line<FromThread, ToThread>;
type Ticketed = Extract<ToThread, { readonly ticket: number }>;

const clock = systemClock();

/**
 * The thread of a manager's log: writes it, agrees on it with the other managers, and keeps the door of the node, for connections to it must
 * not wait for the thread of the store. All that is not of the log it passes on.
 */
class ThreadBody {
  readonly #orders: Orders;
  readonly #notes: ManagerLog;
  readonly #start: ThreadStart;
  #credentials: ThreadStart['credentials'];
  #known: KnownPeers;
  /** Since when that is the cluster's state. */
  #currentAt = clock.now();
  readonly #peers: Peers;
  /** Who waits for the store's thread, in the order in which it was asked. */
  readonly #learning: (() => void)[] = [];
  readonly #door: Door;
  #listener: TlsListener | undefined;
  #wal: SealedLog | undefined;
  #server: LogServer | undefined;

  constructor(start: ThreadStart) {
    this.#start = start;
    this.#orders = portLine(start.ports.orders);
    this.#notes = notesTo(this.#orders);
    this.#door = new Door(portLine(start.ports.links), clock);
    this.#credentials = start.credentials;
    this.#known = start.known;
    this.#peers = openPeers(
      { clock, random: systemRandom, log: this.#notes },
      {
        nodeId: start.nodeId,
        identity: () => this.#credentials.identity,
        roots: () => this.#credentials.roots,
        judge: judgeAsNode(() => this.#knowledge(), start.clusterId, wallClock),
        addressOf: (nodeId) => this.#addressOf(nodeId),
        learn: () => this.#learn(),
        protocol: LOG_PROTOCOL,
        // At once: followers write while this thread seals its own copy.
        soon: queueMicrotask,
      },
    );
    this.#orders.listen((order) => this.#obey(order));
  }

  async run(): Promise<void> {
    const { ports, nodeId: id, isFounder, isSurvivor, epoch } = this.#start;
    // Before the log is opened: a port that is taken is to be told before anything is written.
    try {
      this.#listener = await this.#listen();
    } catch (error) {
      this.#orders.post({ kind: 'not-listening', error: sentError(error) });
      return;
    }
    this.#orders.post({ kind: 'listening' });
    const onForbidden = (by: string) => this.#orders.post({ kind: 'forbidden', by: by as NodeId });
    const transport = peerTransport(this.#peers, onForbidden);
    const line: ConstructorParameters<typeof LogServer>[0]['line'] = portLine(ports.log);
    try {
      const { log: wal, recovered } = await this.#openLog();
      this.#wal = wal;
      const common = { clock, random: systemRandom, nextTurn, log: this.#notes, epoch, onLaterEpoch: onForbidden };
      this.#server = new LogServer({ ...common, line, id, wal, recovered, transport, isFounder, isSurvivor });
    } catch (error) {
      line.post({ kind: 'not-opened', error: sentError(error) });
    }
  }

  /** Asks the store's thread, which may be busy: nobody is kept waiting for long. */
  #learn(): Promise<void> {
    return new Promise((resolve) => {
      this.#orders.post({ kind: 'learn' });
      const cancel = clock.after(LEARN_TIMEOUT_MS, resolve);
      this.#learning.push(() => {
        cancel();
        resolve();
      });
    });
  }

  #knowledge(): ReturnType<Parameters<typeof judgeAsNode>[0]> {
    const { cluster, nodes, isCurrent } = this.#known;
    const store = {
      cluster: () => cluster,
      get: (_table: 'node', nodeId: NodeId) => nodes.find(({ ID }) => ID === nodeId),
    };
    const isSettling = !isCurrent || clock.now() < this.#currentAt + SETTLING_MS;
    const sharesLog = (nodeId: NodeId) => this.#server?.sharesLog(nodeId) === true;
    return { store: cluster && store, isCurrent, isSettling, sharesLog };
  }

  #addressOf(nodeId: string): string | undefined {
    const { nodes, addresses, isCurrent } = this.#known;
    const told = addresses.find((manager) => manager.nodeId === nodeId)?.address;
    const node = nodes.find(({ ID }) => ID === nodeId);
    return managerAddress(node, told, isCurrent);
  }

  #listen(): Promise<TlsListener> {
    const { listen } = this.#start;
    const { identity, roots } = this.#credentials;
    const { shown } = meansOf({ identity: () => identity, roots: () => this.#credentials.roots });
    const peers = this.#door;
    const others = new Map([[LOG_PROTOCOL, this.#peers]]);
    return listenTls({ ...listen, options: serverOptions(identity, roots), shown, clock, peers, others });
  }

  get #isUnneeded(): boolean {
    return this.#door.count + this.#peers.connectionCount === 0;
  }

  async #openLog(): ReturnType<typeof openLog> {
    const { logDirectory, dataKey, olderDataKeys, syncs } = this.#start;
    const patience = new DiskPatience(clock, new SyncWatch(syncs).time);
    const mayBlock = () => this.#isUnneeded || (this.#server?.isLed === true && patience.isQuick);
    const opened = await openLog({
      disk: await openNodeDisk(logDirectory, mayBlock),
      dataKey,
      olderDataKeys,
      randomBytes: (length) => systemRandom.bytes(length),
      timeSync: patience.time,
      onFatal: (error) => this.#orders.post({ kind: 'fatal', error: sentError(error) }),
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
        this.#currentAt = clock.now();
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
      this.#orders.post({ kind: 'done', ticket, error: sentError(error) });
    }
  }

  async #carryOut(order: Ticketed): Promise<boolean | undefined> {
    if (order.kind === 'close-door') {
      this.#peers.close('this node is stopping');
      await this.#listener?.close();
      return undefined;
    }
    if (this.#wal === undefined) throw new Unavailable('log-closed');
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
export async function runLogThread(): Promise<void> {
  await new ThreadBody(workerData as ThreadStart).run();
}
