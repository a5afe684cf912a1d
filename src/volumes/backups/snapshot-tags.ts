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

/**
 * Returns restic's filters for each series that the tag `replicas` has split. That tag appears with the upgrade from version 0.5, and
 * changes with the replicas that write to a volume. Retention must ignore it, or the backups from before each change would stay forever.
 *
 * A filter also matches snapshots that have further tags, such as those after a reset. Those must not displace the older backups, so a
 * series is left alone while its filter would match any.
 */
export function filtersOfSplitSeries(snapshots: readonly ResticSnapshot[]): string[][] {
  const isReplicasTag = (tag: string) => tag.startsWith('replicas=');
  const seriesTags = ({ tags = [] }: ResticSnapshot) => tags.filter((tag) => !isReplicasTag(tag)).sort();
  const filters: string[][] = [];
  for (const ofFile of Map.groupBy(snapshots, ({ hostname, paths }) => JSON.stringify([hostname, paths])).values()) {
    for (const series of Map.groupBy(ofFile, (snapshot) => seriesTags(snapshot).join()).values()) {
      const [first] = series;
      const isSplit = new Set(series.map(({ tags }) => tags?.find(isReplicasTag))).size > 1;
      if (first === undefined || !isSplit) continue;
      const tags = seriesTags(first);
      const matched = ofFile.filter((snapshot) => tags.every((tag) => snapshot.tags?.includes(tag)));
      if (matched.length > series.length) continue;
      filters.push([`--host=${first.hostname}`, `--path=${first.paths[0]}`, `--tag=${tags.join(',')}`]);
    }
  }
  return filters;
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
