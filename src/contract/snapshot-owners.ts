/** Finds the volume records and the snapshots that belong to the name of a stack, a service or a volume. */
import { type BackupSnapshot, isHostPath, type Service, STACK_LABEL } from '../model/index.ts';
import type { VolumeRecordInfo } from './volumes.ts';
import { usersOf } from './wording/volumes.ts';

type Records = readonly VolumeRecordInfo[];
type Snapshots = readonly BackupSnapshot[];

/** The data that the services of a stack write to. An external volume counts too, although its record names no stack. */
export interface StackData {
  readonly stack: string;
  readonly records: Records;
  /** The records to which services of other stacks write too. */
  readonly shared: Records;
}

/** Returns `undefined` if no stack with data has this name. */
export function findStackData(stack: string, services: readonly Service[], all: Records): StackData | undefined {
  const members = services.filter(({ Spec }) => Spec.Labels?.[STACK_LABEL] === stack);
  const names = new Set(members.map(({ Spec }) => Spec.Name));
  const records = all.filter((record) => usersOf(record).some((name) => names.has(name)));
  const shared = records.filter((record) => usersOf(record).some((name) => !names.has(name)));
  return records.length === 0 ? undefined : { stack, records, shared };
}

/** Returns the records of a volume, or of the volumes of a service. */
export function recordsOf(name: string, all: Records): Records {
  return all.filter((record) => !isHostPath(record.Name) && (record.Name === name || usersOf(record).includes(name)));
}

/** Returns the local snapshots of a volume or a service, or all of them if there is no name. */
export function localSnapshotsOf(name: string | undefined, all: Snapshots, records: Records): Snapshots {
  if (name === undefined) return all;
  // A copy in the trash can have outlived its record.
  const ids = new Set(recordsOf(name, records).flatMap(({ ID, Replaces }) => [ID, Replaces]));
  return all.filter(({ Volume, VolumeIDs = [] }) => Volume === name || VolumeIDs.some((id) => ids.has(id)));
}

/** The same for backups. It includes the dumps of a volume, and the backups from before a service was renamed. */
export function backupsOf(name: string | undefined, all: Snapshots, records: Records): Snapshots {
  if (name === undefined) return all;
  const replicated = recordsOf(name, records).filter(({ IsReplicated }) => IsReplicated);
  const replicating = replicated.flatMap(usersOf);
  return all.filter(({ Kind, Volume, Service = '', SharedWith = [], VolumeIDs = [] }) => {
    if (Kind === 'dump' && replicating.includes(Service)) return true;
    const owners = [Service, ...SharedWith];
    // The backup of a service that still uses the volume does not pass to the others, which have their own.
    const isInherited = (record: VolumeRecordInfo) =>
      usersOf(record).includes(name) && owners.some((owner) => !usersOf(record).includes(owner));
    const saved = records.filter(({ ID }) => VolumeIDs.includes(ID));
    if (Volume === name || owners.includes(name)) return true;
    return saved.some((record) => record.Name === name || isInherited(record));
  });
}
