/** How a snapshot is described in the repository. A new cluster has nothing else to go by. */
import { type BackupSnapshot, formatReplicaHostnames, parseReplicaHostnames } from '../../model/index.ts';

export type SnapshotOrigin = Omit<BackupSnapshot, 'ID' | 'Path' | 'SizeBytes'>;

/** Every snapshot of Ruche has this tag, so the repository can hold others too. */
export const RUCHE_TAG = 'ruche';

const KINDS: ReadonlyArray<BackupSnapshot['Kind']> = ['files', 'dump', 'cluster', 'image'];

/** restic splits tags at commas, and users and workers choose these values. */
export const tagOf = (name: string, value: string | number) =>
  `${name}=${encodeURIComponent(String(value).toWellFormed())}`;

/**
 * Returns the options of `restic backup`. Retention applies to each combination of host, path and tags, so they must be the same for
 * all snapshots of one volume on one node. The host is the node's ID, because a replacement machine often has the same hostname.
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

/** Returns `undefined` for a snapshot of a kind that this version does not know. */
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
