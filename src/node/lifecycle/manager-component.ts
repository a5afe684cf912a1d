import { type Cancel, type Clock, type Instant, messageOf, withTimeout } from '../../base/index.ts';
import { type AskManager, epochAfter, type Manager, startManager } from '../../manager/index.ts';
import type { ClusterInternal, Node, NodeId } from '../../model/index.ts';
import { LogThread, type ManagerLog, PeerNews } from '../../replication/index.ts';
import { networksKnown, type Peers, type RemoteManager } from '../../rpc/index.ts';
import type { Commit, Transaction } from '../../store/index.ts';
import type { MemberContext } from '../context.ts';
import { LockFollower } from '../identity/autolock.ts';
import type { NodeIdentity } from '../identity/node-identity.ts';
import { SETTLING_MS } from '../identity/peer-authorization.ts';
import type { Member } from './member-file.ts';
import { rucheVersion } from './node-description.ts';
import type { SwarmDirectory } from './swarm-directory.ts';

export interface ManagerPartOptions {
  readonly member: Member;
  readonly directory: SwarmDirectory;
  readonly identity: NodeIdentity;
  readonly peers: Peers;
  /** Where the cluster said last that its managers are. */
  readonly managers: readonly RemoteManager[];
  /** Where this node begins a swarm. */
  readonly first?: Transaction | undefined;
  readonly onCommit: (commit: Commit) => void;
  /** Writes down what the node is now. */
  readonly keep: (change: Partial<Member>) => Promise<void>;
  /** The managers go on without this one. */
  readonly onRemoved: () => void;
  /** Its state is that of the cluster again, and there is a leader to write to. */
  readonly onCurrent: () => void;
  /** For this manager the node is none. */
  readonly onForbidden: (by: NodeId) => void;
}

interface Running extends Pick<ManagerPartOptions, 'peers' | 'onCurrent'> {
  readonly clock: Clock;
  readonly manager: Manager;
  readonly thread: LogThread;
  readonly news: PeerNews;
  readonly learn: () => Promise<void>;
  readonly locks: LockFollower;
}

/** The part of a node that only managers have: the cluster's state, and a place where others reach it. */
export class ManagerPart {
  /** Resolves when its state is as new as it can be: see `newestState`. */
  readonly learn: () => Promise<void>;
  readonly #running: Running;
  /** Whether its state is that of the cluster, and not one of long ago. */
  #isCurrent = false;
  #currentAt: Instant;
  #hasStopped = false;
  #cancel: Cancel = () => undefined;

  private constructor(running: Running) {
    this.#running = running;
    this.learn = running.learn;
    const { manager, clock } = running;
    this.#currentAt = clock.now();
    // Alone it leads from its start on.
    this.#noteCurrent(manager.leadership().role === 'leader');
    manager.onLeadership(({ role, leader }) => {
      if (role === 'leader' || leader !== undefined || !this.#isCurrent) return;
      this.#noteCurrent(false);
      void this.#catchUp(clock);
    });
    void this.#catchUp(clock);
  }

  /** Leaves nothing running when it rejects. */
  static async start(context: MemberContext, options: ManagerPartOptions): Promise<ManagerPart> {
    const { peers, identity, onCommit, managers } = options;
    const { clock, log } = context;
    let running: Running | undefined;
    const thread = await startThread(context, options, () => running?.learn());
    const all = everywhere(peers, thread);
    const onRestored = () => {
      running?.news.noteRestored();
      reconsiderSoon(all, clock);
    };
    try {
      identity.useLog(thread);
      const manager = await openManager(context, options, { thread, onRestored });
      const news = new PeerNews(manager.view(), managers, (known) => thread.know(known));
      const learn = newestState(() => manager.readBarrier(), clock);
      manager.watch((commit) => news.noteCommit(commit));
      manager.watch((commit) => disconnectLost(commit, all, clock));
      manager.watch(onCommit);
      followLevel(manager, options.member, { keep: options.keep, log });
      const locks = new LockFollower({ identity, manager, clock, log });
      running = { clock, peers, onCurrent: options.onCurrent, manager, thread, news, learn, locks };
      return new ManagerPart(running);
    } catch (error) {
      await thread.closeDoor();
      throw error;
    }
  }

  get manager(): Manager {
    return this.#running.manager;
  }

  get isCurrent(): boolean {
    return this.#isCurrent;
  }

  /** Whether other managers may still have certificates that ended while nobody could renew them. */
  get isSettling(): boolean {
    return !this.#isCurrent || this.#running.clock.now() < this.#currentAt + SETTLING_MS;
  }

  /** Whoever connects from now on sees the new certificate, and is judged by the new roots. */
  renew(identity: NodeIdentity, isRenewed: boolean): void {
    this.#running.thread.renew({ identity: identity.identity(), roots: identity.roots() }, isRenewed);
  }

  /** The cluster said where its managers are. */
  noteManagers(managers: readonly RemoteManager[]): void {
    this.#running.news.noteAddresses(managers);
  }

  /** Ends what decides and tells. Connections stay open: who stops has last words. */
  async stop(): Promise<void> {
    this.#hasStopped = true;
    this.#cancel();
    await this.#running.locks.stop();
    await this.manager.stop();
  }

  /** Resolves when the last connection is closed, which others have to do. */
  closeDoor(): Promise<void> {
    return this.#running.thread.closeDoor();
  }

  #noteCurrent(isCurrent: boolean): void {
    this.#isCurrent = isCurrent;
    this.#running.news.noteCurrent(isCurrent);
  }

  async #catchUp(clock: Clock): Promise<void> {
    const [read] = await Promise.allSettled([this.manager.readBarrier()]);
    if (this.#hasStopped) return;
    if (read.status === 'fulfilled') {
      this.#noteCurrent(true);
      this.#currentAt = clock.now();
      this.#running.onCurrent();
      // Until now the root alone said who is a manager.
      this.#running.peers.reconsider();
    } else this.#cancel = clock.after(CATCH_UP_PAUSE_MS, () => void this.#catchUp(clock));
  }
}

/** Between two questions whether the state is current, ms; each waits for a leader for some seconds. */
const CATCH_UP_PAUSE_MS = 200;

type Ending = Pick<Peers, 'disconnect' | 'disconnectRefused' | 'reconsider'>;

/** Ends connections of both: the log has its own. */
function everywhere(peers: Ending, thread: Ending): Ending {
  // In a later microtask the thread knows what the node is now, and does not let it in again.
  const both = (end: (one: Ending) => void): void => {
    end(peers);
    queueMicrotask(() => end(thread));
  };
  return {
    disconnect: (nodeId, reason) => both((one) => one.disconnect(nodeId, reason)),
    disconnectRefused: (nodeId) => both((one) => one.disconnectRefused(nodeId)),
    reconsider: () => both((one) => one.reconsider()),
  };
}

/** It listens before the log is opened: a port that is taken is to be told before anything is written. */
function startThread(
  { log, fatal, measures }: MemberContext,
  options: ManagerPartOptions,
  learn: () => Promise<void> | undefined,
): Promise<LogThread> {
  const { member, directory, identity, peers, managers, first, onForbidden } = options;
  const { dataKey, olderDataKeys = [] } = identity.keys;
  const { nodeId, isSurvivor = false, listenHost: host, listenPort: port } = member;
  return LogThread.start({
    nodeId,
    clusterId: identity.facts.clusterId,
    isFounder: first !== undefined,
    isSurvivor,
    epoch: member.epoch,
    listen: { host, port },
    logDirectory: directory.logDirectory,
    dataKey,
    olderDataKeys,
    credentials: { identity: identity.identity(), roots: identity.roots() },
    // A survivor lets none of the former managers in while it starts.
    known: { cluster: undefined, nodes: [], isCurrent: isSurvivor, addresses: managers },
    syncs: measures.syncs.memory,
    ...{ peers, log, learn, onForbidden, onFatal: fatal },
  });
}

interface RaftHost {
  readonly thread: LogThread;
  readonly onRestored: () => void;
}

function openManager(
  { clock, wall, random, log, fatal, measures, version }: MemberContext,
  { member, identity, first, onRemoved, peers }: ManagerPartOptions,
  { thread, onRestored }: RaftHost,
): Promise<Manager> {
  const { nodeId, isSurvivor = false, epoch = epochAfter(1, wall.now()) } = member;
  const begun = { ...(first && { bootstrap: first }), ...(isSurvivor && { survivorEpoch: epoch }) };
  const snapshots = {
    // What is sealed with a key that stood on the disk in clear goes soon.
    isSnapshotWanted: () => identity.keys.olderDataKeys !== undefined,
    onSnapshot: () => {
      identity
        .noteSnapshot()
        .catch((error: unknown) => log.warn({ error: messageOf(error) }, 'older data keys not forgotten yet'));
    },
  };
  const { timeCommit } = measures;
  const askManager: AskManager = async (manager, change, signal) =>
    (await peers.call(manager, networksKnown, change, { signal })).index;
  const ports = { clock, wall, random, log, line: thread.line, runs: rucheVersion(version), askManager };
  return startManager({ nodeId, ...ports, ...begun, ...snapshots, timeCommit, onRestored, onRemoved, onFatal: fatal });
}

interface Notes {
  readonly keep: (change: Partial<Member>) => Promise<void>;
  readonly log: Pick<ManagerLog, 'info' | 'warn'>;
}

/**
 * Writes the feature level of a manager's cluster beside its log, now and whenever it rises: the log itself may be nothing that a version which does
 * not know the level can read.
 */
export function followLevel(manager: Pick<Manager, 'view' | 'watch'>, member: Member, { keep, log }: Notes): void {
  let known = member.featureLevel ?? 0;
  const look = (): void => {
    const { FeatureLevel: featureLevel, FeatureVersion: featureVersion } = manager.view().cluster()?.Internal ?? none;
    // One that is behind finds older levels on the way to the one that it knew.
    if (featureLevel <= known) return;
    if (known > 0) log.info({ featureLevel }, 'feature level of the swarm raised');
    known = featureLevel;
    keep({ featureLevel, ...(featureVersion !== undefined && { featureVersion }) }).catch((error: unknown) =>
      log.warn({ error: messageOf(error) }, 'feature level not written down'),
    );
  };
  look();
  // With any commit, for a snapshot that brings the level is none.
  manager.watch(look);
}

/** Before a manager has the cluster's state. */
const none: Pick<ClusterInternal, 'FeatureLevel' | 'FeatureVersion'> = { FeatureLevel: 0 };

/** What a node may take to read that it was removed, or to come again with its new certificate, ms. */
const LAST_WORDS_MS = 500;

/**
 * Closes the connections of nodes that a commit removed, or that are no managers any more, and those with a certificate that was replaced: what
 * is open on them was allowed before.
 */
export function disconnectLost(
  { changes }: Commit,
  peers: Pick<Peers, 'disconnect' | 'disconnectRefused'>,
  clock: Clock,
): void {
  for (const changed of changes) {
    if (changed.table !== 'node' || changed.before === undefined) continue;
    const nodeId = changed.id as NodeId; // of the table of nodes
    const { before, after } = changed;
    if (after === undefined)
      clock.after(LAST_WORDS_MS, () => peers.disconnect(nodeId, 'the node was removed from the swarm'));
    else if (before.Internal.Role === 'manager' && after.Internal.Role === 'worker')
      peers.disconnect(nodeId, 'the node is no manager any more');
    else if (isOneReplaced(before, after)) clock.after(LAST_WORDS_MS, () => peers.disconnectRefused(nodeId));
  }
}

/** The same for what a snapshot changed. */
function reconsiderSoon(peers: Pick<Peers, 'reconsider'>, clock: Clock): void {
  clock.after(LAST_WORDS_MS, () => peers.reconsider());
}

function isOneReplaced({ Internal: { Certificates: before = [] } }: Node, { Internal: after }: Node): boolean {
  if (before === after.Certificates) return false;
  const listed = new Set(after.Certificates?.map(({ Fingerprint }) => Fingerprint));
  return before.some(({ Fingerprint }) => !listed.has(Fingerprint));
}

/** A leader answers in milliseconds. While there is none nobody is kept waiting for one, ms. */
const PATIENCE_MS = 2_000;

/**
 * What resolves when this manager shows all that the cluster knew at the call, or after a while when it can't be known. Never rejects. All who
 * ask while a question is under way share the next one.
 */
export function newestState(readBarrier: () => Promise<void>, clock: Clock): () => Promise<void> {
  let running: Promise<void> | undefined;
  let next: Promise<void> | undefined;
  const read = (): Promise<void> => {
    const barrier = withTimeout(clock, { timeoutMs: PATIENCE_MS, what: 'the read barrier' }, () => readBarrier());
    running = Promise.allSettled([barrier]).then(() => {
      running = undefined;
    });
    return running;
  };
  return () => {
    if (running === undefined) return read();
    next ??= running.then(() => {
      next = undefined;
      return read();
    });
    return next;
  };
}
