/**
 * Runs syncs on the leader. A sync copies new snapshots of a group of volumes from the node that uses them, their
 * primary, to their standby. It sends only the differences from a parent snapshot, if both nodes have one.
 *
 * A group is a set of services that must run on one node, with their volumes there.
 */

import { type Clock, type Instant, RucheError, Semaphore, withTimeout } from '../../base/index.ts';
import type { ComparisonPlan, FetchObstacle, FetchRequest, StandbyIo, SyncPlan } from '../../control/index.ts';
import {
  type AncestryProof,
  copyHolderOf,
  expectedVolumeOf,
  findCompleteCopy,
  holdersOf,
  isForgottenGeneration,
  knownCopyOf,
  type Node,
  type NodeId,
  nameOf,
  type StandbyCopy,
  type StandbyInventory,
  type StandbyVolume,
  type TaskTemplate,
  type VolumeRecord,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { failed, volumeDataError } from '../errors.ts';
import type { ManagerPort } from '../manager-port.ts';
import { withStallTimeout } from '../streams.ts';
import { previewOf, previewOfMove, upcomingFiles } from '../task-preview.ts';
import type { CommitRequest, StreamRequest, SyncSnapshot } from '../transport/operations.ts';
import type { VolumeTransport } from '../transport/transport.ts';

/** The time limit of a short call, to which a node responds from its memory, or after one small write. */
const CALL_TIMEOUT_MS = 30_000;
/**
 * The time limit of a proof of ancestry. A task's start waits for the proof, so this is below the node's own deadline
 * of five seconds.
 */
const PROOF_TIMEOUT_MS = 4_500;
/**
 * The time limit of a call that first writes all dirty data of the node's pool, as a snapshot and the end of a stream
 * do.
 */
const FLUSH_TIMEOUT_MS = 5 * 60_000;
const MEASURE_TIMEOUT_MS = 30 * 60_000;
/**
 * How often a sync is tried if another one commits first. Only a sync that was already running when a move began, a
 * canceled one, or one of a former leader can race with it.
 */
const ATTEMPTS = 3;
/**
 * The most full streams at once. All streams pass through the leader, and full ones have their own limit, so that they
 * never delay an incremental one.
 */
const MAX_FULL_STREAMS = 4;
const STREAMS_PER_PAIR = { full: 1, incremental: 4 } as const;

export type StandbyTransport = Pick<
  VolumeTransport,
  | 'check'
  | 'describeStandby'
  | 'proveAncestry'
  | 'takeForStandby'
  | 'relaySnapshot'
  | 'commitStandby'
  | 'compareSnapshot'
  | 'measureSnapshot'
  | 'cloneSnapshot'
  | 'prepare'
  | 'fetch'
  | 'retire'
>;

export interface StandbyRunnerOptions {
  readonly clock: Clock;
  readonly manager: () => Pick<ManagerPort, 'view' | 'storeNow'>;
  readonly transport: StandbyTransport;
}

/** Does a manager's I/O for standbys. The simulator runs it too. See docs/design/standby.md. */
export class StandbyRunner implements StandbyIo {
  readonly #options: StandbyRunnerOptions;
  /** The standby's last response to each plan. A job repeats the same object, so an idle sync needs only one call to each node. */
  readonly #inventories = new WeakMap<SyncPlan, StandbyInventory>();
  readonly #fullStreams = new Semaphore(MAX_FULL_STREAMS);
  /** The permits for each kind of stream from one node to another. */
  readonly #lanes = new Map<string, Semaphore>();
  /** Each has a permit that the sync of a move holds, by the ID of the group's first record. */
  readonly #moves = new Map<string | undefined, Semaphore>();
  readonly #startedAt: Instant;

  constructor(options: StandbyRunnerOptions) {
    this.#options = options;
    this.#startedAt = options.clock.now();
  }

  /**
   * Resolves when the standby durably has every write from before the call.
   *
   * @throws {RucheError} An error of `VolumeTransport`, or `standby-failed` if the standby could not store a full
   *   stream. The standby's previous copy stays usable.
   */
  async sync(plan: SyncPlan, signal: AbortSignal): Promise<StandbyCopy> {
    await this.#moves.get(plan.volumes[0]?.recordId)?.run(async () => undefined, signal);
    return await this.#sync(plan, signal);
  }

  /**
   * Like `sync`, for a move. It does not wait for a running sync, because the tasks may be stopped. No further one
   * starts meanwhile, because a series of short syncs could each commit first, and so make the move fail.
   */
  async syncForMove(plan: SyncPlan, signal: AbortSignal): Promise<StandbyCopy> {
    const key = plan.volumes[0]?.recordId;
    const permit = new Semaphore(1);
    this.#moves.set(key, permit);
    try {
      return await permit.run(() => this.#sync(plan, signal), signal);
    } finally {
      if (this.#moves.get(key) === permit) this.#moves.delete(key);
    }
  }

  async #sync(plan: SyncPlan, signal: AbortSignal): Promise<StandbyCopy> {
    const { transport } = this.#options;
    const recordIds = plan.volumes.map(({ recordId }) => recordId);
    const describe = (inner: AbortSignal) => transport.describeStandby(plan.to, recordIds, inner);
    let known =
      this.#inventories.get(plan) ?? (await this.#call('asking the standby', CALL_TIMEOUT_MS, signal, describe));
    this.#inventories.delete(plan);
    for (let attempt = 1; attempt <= ATTEMPTS; attempt++) {
      const { isAccepted, inventory } = await this.#attempt(plan, known, signal);
      const copy = findCompleteCopy(inventory, recordIds);
      if (isAccepted && copy !== undefined) {
        this.#inventories.set(plan, inventory);
        return copy;
      }
      known = inventory;
    }
    throw failed('the standby has not accepted the sync, because it keeps getting others');
  }

  /**
   * Has a primary prove that its volumes descend from the copies on their standbys, and asks every other holder whether
   * it has taken over. The primary asks for this before its first task with such a volume starts. If a former primary
   * does not respond in time, the next check of its volumes makes up for that.
   */
  async proveAncestry(nodeId: NodeId, signal: AbortSignal): Promise<AncestryProof> {
    const view = this.#options.manager().view();
    const records = [...view.find('volumeRecord', 'node', nodeId)];
    const withinLimit = <T>(work: (inner: AbortSignal) => Promise<T>) =>
      this.#call('comparing the volumes with their copies', PROOF_TIMEOUT_MS, signal, work);

    const unproven = new Set(records.filter(copyHolderOf));
    const proofs = Array.from(Map.groupBy(records, copyHolderOf), async ([standby, synced]) => {
      if (standby === undefined) return;
      await withinLimit((inner) =>
        this.#mayDoWithout(view, nodeId, view.get('node', standby))
          ? this.#proveFromStore(view, nodeId, synced, inner)
          : this.prove(nodeId, standby, synced, inner),
      );
      for (const record of synced) unproven.delete(record);
    });
    const supersededIds = new Set<string>();
    const checks = Array.from(recordsByOtherHolder(view, records), async ([holder, held]) => {
      const takenOver = await withinLimit((inner) => this.#findTakenOver(holder, held, inner));
      for (const { ID } of takenOver) supersededIds.add(ID);
    });
    const results = await Promise.allSettled([...proofs, ...checks]);
    const isComplete = results.every(({ status }) => status === 'fulfilled');
    return { isComplete, supersededIds: [...supersededIds], unprovenIds: Array.from(unproven, ({ ID }) => ID) };
  }

  /**
   * Reports whether the store may stand in for a standby. It does so only for one that is down, because it can be a
   * minute behind.
   *
   * If the primary is the only manager, a restored image has an old store too, which would vouch for the old data. That
   * store counts only if it knew of the outage before this daemon started. An image from a time at which the standby
   * still worked does not.
   */
  #mayDoWithout(view: View, primary: NodeId, standby: Node | undefined): boolean {
    if (standby === undefined) return true;
    const { DownSince } = standby.Internal;
    if (standby.Status.State !== 'down' || DownSince === undefined) return false;
    if ([...view.find('node', 'has', 'managerStatus')].some(({ ID }) => ID !== primary)) return true;
    const { clock, manager } = this.#options;
    return manager().storeNow() - DownSince > clock.now() - this.#startedAt;
  }

  /** Like `prove`, with the last states that the managers have stored. It rejects if a record has none. */
  async #proveFromStore(
    view: View,
    primary: NodeId,
    records: readonly VolumeRecord[],
    signal: AbortSignal,
  ): Promise<void> {
    const { transport } = this.#options;
    const epoch = view.cluster()?.Internal.Epoch ?? 0;
    const copies = records.flatMap((record) => knownCopyOf(record, epoch)?.Entry ?? []);
    if (copies.length < records.length) throw failed('the managers know nothing of the copy on the standby');
    // A proof that succeeds clears a divergence, which the standby may have shown with a newer state than this.
    const checks = await transport.check(primary, records.map(expectedVolumeOf), signal);
    const intact = records.filter((_record, at) => checks[at]?.problem === undefined);
    const volumes = intact.map(({ ID, Name }) => ({ recordId: ID, name: Name }));
    await transport.proveAncestry(primary, { volumes, copies }, signal);
  }

  /** Returns the records of which a node has a volume with a generation that the store has forgotten. */
  async #findTakenOver(holder: NodeId, records: readonly VolumeRecord[], signal: AbortSignal): Promise<VolumeRecord[]> {
    // The check of a new volume marks nothing.
    const volumes = records.map((record) => ({ ...expectedVolumeOf(record), State: 'new' as const }));
    const checks = await this.#options.transport.check(holder, volumes, signal);
    return records.filter((record, at) => isForgottenGeneration(record, holder, checks[at]?.generation ?? 0));
  }

  async prove(
    primary: NodeId,
    standby: NodeId,
    records: ReadonlyArray<Pick<VolumeRecord, 'ID' | 'Name'>>,
    signal: AbortSignal,
  ): Promise<void> {
    const { transport } = this.#options;
    const volumes = records.map(({ ID, Name }) => ({ recordId: ID, name: Name }));
    const recordIds = records.map(({ ID }) => ID);
    const { entries } = await transport.describeStandby(standby, recordIds, signal);
    await transport.proveAncestry(primary, { volumes, copies: entries }, signal);
  }

  /**
   * Compares the standby's copy of each volume with the same snapshot on the primary. Syncs continue meanwhile, and the
   * next one replaces a copy that differs.
   */
  async compare(plan: ComparisonPlan, signal: AbortSignal): Promise<void> {
    const { manager, transport } = this.#options;
    for (const recordId of plan.recordIds) {
      // Ask just before each volume, because both nodes keep only the snapshots of the last syncs.
      const inventory = await this.#call('asking the standby', CALL_TIMEOUT_MS, signal, (inner) =>
        transport.describeStandby(plan.to, [recordId], inner),
      );
      const copy = inventory.entries.find((entry) => entry.recordId === recordId);
      if (copy === undefined) throw failed('the standby has no copy to compare');
      if (awaitsReplacement(inventory)) continue;
      await transport.compareSnapshot(
        plan,
        { recordId, id: copy.snapshotId, comparedAt: manager().storeNow() },
        signal,
      );
    }
  }

  async prepare(nodeId: NodeId, templates: readonly TaskTemplate[], signal: AbortSignal): Promise<void> {
    const { manager, transport } = this.#options;
    for (const template of templates) await transport.prepare(nodeId, previewOf(manager().view(), template), signal);
  }

  /** Like `prepare`, but the node also fetches the files, because the tasks are about to move there. */
  async prepareMove(nodeId: NodeId, templates: readonly TaskTemplate[], signal: AbortSignal): Promise<void> {
    const { manager, transport } = this.#options;
    for (const template of templates)
      await transport.prepare(nodeId, previewOfMove(manager().view(), template), signal);
  }

  /** Has a node fetch everything that a task needs there. */
  fetch({ nodeId, template, running }: FetchRequest, signal: AbortSignal): Promise<FetchObstacle | undefined> {
    const { manager, transport } = this.#options;
    const task = { ...previewOf(manager().view(), template), files: upcomingFiles(template, running) };
    return transport.fetch(nodeId, task, signal);
  }

  /**
   * Runs one attempt of a sync. `known` is the standby's inventory, and must be from before the call: its sequence
   * number is what proves that the new snapshots are later than the standby's copy.
   */
  async #attempt(plan: SyncPlan, known: StandbyInventory, signal: AbortSignal) {
    const { manager, transport } = this.#options;
    // Read the time before the snapshots are taken. They then have every write from before this time, however long the
    // sync takes.
    const confirmedAt = manager().storeNow();
    const { from: _from, to: _to, ...contents } = plan;
    const replacement = awaitsReplacement(known) && { needsNew: true as const };
    const request = { ...contents, copies: known.entries, ...replacement, offeredIds: known.snapshotIds };
    const taken = await this.#call('taking the snapshots', FLUSH_TIMEOUT_MS, signal, (inner) =>
      transport.takeForStandby(plan.from, request, inner),
    );
    const volumes: Array<CommitRequest['volumes'][number]> = [];
    for (const [at, volume] of plan.volumes.entries()) {
      const snapshot = taken[at];
      if (snapshot === undefined) throw failed(`the primary has taken no snapshot of volume ${volume.name}`);
      if (!known.snapshotIds.includes(snapshot.id)) await this.#send(plan, volume, snapshot, signal);
      const { id: snapshotId, position, isUnproven } = snapshot;
      volumes.push({ ...volume, snapshotId, ...(position && { position }), ...(isUnproven && { isUnproven }) });
    }
    return await this.#call('confirming the standby', CALL_TIMEOUT_MS, signal, (inner) =>
      transport.commitStandby(plan.to, { volumes, afterSequence: known.sequence, confirmedAt }, inner),
    );
  }

  async #send(plan: SyncPlan, volume: StandbyVolume, snapshot: SyncSnapshot, signal: AbortSignal): Promise<void> {
    const { id, takenAt, parentId } = snapshot;
    if (parentId !== undefined) {
      try {
        const relay = () => this.#relay(plan, { volume, id, takenAt, parentId, sizeBytes: 0 }, signal);
        return await this.#lane('incremental', plan).run(relay, signal);
      } catch (error) {
        // Only a stream that a node has rejected is retried in full. After a lost connection, the next sync can be
        // incremental again.
        if (!(error instanceof RucheError && error.code === 'volume-node-failed')) throw error;
      }
    }
    const sendAll = async () => {
      const sizeBytes = await this.#call('measuring the snapshot', MEASURE_TIMEOUT_MS, signal, (inner) =>
        this.#options.transport.measureSnapshot(plan.from, id, inner),
      );
      await this.#relay(plan, { volume, id, takenAt, sizeBytes }, signal).catch((error: unknown) => {
        throw this.#attribute(plan, error);
      });
    };
    await this.#lane('full', plan).run(() => this.#fullStreams.run(sendAll, signal), signal);
  }

  /**
   * Turns the error of a stream into `standby-failed` if the standby has raised it. The primary has read the snapshot
   * then, so the cause is probably not in the data, and another standby may succeed.
   */
  #attribute({ to }: SyncPlan, error: unknown): unknown {
    const standby = this.#options.manager().view().get('node', to);
    if (standby === undefined || !(error instanceof RucheError) || error.code !== 'volume-node-failed') return error;
    const isOfStandby = error.params.node === nameOf('node', standby) || error.params.node === to;
    return isOfStandby ? volumeDataError('standby-failed', { reason: error.message }) : error;
  }

  #relay(plan: SyncPlan, request: StreamRequest, signal: AbortSignal): Promise<void> {
    const { clock, transport } = this.#options;
    return withStallTimeout(clock, { timeoutMs: FLUSH_TIMEOUT_MS, signal }, (inner, onProgress) =>
      transport.relaySnapshot(plan, request, onProgress, inner),
    );
  }

  #lane(kind: keyof typeof STREAMS_PER_PAIR, { from, to }: SyncPlan): Semaphore {
    return this.#lanes.getOrInsertComputed(`${kind} ${from} ${to}`, () => new Semaphore(STREAMS_PER_PAIR[kind]));
  }

  #call<T>(
    what: string,
    timeoutMs: number,
    signal: AbortSignal,
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    return withTimeout(this.#options.clock, { what, timeoutMs, signal }, work);
  }
}

/** Groups the pooled records of a primary by each other node of the cluster that has, or has had, a copy of them. */
function recordsByOtherHolder(view: View, records: readonly VolumeRecord[]): Map<NodeId, VolumeRecord[]> {
  const byHolder = new Map<NodeId, VolumeRecord[]>();
  for (const record of records.filter(({ IsPooled, State }) => IsPooled && State !== 'new')) {
    const others = holdersOf(record).filter((id) => id !== record.NodeID && view.get('node', id) !== undefined);
    for (const id of others) byHolder.getOrInsert(id, []).push(record);
  }
  return byHolder;
}

/** Reports whether a standby has stopped offering its own copy as a parent, because that differs from the original. */
function awaitsReplacement({ entries, snapshotIds }: StandbyInventory): boolean {
  return entries.some(({ snapshotId }) => !snapshotIds.includes(snapshotId));
}
