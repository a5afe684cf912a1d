import { changedOperation, isLoadingDump } from '../../../src/control/index.ts';
import { holdersOf, stackId, taskIdOf } from '../../../src/model/index.ts';
import type { Changed, View } from '../../../src/store/index.ts';
import { ms } from '../virtual/index.ts';
import { ANONYMOUS_LEDGER, DATA_STACK, LEDGER, OVERLAPPER, SHARER } from '../workload/data.ts';
import { generationKey } from '../world/cluster-data.ts';
import type { Host } from '../world/host.ts';
import { hasAnonymousVolume, volumeNamesOf } from '../world/host-volumes.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

const name = 'data-survives';

/** A task starts at most this long after its node has asked the other holders. */
const START_TIME = ms(15_000);

/**
 * Checks the disks and the containers themselves, without the volume records. Each running database appends to its volume once a second.
 * An entry counts as acknowledged if the task could have had traffic.
 */
export const dataSurvives: Invariant = {
  name,
  description:
    'a database and its successor never write together, and a task has every acknowledged entry unless the user has given it up',
  observe: (world) => {
    const { acknowledged, snapshots } = world.data;
    // A shrunk plan has only events, and no workload.
    const hasData = world.scenario.events.some((event) => 'data' in event);
    return {
      onContainerEvent: (host, { kind, id }) => {
        if (kind !== 'started') return;
        const databases = ledgerUsers(host).filter(({ isDatabase }) => isDatabase);
        const started = databases.find((user) => user.id === id);
        if (started !== undefined) checkForgottenFailover(world, host, started.taskId);
        const others = databases.filter((other) => other !== started && other.volume === started?.volume);
        if (others.length === 0) return;
        if (started?.mayOverlap && others.every(({ mayOverlap }) => mayOverlap)) world.count('branch tasks overlap');
        else world.fail(name, `two databases write to ${started?.volume} on ${host.name}`);
      },
      onCommit: ({ changes }) => {
        for (const change of changes) forgetGenerations(world, change);
        for (const { before, after } of changes.flatMap((changed) => changedOperation(changed) ?? [])) {
          if (after === undefined || before?.Status.Phase === after.Status.Phase) continue;
          const { Source, Volumes } = after.Spec;
          const { Phase } = after.Status;
          world.count(`branch operation from ${Source.Kind} ${Phase}`);
          if (Source.Kind === 'node' && Source.UsesStandby && Phase === 'starting')
            world.count('branch move through the standby');
          // The clients of a dump are released when its replica has resumed.
          const hasResumed = before?.Status.Phase === 'resuming' && (Phase === 'starting' || Phase === 'complete');
          if (Source.Kind !== 'dump' || !hasResumed) continue;
          const { entries = [] } = snapshots[Number(Source.Snapshot.ID)] ?? {};
          for (const { Volume } of Volumes) acknowledged.set(Volume.Name, entries);
        }
      },
      onTick: (view) => {
        if (!hasData) return;
        for (const [volume, until] of world.data.discardedUntil)
          if (until > world.timeline.now) acknowledged.delete(volume);
        for (const { ID, Volume, entries, expectedEntry } of snapshots)
          if (expectedEntry !== undefined && !entries.includes(expectedEntry))
            world.fail(name, `snapshot ${ID} has the ID of ${Volume}, but not its data`);
        for (const host of world.hosts.values()) {
          appendAndCheckLedgers(world, view, host);
          appendAndCheckAnonymousLedgers(world, view, host);
        }
      },
    };
  },
};

/** Fails if a task has started although another holder could have said that it has taken over, unknown to the store. */
function checkForgottenFailover(world: World, host: Host, taskId: string): void {
  const view = world.view();
  const { now } = world.timeline;
  for (const volume of view?.get('task', taskId)?.Internal.Volumes ?? []) {
    const record = view?.get('volumeRecord', volume.ID);
    const holders = record?.IsPooled ? holdersOf(record).flatMap((id) => world.hostOf(id) ?? []) : [];
    for (const holder of holders) {
      if (holder === host || (holder.data.generationOf(volume) ?? 0) <= volume.Generation) continue;
      const troubleUntil = Math.max(host.link.partitionedUntil, holder.otherFaultsUntil);
      const wasReachable = host.otherFaultsUntil <= now && troubleUntil + START_TIME < now;
      if (wasReachable && view?.get('node', holder.nodeId) && world.data.reach(holder.nodeId) !== undefined)
        world.fail(name, `task ${taskId} has started on ${host.name}, although ${holder.name} has newer data`);
    }
  }
}

/** After a purge, the restore of a backup starts a record again with its first generation. */
function forgetGenerations({ data: { lastEntries } }: World, { table, before, after }: Changed): void {
  if (table !== 'volumeRecord' || before !== undefined || after?.Generation !== 1) return;
  for (const key of lastEntries.keys()) if (key.startsWith(`${after.ID}/`)) lastEntries.delete(key);
}

function ledgerUsers({ engine }: Host) {
  return engine.containers().flatMap((container) => {
    const { id, isRunning, create } = container;
    const volume = isRunning ? volumeNamesOf(container).find((each) => each.startsWith(LEDGER)) : undefined;
    if (volume === undefined) return [];
    const roles = { isDatabase: !container.name.includes(SHARER), mayOverlap: container.name.includes(OVERLAPPER) };
    return { id, volume, taskId: taskIdOf(create.Labels) ?? '', ...roles };
  });
}

/** Lets each database on a host write an entry, and checks that each serving task has all acknowledged entries. */
function appendAndCheckLedgers(world: World, view: View | undefined, host: Host): void {
  const { acknowledged, lastEntries } = world.data;
  for (const { volume, taskId, isDatabase } of ledgerUsers(host)) {
    // A database on a failed pool writes nothing, but it must still have what was acknowledged.
    const writes = isDatabase && (host.data.pool.isWritable || !host.data.isPooled(volume));
    const { entries } = host.data.open(volume);
    if (writes) entries.push(world.timeline.now);
    const task = view?.get('task', taskId);
    if (task?.DesiredState !== 'running' || task.Status.State !== 'running') continue;
    if (view !== undefined && isLoadingDump(view, task)) continue;
    const expected = acknowledged.get(volume) ?? [];
    const lost = new Set(expected).difference(new Set(entries));
    if (lost.size > 0) world.fail(name, `task ${taskId} on ${host.name} lacks ${lost.size} entries of ${volume}`);
    if (!writes) continue;
    acknowledged.set(volume, [...expected, world.timeline.now]);
    world.data.everAcknowledged.add(world.timeline.now);
    for (const expectedVolume of task.Internal.Volumes ?? [])
      lastEntries.set(generationKey(expectedVolume), world.timeline.now);
  }
}

/** The same for a database with an anonymous volume. Until its deployment has succeeded, a task of the old spec may still restart empty. */
function appendAndCheckAnonymousLedgers(
  world: World,
  view: View | undefined,
  { engine, data, name: hostname }: Host,
): void {
  const isDeployed = view?.get('stack', stackId(DATA_STACK))?.History.at(-1)?.State === 'succeeded';
  const expected = isDeployed ? world.data.acknowledged.get(ANONYMOUS_LEDGER) : undefined;
  for (const { id, create } of engine.containers().filter((each) => each.isRunning && hasAnonymousVolume(each))) {
    const { entries } = data.openAnonymous(id);
    entries.push(world.timeline.now);
    const task = view?.get('task', taskIdOf(create.Labels) ?? '');
    const lost = new Set(expected).difference(new Set(entries));
    if (task?.DesiredState === 'running' && lost.size > 0)
      world.fail(name, `task ${task.ID} on ${hostname} lacks ${lost.size} entries of its anonymous volume`);
  }
}
