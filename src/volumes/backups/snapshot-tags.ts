/**
 * Encodes the origin of a snapshot as restic tags, and decodes it. The tags are the only catalog of the backups, so a new
 * cluster can restore them with nothing but the repository.
 */
import * as Type from 'typebox';
import { sanitizeLine } from '../../base/index.ts';
import {
  type BackupSnapshot,
  backupTimeOf,
  findViolation,
  formatReplicaHostnames,
  parseReplicaHostnames,
} from '../../model/index.ts';
import { volumeDataError } from '../errors.ts';

export interface SnapshotOrigin
  extends Omit<BackupSnapshot, 'ID' | 'Path' | 'SizeBytes' | 'Problem' | 'FilesTime' | 'Chain'> {
  /** The snapshot is a dump, and its backup has saved files of the same replica before it. */
  readonly followsFiles?: boolean;
}

/** Its value is constant, because `restic forget` would never expire a dump whose tags no other has. */
export const FOLLOWS_FILES_TAG = 'follows-files=true';
/** No backup takes longer than this, in milliseconds. */
const MAX_BACKUP_MS = 12 * 3_600_000;

/** The tag that marks a snapshot as Ruche's. Other snapshots in the same repository are ignored. */
export const RUCHE_TAG = 'ruche';

const KINDS = ['files', 'dump', 'cluster', 'image'] as const;

/**
 * The version of the tags, and of what a snapshot contains. A snapshot without the tag `format` has version 1, and that
 * version is written without it: `restic forget` and the previous release would take a new tag for a new series, and
 * keep the old one forever.
 */
const FORMAT_VERSION = 1;

/** The tag of the links of continuous backups, which `chains/link-tags.ts` encodes. */
export const CHAIN_TAG = 'kind=chain';
/** Links have their own version. It starts at 2, so that a release without them leaves them alone. */
export const CHAIN_FORMAT_VERSION = 2;

const requiredName = Type.String({ minLength: 1, description: 'a name' });
const digits = Type.String({ pattern: '^[0-9]{1,9}$', description: 'a number' });
const commonTags = Type.Object({
  format: Type.Optional(digits),
  kind: Type.Enum(KINDS, { description: `one of ${KINDS.join(', ')}` }),
  cluster: Type.String(),
  slot: Type.Optional(digits),
});
/** The tags without which nobody can tell what a snapshot is a copy of. */
const tagsOfKind: Readonly<Record<BackupSnapshot['Kind'], Type.TSchema>> = {
  files: Type.Object({ volume: requiredName }),
  dump: Type.Object({ service: requiredName }),
  cluster: Type.Object({}),
  image: Type.Object({ image: requiredName }),
};

/** Formats a tag. The value is escaped, because it can come from a user or a worker, and restic splits tags at commas. */
export const tagOf = (name: string, value: string | number) =>
  `${name}=${encodeURIComponent(String(value).toWellFormed())}`;

/**
 * Returns the options of `restic backup` that describe a snapshot.
 *
 * Retention applies to each combination of host, path and tags, and keeps the last snapshot of each forever. A new tag
 * whose value changes between the backups of one volume must therefore be added to `VARYING_TAGS` in retention.ts. The
 * host is the node's ID, because a replacement machine often has the same hostname.
 */
export function backupOptions(origin: SnapshotOrigin): string[] {
  const { Kind, Service, Slot, Volume } = origin;
  const fileNames = {
    files: `${Volume}.tar`,
    dump: `${Service}.${Slot}.dump`,
    cluster: 'swarm.backup',
    image: 'image.tar',
  };
  return snapshotOptions(origin, fileNames[Kind], originTags(origin));
}

/** Returns the tags for those fields of an origin that are set. */
export function originTags(origin: Partial<SnapshotOrigin>): string[] {
  const { Kind, ClusterID, Hostname, Stack, Service, ServiceID, Slot, Volume } = origin;
  const values = {
    kind: Kind,
    cluster: ClusterID,
    hostname: Hostname,
    stack: Stack,
    service: Service,
    'service-id': ServiceID,
    'shared-with': origin.SharedWith?.join(',') || undefined,
    slot: Slot,
    volume: Volume,
    'volume-ids': origin.VolumeIDs?.join('.') || undefined,
    'network-volumes': origin.NetworkVolumes?.join(',') || undefined,
    replicas: formatReplicaHostnames(origin.Hostnames ?? []) || undefined,
    image: origin.Image,
    'needed-images': origin.NeededImages?.join('.') || undefined,
    'after-reset': origin.IsAfterReset ? 'true' : undefined,
  };
  const tags = Object.entries(values).flatMap(([name, value]) => (value === undefined ? [] : [tagOf(name, value)]));
  return origin.followsFiles ? [...tags, FOLLOWS_FILES_TAG] : tags;
}

export function snapshotOptions(
  { NodeID, Time }: Pick<SnapshotOrigin, 'NodeID' | 'Time'>,
  fileName: string,
  tags: readonly string[],
): string[] {
  return [
    `--stdin-filename=${fileName}`,
    `--host=${NodeID}`,
    `--tag=${[RUCHE_TAG, ...tags].join(',')}`,
    // restic runs in UTC. Only the time orders the snapshots, and several can start within a second.
    `--time=${new Date(Time).toISOString().replace('T', ' ').replace('Z', '')}`,
  ];
}

/** An item of `restic snapshots --json`. */
export interface ResticSnapshot {
  readonly id: string;
  readonly time: string;
  readonly hostname: string;
  readonly paths: readonly string[];
  readonly tags?: readonly string[];
}

/** Returns why a snapshot must be neither restored nor deleted, if its tags are damaged or too new. */
function findProblem(file: string, Kind: BackupSnapshot['Kind'], tags: URLSearchParams): string | undefined {
  const version = Number(tags.get('format') ?? 1);
  const supported = tags.get('kind') === 'chain' ? CHAIN_FORMAT_VERSION : FORMAT_VERSION;
  if (version > supported) return volumeDataError('stored-file-newer', { file, version, supported }).message;
  const values = Object.fromEntries(tags);
  const violation = findViolation(commonTags, values) ?? findViolation(tagsOfKind[Kind], values);
  if (violation === undefined) return undefined;
  const reason = `its tag ${violation.at.slice(1)} ${violation.problem}`;
  const remedy = 'Choose another snapshot by its ID, or read this one with "restic dump"';
  return volumeDataError('stored-file-damaged', { file, reason, remedy }).message;
}

/** Tells the kind of a snapshot by the name that `backupOptions` gives to its file. */
function kindOfPath(path: string): BackupSnapshot['Kind'] {
  if (path === '/swarm.backup') return 'cluster';
  return path.endsWith('.dump') ? 'dump' : 'files';
}

/**
 * Decodes the tags of a snapshot. A snapshot whose tags are damaged or too new gets a `Problem`, and as many fields as
 * can be read. Leaving it out would make a restore of the last backup silently choose an older one.
 */
export function parseSnapshot(snapshot: ResticSnapshot, SizeBytes: number): BackupSnapshot {
  const tags = new URLSearchParams((snapshot.tags ?? []).join('&'));
  const [Path = '/'] = snapshot.paths;
  const Kind = KINDS.find((kind) => kind === tags.get('kind')) ?? kindOfPath(Path);
  const Problem = findProblem(sanitizeLine(`snapshot ${snapshot.id.slice(0, 8)} of ${Path}`), Kind, tags);
  const [Stack, Service, slot, Volume] = ['stack', 'service', 'slot', 'volume'].map((name) => tags.get(name));
  const ServiceID = tags.get('service-id');
  const SharedWith = tags.get('shared-with')?.split(',');
  const VolumeIDs = tags.get('volume-ids')?.split('.');
  const NetworkVolumes = tags.get('network-volumes')?.split(',');
  const Hostnames = parseReplicaHostnames(tags.get('replicas') ?? '');
  const Image = tags.get('image');
  const NeededImages = tags.get('needed-images')?.split('.');
  return {
    ID: snapshot.id,
    Time: new Date(snapshot.time).toISOString(),
    Kind,
    ClusterID: tags.get('cluster') ?? '',
    NodeID: snapshot.hostname,
    Hostname: tags.get('hostname') ?? '',
    ...(Stack && { Stack }),
    ...(Service && { Service }),
    ...(ServiceID && { ServiceID }),
    ...(SharedWith && { SharedWith }),
    ...(slot && Number.isSafeInteger(Number(slot)) && { Slot: Number(slot) }),
    ...(Volume && { Volume }),
    ...(VolumeIDs?.every((id) => /^[0-9a-z]{25}$/.test(id)) && { VolumeIDs }),
    ...(NetworkVolumes && { NetworkVolumes }),
    ...(Hostnames.length > 0 && { Hostnames }),
    ...(tags.has('after-reset') && { IsAfterReset: true }),
    ...(Image && { Image }),
    ...(NeededImages && { NeededImages }),
    Path,
    SizeBytes,
    ...(Problem !== undefined && { Problem }),
  };
}

/**
 * Sets `FilesTime` in the dumps that follow the files of their backup, and sorts the snapshots with `compareSnapshots`.
 * Those files are the replica's last snapshot before the dump, unless they have expired.
 *
 * @param followerIds The IDs of the snapshots with `FOLLOWS_FILES_TAG`.
 */
export function orderSnapshots(
  snapshots: readonly BackupSnapshot[],
  followerIds: ReadonlySet<string>,
): BackupSnapshot[] {
  const asSaved = snapshots.toSorted((a, b) => a.Time.localeCompare(b.Time) || filesLast(b, a));
  const lastOfReplica = new Map<string, BackupSnapshot>();
  /** The last archive that each service on each node has shared, and that another service has saved. */
  const lastShared = new Map<string, BackupSnapshot>();
  const paired = asSaved.map((snapshot) => {
    const replica = `${snapshot.ServiceID}/${snapshot.Slot}/${snapshot.NodeID}`;
    const own = lastOfReplica.get(replica);
    const shared = lastShared.get(`${snapshot.Service}/${snapshot.NodeID}`);
    const previous = shared !== undefined && shared.Time >= (own?.Time ?? '') ? shared : own;
    lastOfReplica.set(replica, snapshot);
    for (const service of snapshot.SharedWith ?? []) lastShared.set(`${service}/${snapshot.NodeID}`, snapshot);
    if (!followerIds.has(snapshot.ID) || previous?.Kind !== 'files') return snapshot;
    const isRecent = Date.parse(snapshot.Time) - Date.parse(previous.Time) <= MAX_BACKUP_MS;
    return isRecent ? { ...snapshot, FilesTime: previous.Time } : snapshot;
  });
  return paired.sort(compareSnapshots);
}

/**
 * Sorts snapshots oldest first. The files of a backup come after its dump, so that every restore of the newest snapshot
 * takes the files. They have all the data, need no command, and show the same instant as the rest of their group.
 */
export function compareSnapshots(a: BackupSnapshot, b: BackupSnapshot): number {
  return backupTimeOf(a).localeCompare(backupTimeOf(b)) || filesLast(a, b);
}

function filesLast(a: BackupSnapshot, b: BackupSnapshot): number {
  return Number(a.Kind === 'files') - Number(b.Kind === 'files');
}
