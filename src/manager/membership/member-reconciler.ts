import { type Cancel, type Clock, type Instant, messageOf, RucheError } from '../../base/index.ts';
import { affectsMembership, type MemberChange, planMembers } from '../../control/index.ts';
import type { Node, NodeId } from '../../model/index.ts';
import type { ManagerLog, NextTurn } from '../../replication/index.ts';
import type { Commit, View } from '../../store/index.ts';
import type { Proposer } from '../proposer.ts';
import type { RaftMembers } from './raft-members.ts';

/**
 * The interval between reachability checks, in milliseconds. It is shorter while a membership change is pending,
 * because the change may be waiting for a member to catch up.
 */
const POLL_INTERVAL_MS = 1_000;
const PENDING_POLL_INTERVAL_MS = 200;

/** The delay before retrying a failed leadership transfer, in milliseconds. Writes are blocked during each attempt. */
const TRANSFER_RETRY_MS = 10_000;

export interface MemberReconcilerOptions {
  readonly members: Pick<RaftMembers, 'membership' | 'change' | 'transferLeadership'>;
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submitAll'>;
  readonly clock: Clock;
  readonly nextTurn: NextTurn;
  readonly log: ManagerLog;
}

/**
 * Runs on the leader and reconciles Raft membership with node roles. It also records the leader and each manager's
 * reachability on the node objects. All of its input is in the store and the Raft configuration, so a new leader can
 * continue where the old one stopped.
 */
export class MemberReconciler {
  readonly #options: MemberReconcilerOptions;
  /** The nodes that are managers or are being promoted. */
  readonly #managerIds = new Set<NodeId>();
  #isRunning = false;
  #isReconciling = false;
  #isDirty = false;
  #nextTransferAt: Instant = 0;
  #cancelTimer: Cancel = () => undefined;
  /** The reason why the last change failed, kept so that it is logged only once. */
  #lastFailureReason = '';

  constructor(options: MemberReconcilerOptions) {
    this.#options = options;
  }

  /** Starts reconciling when this manager becomes the leader. Scans all nodes once. */
  start(): void {
    this.#isRunning = true;
    this.#nextTransferAt = 0;
    for (const node of this.#options.view.list('node')) if (affectsMembership(node)) this.#managerIds.add(node.ID);
    this.#scheduleReconcile();
  }

  stop(): void {
    this.#isRunning = false;
    this.#cancelTimer();
    this.#managerIds.clear();
  }

  /** Must be called synchronously for every commit. */
  onCommit({ changes }: Commit): void {
    if (!this.#isRunning) return;
    for (const { table, before, after } of changes) {
      if (table !== 'node') continue;
      const isManager = after !== undefined && affectsMembership(after);
      if (isManager) this.#managerIds.add(after.ID);
      else if (before !== undefined && !this.#managerIds.delete(before.ID)) continue;
      this.#scheduleReconcile();
    }
  }

  #scheduleReconcile(): void {
    this.#isDirty = true;
    if (this.#isReconciling) return;
    this.#isReconciling = true;
    this.#cancelTimer();
    // Yield to the event loop first, because the store may be in the middle of applying an entry.
    void this.#options.nextTurn().then(() => this.#reconcileWhileDirty());
  }

  async #reconcileWhileDirty(): Promise<void> {
    let isChanging = false;
    while (this.#isDirty && this.#isRunning) {
      this.#isDirty = false;
      const [result] = await Promise.allSettled([this.#reconcile()]);
      isChanging = result.status === 'fulfilled' && result.value;
      // Log the error instead of throwing, so that a bug here does not crash each successive leader.
      if (result.status === 'rejected')
        this.#options.log.error({ error: messageOf(result.reason) }, 'failed to reconcile Raft membership');
    }
    this.#isReconciling = false;
    if (!this.#isRunning) return;
    this.#cancelTimer = this.#options.clock.after(isChanging ? PENDING_POLL_INTERVAL_MS : POLL_INTERVAL_MS, () =>
      this.#scheduleReconcile(),
    );
  }

  /** Runs one reconcile pass and returns whether membership changes are pending. */
  async #reconcile(): Promise<boolean> {
    const { members, proposer, view } = this.#options;
    const membership = members.membership();
    const { writes, changes, transferLeadership } = planMembers(
      this.#nodes([...membership.voters, ...membership.learners]),
      membership,
      view.storeTime,
    );
    // The next pass recomputes any writes that fail.
    if (writes.length > 0) await proposer.submitAll(writes, 'control');
    if (!this.#isRunning) return false;
    for (const change of changes) if (await this.#change(change)) break;
    if (transferLeadership) await this.#transferLeadership();
    return changes.length > 0;
  }

  *#nodes(members: readonly string[]): Generator<Node> {
    for (const id of new Set([...this.#managerIds, ...members])) {
      const node = this.#options.view.get('node', id);
      if (node !== undefined) yield node;
    }
  }

  async #change(change: MemberChange): Promise<boolean> {
    const { members, log } = this.#options;
    const isDone = await this.#attempt(() => members.change(change));
    if (isDone) log.info({ ...change }, 'changing Raft membership');
    return isDone;
  }

  async #transferLeadership(): Promise<void> {
    const { clock, members, log } = this.#options;
    if (clock.now() < this.#nextTransferAt) return;
    this.#nextTransferAt = clock.now() + TRANSFER_RETRY_MS;
    if (await this.#attempt(() => members.transferLeadership()))
      log.info({}, 'transferred leadership because this manager is being demoted');
  }

  /**
   * Runs an operation and returns whether it succeeded. Most errors are transient: another change is in flight, a
   * member has not caught up, or a member is unreachable.
   */
  async #attempt(operation: () => Promise<void>): Promise<boolean> {
    try {
      await operation();
      return true;
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      const reason = messageOf(error);
      if (reason !== this.#lastFailureReason) this.#options.log.info({ reason }, 'Raft membership change postponed');
      this.#lastFailureReason = reason;
      return false;
    }
  }
}
