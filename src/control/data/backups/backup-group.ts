/** Decides which services share their backups. See "Backups" in docs/design/snapshots.md. */
import { compareText, reachable } from '../../../base/index.ts';
import {
  archivedMounts,
  hasBackupSchedule,
  hasDump,
  isHostPath,
  isJob,
  type Service,
  STACK_LABEL,
  type VolumeRecord,
} from '../../../model/index.ts';
import { serviceCountsFor, servicesFor, type View } from '../../../store/index.ts';
import { findGroup } from '../../placement/groups/index.ts';
import { canSnapshot, writersOfRecord } from '../../volumes/records/index.ts';

/**
 * Returns the services whose volumes are saved at the same instant as those of a service, including that service.
 * Every member has the same list, which is sorted by ID.
 *
 * They are the members of its group whose files are saved from snapshots, with the same stack and schedule. Without
 * snapshots, a common instant means pausing each service until the volumes of all have been copied. That is worthwhile
 * only for services that share a volume, because separate backups would pause them twice.
 */
export function backupGroupOf(view: View, service: Service): readonly Service[] {
  const fromSnapshot = snapshotGroupOf(view, service);
  const members = reachable(fromSnapshot, (member) => [
    ...(fromSnapshot.includes(member) ? [] : snapshotGroupOf(view, member)),
    ...sharersOf(view, member),
  ]);
  return [...members].sort((a, b) => compareText(a.ID, b.ID));
}

function haveSameSchedule(a: Service, b: Service): boolean {
  return [STACK_LABEL, 'ruche.backup.schedule'].every((label) => a.Spec.Labels?.[label] === b.Spec.Labels?.[label]);
}

/** Returns the services whose scheduled backups would copy a volume of a service at the same time as its own. */
function sharersOf(view: View, service: Service): Service[] {
  const records = hasBackupSchedule(service.Spec) ? archivedRecordsOf(view, service) : [];
  const writers = new Set(records.flatMap((record) => writersOfRecord(view, record)));
  return [...writers].filter((other) => haveSameSchedule(other, service) && archivedRecordsOf(view, other).length > 0);
}

function snapshotGroupOf(view: View, service: Service): readonly Service[] {
  const record = findSnapshottedRecord(view, service);
  if (record === undefined) return [service];
  const members = findGroup(view, record).services.filter(
    (other) => haveSameSchedule(other, service) && findSnapshottedRecord(view, other)?.NodeID === record.NodeID,
  );
  // A global service is in no group, although it can share a volume with one.
  return members.some(({ ID }) => ID === service.ID) ? members : [service];
}

/** Returns the services that have backup settings, and one writer of each other volume. It has one member of each group. */
export function servicesToBackUp(view: View): Service[] {
  const hasSettings = ({ Spec }: Service) => hasBackupSchedule(Spec) || hasDump(Spec);
  const chosen = new Set(servicesFor(view, 'backups').filter(hasSettings));
  for (const { Name, Claims } of view.list('volumeRecord')) {
    const users = isHostPath(Name) ? [] : Claims.flatMap(({ ServiceID }) => view.get('service', ServiceID) ?? []);
    const writers = users.filter((user) => serviceCountsFor(view, user, 'backups'));
    const writer = writers.find((each) => chosen.has(each)) ?? writers.find(({ Spec }) => !isJob(Spec)) ?? writers[0];
    if (writer !== undefined) chosen.add(writer);
  }
  const groups = Map.groupBy(chosen, (service) => backupGroupOf(view, service)[0]?.ID);
  return [...groups.values()].flatMap((members) => members.slice(0, 1));
}

/** Returns a volume that the backups of a service read from a snapshot, provided that all its data is on one node. */
function findSnapshottedRecord(view: View, service: Service): VolumeRecord | undefined {
  return archivedRecordsOf(view, service).find(canSnapshot);
}

/** Returns the volumes of a service whose files are saved, or none if they are on several nodes. */
function archivedRecordsOf(view: View, { ID, Spec }: Service): VolumeRecord[] {
  if (archivedMounts(Spec).length === 0) return [];
  const records = [...view.find('volumeRecord', 'service', ID)].filter(({ Name }) => !isHostPath(Name));
  return new Set(records.map(({ NodeID }) => NodeID)).size === 1 ? records : [];
}
