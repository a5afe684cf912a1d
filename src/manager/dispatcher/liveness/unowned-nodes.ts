import type { Cancel } from '../../../base/index.ts';
import { heartbeatPeriodMs, type Node, type NodeId } from '../../../model/index.ts';
import type { Changed, Commit } from '../../../store/index.ts';
import type { DispatcherOptions } from '../options.ts';
import { Deadlines, PERIODS } from './heartbeat-deadlines.ts';
import { absent, down, HEARTBEAT_FAILURE, LEADERSHIP_CHANGED, UNKNOWN_HEARTBEAT_FAILURE } from './node-states.ts';
import { NodeWriter } from './node-writer.ts';

/** A node whose manager is gone has twice the time that it may be silent, as in Swarm. */
const GRACE_PERIODS = 6;

/** And at least so long, ms: agents pause up to 8 s between two tries, and one try may take 5 s. Else a short period would take them for dead. */
const MIN_GRACE_MS = 15_000;

/** Between two looks at which managers are there, ms. */
const LOOK_MS = 1_000;

const MANAGER_GONE =
  'the manager that it was connected to can not be reached: it is currently trying to find new manager';

export interface UnheldNodesOptions
  extends Pick<DispatcherOptions, 'nodeId' | 'view' | 'proposer' | 'clock' | 'storeNow' | 'awakeNow' | 'log'> {
  /** The managers that this leader and its log hear, itself included. */
  readonly managers: () => ReadonlySet<string>;
  /** For how long this leader and the followers of the last one have not heard a manager, ms. */
  readonly silentMs: (manager: NodeId) => number;
}

/**
 * The nodes that no manager answers for, which are the leader's: they get time to find another manager, then they are down. A node is written
 * here only as long as its `Internal.Holder` is none, or one that can't be reached; whoever opens a session with it takes it back.
 */
export class UnheldNodes {
  readonly #options: UnheldNodesOptions;
  readonly #writer: NodeWriter;
  /** By the manager that answers for them. */
  readonly #held = new Map<NodeId, Set<NodeId>>();
  readonly #seeking: Deadlines;
  /** Managers' own nodes: agent and manager are one process, which is silent altogether. */
  readonly #silent: Deadlines;
  /** With how many were missed at the time. */
  readonly #lost = new Map<NodeId, number>();
  #managers: ReadonlySet<string> = new Set();
  #stopLooking: Cancel | undefined;

  constructor(options: UnheldNodesOptions) {
    this.#options = options;
    this.#writer = new NodeWriter({ ...options, wanted: (node) => this.#wanted(node) });
    const shared = {
      ...options,
      periodMs: () => this.#periodMs(),
      onPassed: (nodeId: NodeId, together: number) => this.#passed(nodeId, together),
    };
    this.#seeking = new Deadlines(shared);
    this.#silent = new Deadlines(shared);
  }

  /** A leadership begins. Walks all nodes, once: 10 ms at 10,000. */
  start(): void {
    this.#writer.start();
    for (const node of this.#options.view.list('node')) this.#place(node);
    this.#look();
  }

  stop(): void {
    this.#stopLooking?.();
    this.#stopLooking = undefined;
    this.#writer.stop();
    this.#seeking.clear();
    this.#silent.clear();
    this.#held.clear();
    this.#lost.clear();
  }

  /** Every commit, in the turn that applied it. */
  noteCommit({ changes }: Commit): void {
    if (this.#stopLooking === undefined) return;
    for (const changed of changes) if (changed.table === 'node') this.#noteNode(changed);
  }

  #noteNode({ before, after }: Pick<Extract<Changed, { table: 'node' }>, 'before' | 'after'>): void {
    const { Holder } = before?.Internal ?? {};
    if (before !== undefined && Holder !== undefined && Holder !== after?.Internal.Holder)
      this.#held.get(Holder)?.delete(before.ID);
    if (after !== undefined) this.#place(after);
    else if (before !== undefined) this.#forget(before.ID);
  }

  #place({ ID, Internal: { Holder }, Status }: Node): void {
    if (Status.State === 'down' || Holder !== undefined) this.#forget(ID);
    if (Holder !== undefined) {
      const held = this.#held.get(Holder) ?? new Set();
      this.#held.set(Holder, held.add(ID));
    } else if (Status.State !== 'down' && !this.#isAwaited(ID)) {
      this.#await(ID, false);
      this.#writer.sync(ID);
    }
  }

  #look(): void {
    this.#managers = this.#options.managers();
    for (const [holder, nodeIds] of this.#held) {
      if (this.#managers.has(holder)) continue;
      this.#held.delete(holder);
      for (const nodeId of nodeIds) {
        this.#await(nodeId, nodeId === holder);
        this.#writer.sync(nodeId);
      }
    }
    this.#stopLooking = this.#options.clock.after(LOOK_MS, () => this.#look());
  }

  #await(nodeId: NodeId, isSilent: boolean): void {
    const periodMs = this.#periodMs();
    if (isSilent) this.#silent.set(nodeId, Math.max(0, PERIODS * periodMs - this.#options.silentMs(nodeId)));
    else this.#seeking.set(nodeId, Math.max(MIN_GRACE_MS, GRACE_PERIODS * periodMs));
  }

  #periodMs(): number {
    return heartbeatPeriodMs(this.#options.view.cluster()?.Spec ?? {});
  }

  #isAwaited(nodeId: NodeId): boolean {
    return this.#seeking.has(nodeId) || this.#silent.has(nodeId) || this.#lost.has(nodeId);
  }

  #forget(nodeId: NodeId): void {
    this.#seeking.delete(nodeId);
    this.#silent.delete(nodeId);
    this.#lost.delete(nodeId);
  }

  #passed(nodeId: NodeId, together: number): void {
    const node = this.#options.view.get('node', nodeId);
    if (node === undefined) return;
    // Its manager was away for a moment only.
    if (this.#isHeld(node)) {
      this.#place(node);
      return;
    }
    this.#options.log.warn({ nodeId }, 'node lost');
    this.#lost.set(nodeId, together);
    this.#writer.sync(nodeId);
  }

  #isHeld({ Internal: { Holder } }: Node): boolean {
    return Holder !== undefined && this.#managers.has(Holder);
  }

  #wanted(node: Node): Node | undefined {
    const { State } = node.Status;
    if (State === 'down' || this.#isHeld(node)) return undefined;
    const together = this.#lost.get(node.ID);
    if (together !== undefined) {
      const message = State === 'unknown' ? UNKNOWN_HEARTBEAT_FAILURE : HEARTBEAT_FAILURE;
      return down(node, message, { By: this.#options.nodeId, With: together }, this.#options.storeNow());
    }
    const { Holder } = node.Internal;
    if (Holder !== undefined) return absent(node, 'unknown', MANAGER_GONE);
    return State === 'ready' ? absent(node, 'unknown', LEADERSHIP_CHANGED) : undefined;
  }
}
