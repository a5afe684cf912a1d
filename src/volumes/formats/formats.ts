/** The versions and the schemas of the files in which a node describes its volumes and their copies. */
import * as Type from 'typebox';
import {
  type AncestryPosition,
  COMMAND,
  projectEntrySchema,
  SNAPSHOT_REASONS,
  type StandbyEntry,
} from '../../model/index.ts';
import type { DirectoryIdentity } from '../../os/index.ts';
import type { TrashEntry, TrashStart, VolumeMark } from '../host/marks.ts';
import type { LocalSnapshot } from '../pool/retention.ts';
import type { FileListing } from '../project/file-set.ts';
import type { ArchivedState, VolumeState } from '../project/volume-state.ts';
import type { LedgerState } from '../standby/ledger.ts';
import { type FieldSchemas, StoredFormat } from './stored-format.ts';

const { Optional } = Type;
const text = Type.String({ description: 'a string' });
const boolean = Type.Boolean({ description: 'a boolean' });
const number = Type.Number({ description: 'a number' });
const count = Type.Integer({ minimum: 0, description: 'a whole number' });
const flag = Optional(Type.Literal(true, { description: 'true' }));
const list = (item: Type.TSchema, minItems = 0) => Type.Array(item, { minItems, description: 'a list of entries' });
const object = <T>(fields: FieldSchemas<T>) => Type.Object(fields, { description: 'an object' });
const oneOf = (values: readonly string[]) => Type.Enum([...values], { description: `one of ${values.join(', ')}` });

/** The name of a file or a directory. It becomes part of a path, so it must not lead anywhere else. */
const fileName = Type.String({ pattern: '^[^/.][^/]*$', description: 'a name' });

const trashStart = object<TrashStart>({ ClusterID: text, At: number });
const position = object<AncestryPosition>({ timeline: text, count });
const fileListings = list(object<FileListing>({ version: text, entries: list(projectEntrySchema) }), 1);

const trashEntry = object<TrashEntry>({
  ID: text,
  Volume: text,
  Stack: Optional(text),
  At: number,
  Start: Optional(trashStart),
  IsPooled: flag,
  HasLostWrites: flag,
  IsAnonymous: flag,
  IsReplaced: flag,
  HeldBy: Optional(text),
  IsPending: flag,
  IsEmpty: flag,
});

export const markFormat = new StoredFormat<VolumeMark>({
  version: 1,
  fields: {
    ID: text,
    Name: text,
    Generation: count,
    IsRequired: boolean,
    Hostnames: Optional(text),
    Fingerprint: text,
    HostDirectory: Optional(object<DirectoryIdentity>({ inode: text, createdAt: number, mountPoint: text })),
    IsSuperseded: flag,
    IsUnidentified: flag,
    IsRetired: flag,
    DataGeneration: Optional(count),
    DivergedFrom: Optional(count),
    Trash: Optional(trashEntry),
  },
  remedy: `Move it away. Within a minute, "${COMMAND.status}" reports the volume, and "${COMMAND.volumeReset}" accepts it as it is`,
});

export const snapshotFormat = new StoredFormat<LocalSnapshot>({
  version: 1,
  fields: {
    id: fileName,
    volume: fileName,
    recordId: text,
    stack: Optional(text),
    generation: Optional(count),
    hostnames: Optional(text),
    isReceived: flag,
    trashedAt: Optional(number),
    isOutsidePool: flag,
    reason: oneOf(SNAPSHOT_REASONS),
    takenAt: number,
    unchangedUntil: number,
    expiresAt: number,
    subvolume: text,
    ancestry: Optional(list(position)),
    isFormerStandby: flag,
    isSuspect: flag,
    difference: Optional(Type.Object({ file: text, comparedAt: number })),
    trashStart: Optional(trashStart),
    holds: list(text),
  },
  remedy: 'Its snapshot stays on the disk. Repair the file or move it away, and restart the daemon',
});

const standbyEntry = object<StandbyEntry>({
  recordId: text,
  snapshotId: text,
  generation: count,
  position: Optional(position),
  sequence: count,
  confirmedAt: number,
});

export const ledgerFormat = new StoredFormat<LedgerState>({
  version: 1,
  fields: { sequence: count, entries: list(standbyEntry) },
  remedy: "If the volumes' own nodes are up, move it away, and the next sync writes it again",
});

export const projectStateFormat = new StoredFormat<VolumeState>({
  version: 1,
  fields: {
    identity: Optional(text),
    bases: fileListings,
    earlierVersions: list(text),
    choice: Optional(Type.Object({ version: text, resolution: oneOf(['keep', 'overwrite']) })),
    restored: Optional(Type.Object({ hasUntracked: boolean })),
  },
  remedy: "Move it away. The node then assumes that the volume has the project's current files",
});

export const archivedStateFormat = new StoredFormat<ArchivedState>({
  version: 1,
  fields: { bases: fileListings, hasUntracked: boolean },
  remedy: 'Save the snapshot with --output, and import that file',
});
