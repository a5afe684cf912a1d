/**
 * Encodes the origin of a snapshot as restic tags, and decodes it. The tags are the only catalog of the backups, so a new
 * cluster can restore them with nothing but the repository.
 */
import { type BackupSnapshot, formatReplicaHostnames, parseReplicaHostnames } from '../../model/index.ts';

export type SnapshotOrigin = Omit<BackupSnapshot, 'ID' | 'Path' | 'SizeBytes'>;

/** The tag that marks a snapshot as Ruche's. Other snapshots in the same repository are ignored. */
export const RUCHE_TAG = 'ruche';

const KINDS: ReadonlyArray<BackupSnapshot['Kind']> = ['files', 'dump', 'cluster', 'image'];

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
  const { Kind, ClusterID, NodeID, Hostname, Stack, Service, ServiceID, Slot, Volume, Time } = origin;
  const values = {
    kind: Kind,
    cluster: ClusterID,
    hostname: Hostname,
    stack: Stack,
    service: Service,
    'service-id': ServiceID,
    slot: Slot,
    volume: Volume,
    'volume-ids': origin.VolumeIDs?.join('.') || undefined,
    replicas: formatReplicaHostnames(origin.Hostnames ?? []) || undefined,
    image: origin.Image,
    'needed-images': origin.NeededImages?.join('.') || undefined,
    'after-reset': origin.IsAfterReset ? 'true' : undefined,
  };
  const tags = Object.entries(values).flatMap(([name, value]) => (value === undefined ? [] : [tagOf(name, value)]));
  const fileNames = {
    files: `${Volume}.tar`,
    dump: `${Service}.${Slot}.dump`,
    cluster: 'swarm.backup',
    image: 'image.tar',
  };
  return [
    `--stdin-filename=${fileNames[Kind]}`,
    `--host=${NodeID}`,
    `--tag=${[RUCHE_TAG, ...tags].join(',')}`,
    // restic runs in UTC.
    `--time=${Time.slice(0, 19).replace('T', ' ')}`,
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

/** Decodes the tags of a snapshot. Returns `undefined` if this version does not know its kind. */
export function parseSnapshot(snapshot: ResticSnapshot, SizeBytes: number): BackupSnapshot | undefined {
  const tags = new URLSearchParams((snapshot.tags ?? []).join('&'));
  const Kind = KINDS.find((kind) => kind === tags.get('kind'));
  const [Path] = snapshot.paths;
  if (Kind === undefined || Path === undefined) return undefined;
  const [Stack, Service, slot, Volume] = ['stack', 'service', 'slot', 'volume'].map((name) => tags.get(name));
  const ServiceID = tags.get('service-id');
  const VolumeIDs = tags.get('volume-ids')?.split('.');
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
    ...(slot && { Slot: Number(slot) }),
    ...(Volume && { Volume }),
    ...(VolumeIDs?.every((id) => /^[0-9a-z]{25}$/.test(id)) && { VolumeIDs }),
    ...(Hostnames.length > 0 && { Hostnames }),
    ...(tags.has('after-reset') && { IsAfterReset: true }),
    ...(Image && { Image }),
    ...(NeededImages && { NeededImages }),
    Path,
    SizeBytes,
  };
}

/**
 * Sorts snapshots oldest first. The files of a backup come after its dump, so that every restore of the newest snapshot
 * takes the files. They have all the data, need no command, and show the same instant as the rest of their group.
 */
export function compareSnapshots(a: BackupSnapshot, b: BackupSnapshot): number {
  return a.Time.localeCompare(b.Time) || Number(a.Kind === 'files') - Number(b.Kind === 'files');
}
