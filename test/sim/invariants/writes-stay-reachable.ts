import { describeLocalSnapshot } from '../../../src/api/index.ts';
import { messageOf } from '../../../src/base/index.ts';
import { isDataUnreachable, isLeftBehind, planManualFailover, planRestore } from '../../../src/control/index.ts';
import { type NodeId, syncedStandbyOf, type VolumeRecord } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import { SIMULATED_TRASH_MS } from '../world/cluster-data.ts';
import type { Host } from '../world/host.ts';
import type { CopyOnDisk, HostVolumes } from '../world/host-volumes.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

const name = 'writes-stay-reachable';

/** Covers the interval of the ticks, a call to a node, and the difference between the store times of two leaders. */
const TOLERANCE = ms(5_000);
/** The longest time until the leader repeats a review that could not reach a node. */
const REVIEW_INTERVAL = ms(120_000);
/** Planning a restore of every copy is slow, so it happens only in some ticks. */
const TICKS_PER_LISTING = 20;
const never = new AbortController().signal;

/** What the previous tick has seen on the disk of a host. */
interface DiskState {
  readonly copies: readonly CopyOnDisk[];
  /** When each copy in the trash was first seen there, by its key. */
  readonly trashedAt: Map<string, Micros>;
  readonly wasPoolFull: boolean;
}

/** The observers start again when an older state of the cluster is restored, but the disks keep their trash. */
const disks = new WeakMap<HostVolumes, DiskState>();

/**
 * Checks the disks against the table of deletions in docs/design/copies.md, without asking `decideDeletion`.
 *
 * The rule holds for each host on its own. A copy on another host never justifies a deletion, because that host may be
 * dead. It also holds for writes that a restore, a reset or a failover has discarded, because the user may regret that.
 */
export const writesStayReachable: Invariant = {
  name,
  description:
    'a host keeps each acknowledged write that it has until the trash expires, is purged or is full, and a command can restore or promote it',
  observe: (world) => {
    /** Since when a leader has known that the current data of a record is unreachable. No node can know that earlier. */
    const unreachableSince = new Map<string, Micros>();
    /** The node that could take over each record, as last seen while its primary worked. */
    const standbys = new Map<string, { readonly nodeId: NodeId; readonly generation: number }>();
    /** When the leader was last unable to reach each host. */
    const cutOffAt = new Map<Host, Micros>();
    let ticks = 0;

    function checkDisk(view: View | undefined, host: Host): void {
      const { now } = world.timeline;
      const copies = host.data.describeDisk();
      const previous = disks.get(host.data);
      // A deleted copy keeps its time, because an older disk can bring it back.
      const trashedAt = previous?.trashedAt ?? new Map<string, Micros>();
      for (const { key, isInTrash } of copies) if (isInTrash && !trashedAt.has(key)) trashedAt.set(key, now);
      disks.set(host.data, { copies, trashedAt, wasPoolFull: host.data.pool.isFull });
      const destroyed = new Set(host.data.destroyedEntries.splice(0));
      if (world.data.reach(host.nodeId) === undefined) cutOffAt.set(host, now);
      if (previous === undefined) return;

      const mayHaveMissedReview = now - (cutOffAt.get(host) ?? -Infinity) < REVIEW_INTERVAL;
      const mayBeDeleted = (copy: CopyOnDisk) => {
        const isNeeded = view?.get('volumeRecord', copy.recordId) !== undefined;
        const mayBeBestCopy = isNeeded && now - (unreachableSince.get(copy.recordId) ?? now) > TOLERANCE;
        const freesSpace = previous.wasPoolFull && copy.isPooled && copy.isHistory && !copy.hasLostWrites;
        // A node learns of an outage only from a review. The trash expires only in one, but a pool can fill without.
        if (mayBeBestCopy) return freesSpace && mayHaveMissedReview;
        const hasExpired = now - (previous.trashedAt.get(copy.key) ?? now) >= ms(SIMULATED_TRASH_MS) - TOLERANCE;
        return hasExpired || freesSpace;
      };
      const changed = previous.copies.filter((copy) => !copies.some((other) => isContinuation(other, copy)));
      const excused = new Set(changed.filter(mayBeDeleted).flatMap(({ entries }) => entries));
      for (const copy of changed) {
        const lost = findMissing(world, copy, copies).difference(excused).difference(destroyed);
        if (lost.size > 0)
          world.fail(name, `${host.name} has deleted its last copy of ${lost.size} acknowledged writes: ${copy.key}`);
      }
    }

    function checkPromotion(view: View, record: VolumeRecord): void {
      const { ID, Generation: generation } = record;
      if (!isDataUnreachable(view, record)) {
        unreachableSince.delete(ID);
        const nodeId = syncedStandbyOf(record);
        if (nodeId !== undefined && !isLeftBehind(record)) standbys.set(ID, { nodeId, generation });
        else standbys.delete(ID);
        return;
      }
      unreachableSince.getOrInsert(ID, world.timeline.now);
      const standby = standbys.get(ID);
      const target = standby?.generation === generation ? view.get('node', standby.nodeId) : undefined;
      if (target === undefined || !hasSyncedCopy(world, target.ID, record)) return;
      try {
        planManualFailover(view, { record, target }, view.storeTime);
        world.count('branch copy of a lost primary can be promoted');
      } catch (error) {
        world.fail(name, `the standby's copy of ${record.Name} is stranded: ${messageOf(error)}`);
      }
    }

    return {
      onTick: (view) => {
        if (world.data.everAcknowledged.size === 0) return;
        if (view !== undefined) {
          // The copy of a removed record is in the trash, so it needs a restore instead of a promotion.
          for (const id of standbys.keys()) if (view.get('volumeRecord', id) === undefined) standbys.delete(id);
          for (const record of view.list('volumeRecord')) checkPromotion(view, record);
        }
        for (const host of world.hosts.values()) checkDisk(view, host);
        if (++ticks % TICKS_PER_LISTING === 0) for (const host of world.hosts.values()) void checkListing(world, host);
      },
    };
  },
};

/** Reports whether a copy is still there, and has at most gained entries at its end. */
function isContinuation(later: CopyOnDisk, earlier: CopyOnDisk): boolean {
  if (later.key !== earlier.key) return false;
  return later.entries === earlier.entries || earlier.entries.every((entry, at) => later.entries[at] === entry);
}

/** Returns the acknowledged entries of a copy that none of the others has. */
function findMissing(world: World, copy: CopyOnDisk, others: readonly CopyOnDisk[]): Set<number> {
  let missing = world.data.everAcknowledged.intersection(new Set(copy.entries));
  for (const { entries } of others.toReversed()) {
    if (missing.size === 0) break;
    missing = missing.difference(new Set(entries));
  }
  return missing;
}

/** Reports whether a node has completed a sync of a record's current generation. */
function hasSyncedCopy(world: World, nodeId: NodeId, { ID, Generation }: VolumeRecord): boolean {
  const data = [...world.hosts.values()].find((host) => host.nodeId === nodeId)?.data;
  const entry = data?.ledger?.entries.find(({ recordId }) => recordId === ID);
  return entry?.generation === Generation && data?.pool.snapshots.has(entry.snapshotId) === true;
}

/** Checks that `ruche volume snapshot ls` lists each snapshot and trashed volume of a host, and that it can be restored. */
async function checkListing(world: World, { name: hostname, nodeId, data }: Host): Promise<void> {
  if (world.data.reach(nodeId) === undefined) return;
  const reported = await data.listCopies(never);
  const view = world.view();
  const node = view?.get('node', nodeId);
  if (view === undefined || node?.Status.State !== 'ready') return;

  const copies = reported.map((copy) => describeLocalSnapshot(view, undefined, nodeId, copy));
  const listed = copies.filter((copy) => copy !== undefined);
  const hidden = reported.find((_, at) => copies[at] === undefined);
  if (hidden !== undefined) world.fail(name, `no command lists ${hidden.id} on ${hostname}`);
  for (const copy of listed) {
    try {
      planRestore(view, { snapshots: [copy], node, name: 'rescued', copies: listed });
    } catch (error) {
      world.fail(name, `${copy.ID} on ${hostname} cannot be restored: ${messageOf(error)}`);
    }
  }
}
