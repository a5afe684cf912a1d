import { satisfiesConstraints } from '../../../src/control/volumes/records/index.ts';
import {
  isStandbyHolder,
  type StandbyEntry,
  standbyHolder,
  standbysOf,
  syncedStandbyOf,
  type VolumeRecord,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import { copyKey, generationKey } from '../world/cluster-data.ts';
import type { Host } from '../world/host.ts';
import type { HostVolumes } from '../world/host-volumes.ts';
import type { Invariant } from './invariant.ts';

const name = 'standbys-are-sound';

/** The store times of two leaders can differ by this much. */
const CLOCK_TOLERANCE_MS = 2_000;
/** It covers the longest backoff, a full pool and a full stream. */
const CONFIRMATION_DEADLINE = ms(120_000);
/** A hold ends with the second list of the minute that omits it. The rest is for a list that fails. */
const RELEASE_DEADLINE = ms(150_000);

/** The last acknowledged entry of each generation at a store time. */
interface Moment {
  readonly at: number;
  readonly lastEntries: ReadonlyMap<string, number>;
}

/** Compares each standby's ledger with what its snapshots really contain. */
export const standbysAreSound: Invariant = {
  name,
  description:
    "a standby's copy has every entry from before its confirmation, never goes back, stays current, and is kept for just as long as it is needed",
  observe: (world) => {
    const moments: Moment[] = [];
    const seen = new Map<HostVolumes, Map<string, { entry: StandbyEntry; lastEntry: number | undefined }>>();
    /** When a host has last confirmed a copy, or last had an excuse not to, by host and record. */
    const confirmedAt = new Map<string, Micros>();
    const neededAt = new Map<string, Micros>();
    /** The store time since which the constraints of a volume's writers exclude its standby, by host and record. */
    const excludedAt = new Map<string, number>();
    const isOverdue = (since: Micros, deadline: Micros) =>
      world.timeline.now >
      Math.max(since, ...Array.from(world.hosts.values(), (host) => host.faultFreeFrom)) + deadline;

    function checkEntry(host: Host, entry: StandbyEntry): void {
      const key = `${host.name} ${entry.recordId}`;
      const seenOnDisk = seen.getOrInsert(host.data, new Map());
      // An image of the standby's own disk takes its copy back in time.
      const diskKey = `${entry.recordId} ${host.data.imageRestores}`;
      const previous = seenOnDisk.get(diskKey);
      const entries = host.data.pool.snapshots.get(entry.snapshotId)?.entries;
      if (entries === undefined || previous?.entry.sequence === entry.sequence) return;
      seenOnDisk.set(diskKey, { entry, lastEntry: entries.at(-1) });
      confirmedAt.set(key, world.timeline.now);
      world.count(`branch standby ${previous?.entry.snapshotId === entry.snapshotId ? 'confirmed' : 'updated'}`);
      if (entry.confirmedAt > (excludedAt.get(key) ?? Number.POSITIVE_INFINITY) + CLOCK_TOLERANCE_MS)
        world.fail(name, `${host.name} has got a sync although a constraint excludes it`);
      const moment = moments.findLast(({ at }) => at <= entry.confirmedAt - CLOCK_TOLERANCE_MS);
      const promised = moment?.lastEntries.get(generationKey({ ID: entry.recordId, Generation: entry.generation }));
      if (promised !== undefined && !entries.includes(promised) && !world.data.lostWithDisk.has(promised))
        world.fail(name, `the copy on ${host.name} lacks an entry from before its confirmation`);
      if (previous === undefined) return;
      const step = entry.generation - previous.entry.generation;
      if (step > 0) world.count('branch standby got a new generation');
      const continuesCopy = previous.lastEntry === undefined || entries.includes(previous.lastEntry);
      if (step < 0 || (step === 0 && !continuesCopy))
        world.fail(name, `the copy on ${host.name} was replaced by an older one`);
    }

    function checkRecord(view: View, record: VolumeRecord): void {
      const { ID, Name, NodeID, Standby } = record;
      for (const id of [NodeID, ...standbysOf(record)]) neededAt.set(`${id} ${standbyHolder(ID)}`, world.timeline.now);
      const host = world.hostOf(Standby?.NodeID);
      if (host === undefined) return;
      if (host.nodeId === NodeID) world.fail(name, `${Name} has its standby on its own node`);
      const key = `${host.name} ${ID}`;
      const { releasedCopies } = world.data;
      const copy = host.data.standbyCopyOf(ID);
      if (copy !== undefined && copy.trashedAt === undefined) releasedCopies.delete(copyKey(host.nodeId, ID));
      const mustHaveCopy = syncedStandbyOf(record) !== undefined && !releasedCopies.has(copyKey(host.nodeId, ID));
      if (mustHaveCopy && copy === undefined) world.fail(name, `${host.name} has deleted its copy of ${Name}`);
      if (!confirmedAt.has(key) || !isSyncExpected(view, record)) confirmedAt.set(key, world.timeline.now);
      if (isOverdue(confirmedAt.get(key) ?? 0, CONFIRMATION_DEADLINE))
        world.fail(name, `the copy of ${Name} on ${host.name} is no longer confirmed: ${JSON.stringify(Standby)}`);
    }

    /** The deadline starts again if a former standby is assigned once more. */
    function forgetFormerStandbys({ ID, Standby }: VolumeRecord): void {
      for (const host of world.hosts.values())
        if (host.nodeId !== Standby?.NodeID) confirmedAt.delete(`${host.name} ${ID}`);
    }

    function noteExclusions(view: View, { ID, Claims, Standby }: VolumeRecord, at: number): void {
      const writers = Claims.flatMap(({ ServiceID }) => view.get('service', ServiceID) ?? []);
      for (const { name: hostname, nodeId: NodeID } of world.hosts.values()) {
        const key = `${hostname} ${ID}`;
        if (writers.every(({ Spec }) => satisfiesConstraints(view, Spec, { NodeID }))) excludedAt.delete(key);
        else if (!excludedAt.has(key)) {
          excludedAt.set(key, at);
          if (Standby?.NodeID === NodeID) world.count('branch standby excluded');
        }
      }
    }

    function checkHolds({ name: hostname, nodeId, data }: Host): void {
      const holders = [...data.pool.snapshots.values()].flatMap(({ holds }) => holds.filter(isStandbyHolder));
      for (const holder of holders)
        if (isOverdue(neededAt.get(`${nodeId} ${holder}`) ?? 0, RELEASE_DEADLINE))
          world.fail(name, `${hostname} still holds a snapshot for ${holder}`);
    }

    return {
      onTick: (view) => {
        const hosts = [...world.hosts.values()].filter(({ data }) => data.pool.exists);
        if (hosts.length === 0) return;
        const at = [...world.managers()].find(({ host }) => host === world.leader())?.manager.storeNow();
        if (view === undefined || at === undefined) excludedAt.clear();
        else for (const record of view.list('volumeRecord')) noteExclusions(view, record, at);
        for (const host of hosts) for (const entry of host.data.ledger?.entries ?? []) checkEntry(host, entry);
        if (view === undefined || at === undefined) return;
        moments.push({ at, lastEntries: new Map(world.data.lastEntries) });
        for (const record of view.list('volumeRecord')) {
          forgetFormerStandbys(record);
          if (record.Standby !== undefined) checkRecord(view, record);
        }
        for (const host of hosts) if (world.daemon(host) !== undefined) checkHolds(host);
      },
    };
  },
};

/** Everything that this excuses is visible in the store. */
function isSyncExpected(view: View, { NodeID, Standby, Claims }: VolumeRecord): boolean {
  const neighbors = [...view.find('volumeRecord', 'node', NodeID)];
  const areReady = [NodeID, Standby?.NodeID].every((id) => view.get('node', id ?? '')?.Status.State === 'ready');
  return areReady && Claims.length > 0 && !Standby?.Obstacle && neighbors.every(({ Problem }) => Problem === undefined);
}
