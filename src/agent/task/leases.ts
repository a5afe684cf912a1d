/**
 * Tracks the leases of a node's tasks. A task with a lease is killed when the managers have not confirmed its node for
 * 20 seconds, so that they can safely start its successor elsewhere. See docs/design/tasks.md#leases.
 *
 * A lease must survive a restart of the daemon. Otherwise, a daemon that restarts during a partition would give its
 * tasks 20 more seconds each time, and they would still run when their successors start. But an upgrade must not kill
 * a task, however long it takes. The end of a lease is therefore stored only while the node has no contact with a
 * manager, and a task without a stored end starts with a full lease.
 */
import type { Cancel, Clock, Instant } from '../../base/index.ts';
import { isExclusive, isTerminal, TASK_LEASE_MS, type TaskId } from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import type { TaskEntry } from '../state/task-manager-state.ts';
import type { TaskEvent } from './events.ts';

/**
 * A node has lost contact with the managers when its last confirmation is this old. A confirmation is normally up to
 * two seconds old, and an election adds about as much.
 */
const CONTACT_TIMEOUT_MS = 5_000;

export interface TaskLeasesOptions {
  readonly clock: Clock;
  /** Returns the milliseconds since the host has booted. Unlike `clock`, it can be compared between processes. */
  readonly hostUptimeMs: () => number;
  /** Passes an event to the state machine of a task, which enforces its lease. */
  readonly dispatch: (entry: TaskEntry, event: TaskEvent) => void;
  /** Writes the records of these tasks to the agent's state file. */
  readonly save: (ids: readonly TaskId[]) => void;
}

interface Lease {
  readonly entry: TaskEntry;
  /** When the managers have last confirmed the node. It is in the distant past for a task from the state file. */
  confirmedAt: Instant;
  /** The end of the lease that the state file has, as a host uptime. */
  storedEnd: number | undefined;
  /** The ID of the leader's grant. A task that has its lease through its service's label has none. */
  grant: string | undefined;
}

export class TaskLeases {
  readonly #options: TaskLeasesOptions;
  readonly #leases = new Map<TaskId, Lease>();
  #cancelTimer: Cancel | undefined;
  #isStopped = false;

  constructor(options: TaskLeasesOptions) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#leases.size === 0;
  }

  /** The IDs of the leader's grants whose leases this node enforces, sorted. */
  get grants(): string[] {
    return [...this.#leases.values()].flatMap(({ grant }) => grant ?? []).sort();
  }

  /** Returns the end of a task's lease for the state file, as a host uptime, or `undefined` if none is to be stored. */
  storedEndOf(id: TaskId): number | undefined {
    return this.#leases.get(id)?.storedEnd;
  }

  /**
   * Starts or ends the lease of a task, as its assignment requires. Call it for each new or changed assignment.
   *
   * @param storedEnd What the previous process has stored for this task since the host's boot, if anything.
   */
  assign(entry: TaskEntry, { ID, LeaseGrant: grant }: AssignedTask, storedEnd?: number): void {
    const { clock, hostUptimeMs, dispatch } = this.#options;
    if (isTerminal(entry.machine.status.State)) return;
    const needsLease = grant !== undefined || isExclusive(entry.template?.ServiceLabels);
    const existing = this.#leases.get(ID);
    if (existing !== undefined) {
      existing.grant = grant;
      if (needsLease) return;
      this.#leases.delete(ID);
      dispatch(entry, { kind: 'leaseWithdrawn' });
    } else if (needsLease) {
      const now = clock.now();
      const remainingMs = storedEnd === undefined ? TASK_LEASE_MS : Math.min(TASK_LEASE_MS, storedEnd - hostUptimeMs());
      const confirmedAt = entry.isRestored ? Number.NEGATIVE_INFINITY : now;
      this.#leases.set(ID, { entry, confirmedAt, storedEnd, grant });
      dispatch(entry, { kind: 'leaseStarted', until: now + remainingMs });
      this.#store();
    }
  }

  /** Forgets the lease of a task that has exited. */
  release(id: TaskId): void {
    this.#leases.delete(id);
  }

  /**
   * Extends the leases from a time at which the node was not considered down.
   *
   * @param revoked The tasks whose leases the managers no longer renew.
   */
  renew(confirmedAt: Instant, revoked: readonly TaskId[]): void {
    const { clock, dispatch } = this.#options;
    const from = Math.min(confirmedAt, clock.now());
    for (const [id, lease] of [...this.#leases]) {
      if (revoked.includes(id)) continue;
      lease.confirmedAt = Math.max(lease.confirmedAt, from);
      dispatch(lease.entry, { kind: 'leaseRenewed', until: from + TASK_LEASE_MS });
    }
    this.#store();
  }

  /** Keeps what is stored now. The rest of a shutdown can be slow, which must not count as a loss of contact. */
  stop(): void {
    this.#store();
    this.#isStopped = true;
    this.#cancelTimer?.();
  }

  /** Stores the ends of the leases that are not being renewed, and clears the others. A healthy node writes nothing. */
  #store(): void {
    if (this.#isStopped) return;
    const { clock, hostUptimeMs, save } = this.#options;
    const now = clock.now();
    const changed: TaskId[] = [];
    let nextCheckAt = Number.POSITIVE_INFINITY;
    for (const [id, lease] of this.#leases) {
      const state = lease.entry.machine.lease;
      const contactEndsAt = lease.confirmedAt + CONTACT_TIMEOUT_MS;
      let end: number | undefined;
      if (state?.phase !== 'held') end = 0;
      else if (now >= contactEndsAt) end = Math.floor(hostUptimeMs() + state.until - now);
      else nextCheckAt = Math.min(nextCheckAt, contactEndsAt);
      if (end !== lease.storedEnd) changed.push(id);
      lease.storedEnd = end;
    }
    if (changed.length > 0) save(changed);

    this.#cancelTimer?.();
    if (Number.isFinite(nextCheckAt)) this.#cancelTimer = clock.after(nextCheckAt - now, () => this.#store());
  }
}
