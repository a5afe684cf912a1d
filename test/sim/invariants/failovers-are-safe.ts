import {
  formerPrimariesOf,
  isShuttingDown,
  isTerminal,
  type Task,
  type VolumeOperation,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { ms } from '../virtual/index.ts';
import { isInUse } from '../world/cluster-data.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

const name = 'failovers-are-safe';

/** The promised window for the simulator's interval: the limit of 60 seconds and the lease of 20. */
const WINDOW = ms(80_000);
/** The store times of two leaders can differ by this much. */
const CLOCK_TOLERANCE_MS = 2_000;

/** The observers start again when an older state of the cluster is restored, which brings its operations back. */
const judgedOperations = new WeakMap<World, Set<string>>();

/**
 * Judges each promotion by the disks and the containers themselves. It then excuses the lost entries, so it must precede
 * `data-survives`, which checks that nothing else is ever missing.
 */
export const failoversAreSafe: Invariant = {
  name,
  description:
    'an automatic failover follows the end of the old task, undoes no restore, lets no task complete on the old copy, loses at most its window, and says from when',
  observe: (world) => {
    const judged = judgedOperations.getOrInsert(world, new Set());
    /** The store time at which each entry was written. */
    const storeTimes = new Map<number, number>();
    function judge(operation: VolumeOperation): void {
      if (operation.Status.PromotedAt === undefined || judged.has(operation.ID)) return;
      judged.add(operation.ID);
      for (const { Volume } of operation.Spec.Volumes) judgeVolume(world, operation, Volume.Name, storeTimes);
    }
    return {
      onCommit: ({ changes }, view) => {
        for (const { table, before, after } of changes) {
          if (table === 'volumeOperation' && after !== undefined) judge(after);
          if (table === 'task' && before && after) checkCompletion(world, view, before, after);
          if (table === 'volumeRecord' && before && after && before.NodeID !== after.NodeID)
            countHandover(world, view, before.NodeID);
        }
      },
      onTick: (view) => {
        if (view === undefined || view.count('volumeRecord') === 0) return;
        // Entries that are committed during a leader change are not observed one by one.
        for (const operation of view.list('volumeOperation')) judge(operation);
        const now = [...world.managers()].find(({ host }) => host === world.leader())?.manager.storeNow();
        if (now !== undefined) storeTimes.set(world.timeline.now, now);
      },
    };
  },
};

function checkCompletion(world: World, view: View, before: Task, { ID, NodeID, Status, Internal }: Task): void {
  if (isTerminal(before.Status.State) || Status.State !== 'complete') return;
  for (const volume of Internal.Volumes ?? []) {
    const record = view.get('volumeRecord', volume.ID);
    if (record !== undefined && formerPrimariesOf(record).some((id) => id === NodeID))
      world.fail(name, `task ${ID} has completed on an old copy of ${record.Name}`);
  }
}

function countHandover(world: World, view: View, sourceId: string): void {
  const source = view.get('node', sourceId);
  if (source !== undefined && isShuttingDown(source)) world.count('branch move from a host that is shutting down');
}

function judgeVolume(
  world: World,
  { ID, Spec: { Source }, Status }: VolumeOperation,
  volume: string,
  storeTimes: ReadonlyMap<number, number>,
): void {
  if (Source.Kind !== 'standby') return;
  const { acknowledged, discarded, clones } = world.data;
  const promoted = new Set(clones.get(`${ID}/${volume}`));
  const expected = acknowledged.get(volume) ?? [];
  acknowledged.set(
    volume,
    expected.filter((entry) => promoted.has(entry)),
  );
  world.count(`branch ${Source.DownSince === undefined ? 'manual' : 'automatic'} failover`);
  if (Source.DownSince === undefined) {
    // A user may promote a copy from before a restore, which brings back what that restore has discarded.
    discarded.set(volume, discarded.get(volume)?.filter((entry) => !promoted.has(entry)) ?? []);
    return;
  }

  const primary = world.host(Source.Hostname);
  if (primary !== undefined && isInUse(primary, volume))
    world.fail(name, `${volume} has failed over while its task still runs on ${primary.name}`);
  if (discarded.get(volume)?.some((entry) => promoted.has(entry)))
    world.fail(name, `the failover of ${volume} has undone a restore`);
  const lost = expected.filter((entry) => !promoted.has(entry));
  const lastWrite = Math.max(0, ...(primary?.data.volumes.get(volume)?.entries ?? expected));
  if (lost.some((entry) => entry < lastWrite - WINDOW))
    world.fail(name, `the failover of ${volume} has lost entries from before its window`);
  const reportedAt = (Status.CopiedAt ?? 0) - CLOCK_TOLERANCE_MS;
  if (lost.some((entry) => (storeTimes.get(entry) ?? reportedAt) < reportedAt))
    world.fail(name, `the failover of ${volume} has lost entries from before the time that it reports`);
  const kept = new Set(primary?.data.volumes.get(volume)?.entries);
  if (primary?.data.volumes.has(volume) && lost.some((entry) => !kept.has(entry)))
    world.fail(name, `${primary.name} has not kept the entries of ${volume} that the failover has lost`);
}
