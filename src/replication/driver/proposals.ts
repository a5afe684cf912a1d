import { baseError, type Random, RucheError } from '../../base/index.ts';
import { type Entry, isMember, type MemberId, type Position, raftError } from '../../raft/index.ts';
import { storeError } from '../../store/index.ts';
import { replicationError } from '../errors.ts';
import type { CommittedEntry, StateMachine } from '../replicated-log.ts';
import type { MessageRouter, ProposalMessage } from './message-router.ts';
import type { RaftRunner } from './raft-runner.ts';

/** How long a proposal may take to be committed, in ticks. */
const TIMEOUT_TICKS = 200;

/** The limit on proposals in flight. The manager's proposer normally has only one. */
const MAX_PENDING = 64;

interface PendingProposal {
  readonly resolve: (entry: CommittedEntry) => void;
  readonly reject: (error: Error) => void;
  ticksLeft: number;
}

type ForwardRequest = Extract<ProposalMessage, { kind: 'propose' }>;

export interface ProposalTrackerOptions {
  readonly id: MemberId;
  readonly runner: RaftRunner;
  readonly router: MessageRouter;
  readonly machine: StateMachine;
  readonly random: Random;
  readonly appliedIndex: () => number;
  /** Rewrites a forwarded command before the leader appends it. */
  readonly rewriteForwarded?: (command: Uint8Array) => Uint8Array;
}

/**
 * Appends proposals on the leader, forwards them from a follower, and tracks each one until it is applied. A proposal
 * whose outcome can no longer be determined is rejected with `outcome-unknown` and is never retried.
 */
export class ProposalTracker {
  readonly #options: ProposalTrackerOptions;
  /** Identifies this run of the process, because request IDs start at 1 again after a restart. */
  readonly #incarnation: number;
  /** Proposals that are in the leader's log, by index. */
  readonly #appended = new Map<number, PendingProposal & { readonly term: number }>();
  /** Proposals that are waiting for the leader's response, by request ID. */
  readonly #forwarded = new Map<number, PendingProposal>();
  /** The last request of each follower, used to drop duplicates. */
  readonly #lastRequests = new Map<MemberId, Pick<ForwardRequest, 'incarnation' | 'requestId'>>();
  #nextRequestId = 1;

  constructor(options: ProposalTrackerOptions) {
    this.#options = options;
    this.#incarnation = options.random.below(2 ** 32);
  }

  /** Throws `queue-full` if too many proposals are in flight. */
  checkCapacity(): void {
    if (this.#appended.size + this.#forwarded.size >= MAX_PENDING)
      throw baseError('queue-full', { what: 'the Raft log', limit: MAX_PENDING });
  }

  /** Resolves when the command is applied locally. Throws synchronously if it cannot be appended or forwarded. */
  propose(command: Uint8Array, asLeader: boolean): Promise<CommittedEntry> {
    const { id, runner, router, machine } = this.#options;
    this.checkCapacity();
    machine.check(command);
    const { leader } = runner.state;
    if (leader === undefined) throw storeError('no-leader');
    if (leader === id) {
      const { index, term } = runner.request((raft) => raft.propose([command]));
      return new Promise((resolve, reject) => {
        this.#appended.set(index, { term, resolve, reject, ticksLeft: TIMEOUT_TICKS });
      });
    }
    if (asLeader) throw raftError('not-leader', { leader });
    const requestId = this.#nextRequestId++;
    return new Promise((resolve, reject) => {
      this.#forwarded.set(requestId, { resolve, reject, ticksLeft: TIMEOUT_TICKS });
      router.send(leader, { kind: 'propose', incarnation: this.#incarnation, requestId, command });
    });
  }

  onMessage(from: MemberId, message: ProposalMessage): void {
    if (message.kind === 'propose') {
      this.#onForwardRequest(from, message);
      return;
    }
    const proposal = this.#forwarded.get(message.requestId);
    if (proposal === undefined || message.incarnation !== this.#incarnation) return;
    this.#forwarded.delete(message.requestId);
    if (message.kind === 'rejected') proposal.reject(message.error);
    // If the entry was applied before this response arrived, its outcome was not recorded.
    else if (message.index <= this.#options.appliedIndex()) proposal.reject(replicationError('outcome-unknown'));
    else this.#appended.set(message.index, { ...proposal, term: message.term });
  }

  isAwaited({ index }: Entry): boolean {
    return this.#appended.has(index);
  }

  onApplied(entries: readonly Entry[]): void {
    if (this.#appended.size === 0) return;
    for (const entry of entries) {
      const proposal = this.#appended.get(entry.index);
      if (proposal === undefined) continue;
      this.#appended.delete(entry.index);
      if (proposal.term === entry.term) proposal.resolve(entry);
      // Another leader overwrote the entry, so the proposal was never committed.
      else
        proposal.reject(
          raftError('leadership-transferring', { to: this.#options.runner.state.leader ?? 'another manager' }),
        );
    }
  }

  tick(): void {
    for (const pending of [this.#appended, this.#forwarded]) {
      for (const [key, proposal] of pending) {
        if (--proposal.ticksLeft > 0) continue;
        pending.delete(key);
        proposal.reject(replicationError('outcome-unknown'));
      }
    }
  }

  /** Rejects every pending proposal with `outcome-unknown`. */
  abandonAll(cause?: Error): void {
    const pending = [...this.#appended.values(), ...this.#forwarded.values()];
    this.#appended.clear();
    this.#forwarded.clear();
    for (const { reject } of pending) reject(replicationError('outcome-unknown', cause === undefined ? {} : { cause }));
  }

  #onForwardRequest(from: MemberId, { incarnation, requestId, command }: ForwardRequest): void {
    const { router } = this.#options;
    const last = this.#lastRequests.get(from);
    if (last?.incarnation === incarnation && requestId <= last.requestId) return;
    this.#lastRequests.set(from, { incarnation, requestId });
    try {
      // The response is sent before replication, so the follower knows the index by the time it applies the entry.
      router.send(from, { kind: 'proposed', incarnation, requestId, ...this.#appendForwarded(from, command) });
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      router.send(from, { kind: 'rejected', incarnation, requestId, error });
    }
  }

  #appendForwarded(from: MemberId, command: Uint8Array): Position {
    const { runner, machine, rewriteForwarded } = this.#options;
    // A removed member may still have a valid certificate.
    if (!isMember(runner.state.status.configuration, from)) throw replicationError('not-raft-member', { member: from });
    const rewritten = rewriteForwarded?.(command) ?? command;
    // The sender has checked the command too, but it may run a newer version than this leader.
    machine.check(rewritten);
    const position = runner.request((raft) => raft.propose([rewritten]));
    runner.expediteCommit(position.index);
    return position;
  }
}
