import { type Cancel, type Instant, messageOf, RucheError, serializeError } from '../../base/index.ts';
import { isMember, type MemberId, raftError, type Status } from '../../raft/index.ts';
import { withStoreTime } from '../../store/index.ts';
import { type RecoveredState, walError } from '../../wal/index.ts';
import { DISK_STALL_MS, isStalled, RaftDriver, type RaftDriverOptions } from '../driver/raft-driver.ts';
import type { ClientMessage, Keepalive, RaftRequest, ServerChannel, ServerMessage } from './messages.ts';
import { RemoteStateMachine } from './remote-state-machine.ts';

/** The interval of status updates and health checks, in milliseconds. */
const CHECK_INTERVAL_MS = 200;
const CHECKS_PER_SECOND = 5;

/**
 * The store is considered stuck after this many checks without a message (5 s). Checks are counted instead of elapsed
 * time, because a host pause stops both threads.
 */
const STUCK_AFTER_CHECKS = 25;

type StoreProvidedOptions =
  | 'machine'
  | 'snapshotInterval'
  | 'entriesForSlowFollowers'
  | 'oldSnapshots'
  | 'isSnapshotRequested'
  | 'onSnapshot'
  | 'isStuck'
  | 'rewriteForwarded'
  | 'onFatal'
  | 'onRemoved';

export interface RaftServerOptions extends Omit<RaftDriverOptions, StoreProvidedOptions> {
  readonly channel: ServerChannel;
}

type ResponseBody = Omit<Extract<ServerMessage, { kind: 'response' }>, 'kind' | 'requestId'>;

/**
 * Runs the Raft driver for the store at the other end of the channel, starting at the store's first keepalive. A leader
 * whose store is silent for 5 s transfers leadership, because it cannot make decisions. Such a member also does not
 * start elections.
 */
export class RaftServer {
  readonly #options: Omit<RaftServerOptions, 'recovered'>;
  /** Released once the driver has been opened with it. */
  #recovered: RecoveredState | undefined;
  readonly #machine: RemoteStateMachine;
  /** Resolves to undefined if opening failed. */
  #opening: Promise<RaftDriver | undefined> | undefined;
  #driver: RaftDriver | undefined;
  #keepalive: (Keepalive & { readonly receivedAt: Instant }) | undefined;
  #checks = 0;
  #silentChecks = 0;
  #cancelCheck: Cancel = () => undefined;

  constructor({ recovered, ...options }: RaftServerOptions) {
    this.#options = options;
    this.#recovered = recovered;
    this.#machine = new RemoteStateMachine(options.channel);
    options.channel.listen((message) => this.#receive(message));
  }

  /** Returns whether the member is in the latest local configuration, committed or not. */
  hasMember(member: MemberId): boolean {
    return this.#driver !== undefined && isMember(this.#driver.status().configuration, member);
  }

  #receive(message: ClientMessage): void {
    this.#silentChecks = 0;
    if (message.kind === 'request') void this.#handleRequest(message);
    else if (message.kind === 'keepalive') {
      this.#keepalive = { ...message, receivedAt: this.#options.clock.now() };
      if (this.#recovered === undefined) return;
      this.#opening = this.#open(this.#keepalive, this.#recovered);
      this.#recovered = undefined;
    } else this.#machine.handleMessage(message);
  }

  async #open(first: Keepalive, recovered: RecoveredState): Promise<RaftDriver | undefined> {
    const { channel, ...options } = this.#options;
    const latest = () => this.#keepalive ?? first;
    const recovery = { records: recovered.records.length, truncatedBytes: recovered.truncatedBytes };
    try {
      const log = await RaftDriver.open({
        ...options,
        recovered,
        machine: this.#machine,
        snapshotInterval: () => latest().snapshotInterval,
        entriesForSlowFollowers: () => latest().entriesForSlowFollowers,
        oldSnapshots: () => latest().oldSnapshots ?? 0,
        isSnapshotRequested: () => latest().isSnapshotRequested,
        onSnapshot: () => channel.post({ kind: 'snapshot-written' }),
        isStuck: () => this.#silentChecks >= STUCK_AFTER_CHECKS,
        rewriteForwarded: (bytes) => withStoreTime(bytes, this.#storeTime()),
        onFatal: (error) => channel.post({ kind: 'fatal', error: serializeError(error) }),
        onRemoved: () => channel.post({ kind: 'removed' }),
      });
      this.#driver = log;
      channel.post({ kind: 'opened', leadership: log.leadership(), status: log.status(), recovery });
      log.onLeadership((leadership) => {
        // Send the status first, because a new leader immediately checks which members are reachable.
        channel.post({ kind: 'status', status: log.status() });
        channel.post({ kind: 'leadership', leadership });
      });
      this.#scheduleCheck(log);
      return log;
    } catch (error) {
      await options.wal.close();
      channel.post({ kind: 'open-failed', error: serializeError(error) });
      return undefined;
    }
  }

  /** Estimates the store time from the last keepalive and the time elapsed since. */
  #storeTime(): Instant {
    if (this.#keepalive === undefined) return 0;
    return this.#keepalive.storeTime + Math.max(0, this.#options.clock.now() - this.#keepalive.receivedAt);
  }

  async #handleRequest({ requestId, ...request }: { readonly requestId: number } & RaftRequest): Promise<void> {
    const { channel } = this.#options;
    let response: ResponseBody | undefined;
    try {
      const log = await this.#opening;
      if (log === undefined) throw walError('log-closed');
      response = await this.#execute(log, requestId, request);
    } catch (error) {
      response = { error: serializeError(error) };
    }
    if (response !== undefined) channel.post({ kind: 'response', requestId, ...response });
  }

  /** Returns undefined if the store has already received its response. */
  async #execute(log: RaftDriver, requestId: number, request: RaftRequest): Promise<ResponseBody | undefined> {
    switch (request.operation) {
      case 'propose':
        return await this.#propose(log, requestId, request);
      case 'read':
        await log.readBarrier(request.failFast);
        return {};
      case 'change-members':
        log.changeMembers(request.changes);
        this.#options.channel.post({ kind: 'status', status: log.status() });
        return {};
      case 'transfer-leadership':
        log.transferLeadership();
        return {};
      default:
        this.#cancelCheck();
        this.#machine.close();
        await log.close();
        return {};
    }
  }

  async #propose(
    log: RaftDriver,
    requestId: number,
    { bytes, term }: { bytes: Uint8Array; term?: number },
  ): Promise<ResponseBody | undefined> {
    const leadership = log.leadership();
    // Leadership may have been lost, or lost and regained, while the request was in flight.
    if (term !== undefined && (leadership.role !== 'leader' || leadership.term !== term))
      throw raftError('not-leader', { leader: leadership.leader });
    this.#machine.trackProposal(bytes, requestId);
    try {
      const entry = await log.propose(bytes, term !== undefined);
      return this.#machine.untrackProposal(bytes) ? { position: { index: entry.index, term: entry.term } } : undefined;
    } catch (error) {
      this.#machine.untrackProposal(bytes);
      throw error;
    }
  }

  #scheduleCheck(log: RaftDriver): void {
    this.#cancelCheck = this.#options.clock.after(CHECK_INTERVAL_MS, () => {
      this.#scheduleCheck(log);
      this.#checks++;
      this.#silentChecks++;
      const status = log.status();
      const hasOthers = status.others.length > 0;
      // The leader acts on member reachability, so it gets every update. Other members only display the status.
      if (hasOthers || this.#checks % CHECKS_PER_SECOND === 0) this.#options.channel.post({ kind: 'status', status });
      if (!hasOthers) return;
      if (this.#silentChecks % STUCK_AFTER_CHECKS === 0) this.#stepDown(log, 'the store is not responding');
      // The leader can commit through its followers' disks only until its write backlog is full.
      else if (this.#checks % STUCK_AFTER_CHECKS === 0 && log.diskStalledMs >= DISK_STALL_MS && othersCanElect(status))
        this.#stepDown(log, 'the disk is stalled');
    });
  }

  #stepDown(log: RaftDriver, cause: string): void {
    const { log: logger } = this.#options;
    try {
      log.transferLeadership();
      logger.warn({}, `transferring leadership: ${cause}`);
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      logger.warn({ reason: messageOf(error) }, `${cause}, and no other manager can take over leadership`);
    }
  }
}

/**
 * Returns whether the others can elect a leader without this member, which cannot persist a vote. If they cannot, it
 * remains the leader so that it can still serve reads.
 */
function othersCanElect({ configuration: { voters }, others }: Status): boolean {
  const healthyVoters = others.filter((other) => other.isActive && !isStalled(other) && voters.includes(other.id));
  return healthyVoters.length > voters.length / 2;
}
