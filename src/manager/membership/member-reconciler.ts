import { type Cancel, type Clock, type Instant, messageOf, RucheError } from '../../base/index.ts';
import { concernsMembers, type MemberChange, planMembers } from '../../control/index.ts';
import type { Node, NodeId } from '../../model/index.ts';
import type { ManagerLog, NextTurn } from '../../replication/index.ts';
import type { Commit, View } from '../../store/index.ts';
import type { Proposer } from '../proposer.ts';
import type { Members } from './raft-members.ts';

/** Between two looks at who can be reached, ms; while a change is to be made, shorter: members catch up in between. */
const LOOK_MS = 1_000;
const CHANGING_LOOK_MS = 200;

/** Until a leader that could not hand over tries again, ms: nothing is written while it tries. */
const HAND_OVER_REST_MS = 10_000;

export interface MemberKeeperOptions {
  readonly members: Pick<Members, 'seen' | 'change' | 'handOver'>;
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submitAll'>;
  readonly clock: Clock;
  readonly nextTurn: NextTurn;
  readonly log: ManagerLog;
}

/**
 * Brings the members of the log to the roles of the nodes as long as this manager leads, and shows on the nodes who leads and who can be
 * reached. All that it decides on is in the store and the log: a new leader goes on with what it finds.
 */
export class MemberKeeper {
  readonly #options: MemberKeeperOptions;
  /** Nodes that are managers, or should be. */
  readonly #concerned = new Set<NodeId>();
  #isRunning = false;
  #isActing = false;
  #isMarked = false;
  #handsOverAt: Instant = 0;
  #alarm: Cancel = () => undefined;
  /** Why nothing could be changed last: it is told once. */
  #reason = '';

  constructor(options: MemberKeeperOptions) {
    this.#options = options;
  }

  /** A leadership begins. Walks all nodes, once. */
  start(): void {
    this.#isRunning = true;
    this.#handsOverAt = 0;
    for (const node of this.#options.view.list('node')) if (concernsMembers(node)) this.#concerned.add(node.ID);
    this.#look();
  }

  stop(): void {
    this.#isRunning = false;
    this.#alarm();
    this.#concerned.clear();
  }

  /** Every commit, in the turn that applied it. */
  noteCommit({ changes }: Commit): void {
    if (!this.#isRunning) return;
    for (const { table, before, after } of changes) {
      if (table !== 'node') continue;
      const isConcerned = after !== undefined && concernsMembers(after);
      if (isConcerned) this.#concerned.add(after.ID);
      else if (before !== undefined && !this.#concerned.delete(before.ID)) continue;
      this.#look();
    }
  }

  #look(): void {
    this.#isMarked = true;
    if (this.#isActing) return;
    this.#isActing = true;
    this.#alarm();
    // In a later turn: this may be within apply.
    this.#options.nextTurn().then(() => this.#actWhileMarked());
  }

  async #actWhileMarked(): Promise<void> {
    let isChanging = false;
    while (this.#isMarked && this.#isRunning) {
      this.#isMarked = false;
      const [acted] = await Promise.allSettled([this.#act()]);
      isChanging = acted.status === 'fulfilled' && acted.value;
      // A bug here must not end each leader in turn.
      if (acted.status === 'rejected')
        this.#options.log.error({ error: messageOf(acted.reason) }, 'members of the log not kept');
    }
    this.#isActing = false;
    if (!this.#isRunning) return;
    this.#alarm = this.#options.clock.after(isChanging ? CHANGING_LOOK_MS : LOOK_MS, () => this.#look());
  }

  /** Whether members are to change. */
  async #act(): Promise<boolean> {
    const { members, proposer } = this.#options;
    const seen = members.seen();
    const { writes, changes, handsOver } = planMembers(this.#nodes([...seen.voters, ...seen.learners]), seen);
    // What was not written is decided anew by the next look.
    if (writes.length > 0) await proposer.submitAll(writes, 'control');
    if (!this.#isRunning) return false;
    for (const change of changes) if (await this.#change(change)) break;
    if (handsOver) await this.#handOver();
    return changes.length > 0;
  }

  *#nodes(members: readonly string[]): Generator<Node> {
    for (const id of new Set([...this.#concerned, ...members])) {
      const node = this.#options.view.get('node', id);
      if (node !== undefined) yield node;
    }
  }

  async #change(change: MemberChange): Promise<boolean> {
    const { members, log } = this.#options;
    const isDone = await this.#attempt(() => members.change(change));
    if (isDone) log.info({ ...change }, 'members of the log change');
    return isDone;
  }

  async #handOver(): Promise<void> {
    const { clock, members, log } = this.#options;
    if (clock.now() < this.#handsOverAt) return;
    this.#handsOverAt = clock.now() + HAND_OVER_REST_MS;
    if (await this.#attempt(() => members.handOver())) log.info({}, 'lead handed over: this manager becomes a worker');
  }

  /** Most refusals pass: a change is under way, a member has not caught up, another one is away. */
  async #attempt(work: () => Promise<void>): Promise<boolean> {
    try {
      await work();
      return true;
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      const reason = messageOf(error);
      if (reason !== this.#reason) this.#options.log.info({ reason }, 'members of the log stay as they are');
      this.#reason = reason;
      return false;
    }
  }
}
