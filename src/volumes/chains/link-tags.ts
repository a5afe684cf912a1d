/**
 * Encodes a link of a chain as restic tags, and decodes it. Users read these tags too; see "Restore without Ruche" in
 * docs/reference/continuous-backups.md.
 *
 * The content of a link is one `btrfs send` stream for each volume, one after another. The tags of the volume at an
 * index are those of its archive, with the index as a suffix, such as `volume.0=shop_db`.
 */
import { createHash } from 'node:crypto';
import type { BackupSnapshot } from '../../model/index.ts';
import {
  CHAIN_FORMAT_VERSION,
  CHAIN_TAG,
  originTags,
  parseSnapshot,
  type ResticSnapshot,
  type SnapshotOrigin,
  snapshotOptions,
  tagOf,
} from '../backups/snapshot-tags.ts';

const STATE_ID = /^[0-9a-f]{16}$/;
/** The ID of a local snapshot becomes a file name on the node that receives its stream. */
const SNAPSHOT_ID = /^[0-9a-z]{1,64}$/;

export type VolumeOrigin = Omit<SnapshotOrigin, 'Kind' | 'ClusterID' | 'NodeID' | 'Hostname' | 'Time'>;

export interface LinkStream {
  /** The local snapshot that the stream was made from. `btrfs receive` gives its subvolume this name. */
  readonly snapshotId: string;
  /** It has the name of the volume, and the ID of its record. */
  readonly origin: VolumeOrigin;
  /** The newest revision that the volume's stack had. */
  readonly revision: number | undefined;
  /** The size of the volume. Only a full link has it. */
  readonly volumeBytes: number | undefined;
}

export interface LinkOrigin extends Pick<SnapshotOrigin, 'ClusterID' | 'NodeID' | 'Hostname' | 'Time'> {
  readonly state: string;
  /** A full link has none. */
  readonly parent: string | undefined;
  /** The state is the first one of its hour. */
  readonly isHourly: boolean;
  readonly streams: readonly LinkStream[];
}

export interface Link extends LinkOrigin {
  /** The ID of the restic snapshot. */
  readonly ID: string;
}

export const linkPath = ({ parent }: Pick<LinkOrigin, 'parent'>): string =>
  parent === undefined ? '/full.btrfs' : '/changes.btrfs';

const digestOf = (value: unknown) => createHash('sha256').update(JSON.stringify(value)).digest('hex');

/** A node chooses the IDs of its snapshots, so they alone must not name a state. */
export function newStateId(chainId: string, timeMs: number, snapshotIds: readonly string[]): string {
  return digestOf([chainId, timeMs, snapshotIds]).slice(0, 16);
}

/** Returns the ID by which users know one volume of a state. It looks like that of an archive. */
export function volumeStateId({ state }: LinkOrigin, stream: LinkStream): string {
  return digestOf([state, recordIdOf(stream)]);
}

export const recordIdOf = ({ origin }: LinkStream): string | undefined => origin.VolumeIDs?.[0];

export function linkTags(link: LinkOrigin): string[] {
  const ofStreams = link.streams.flatMap(({ snapshotId, origin, revision, volumeBytes }, index) => {
    const tags = [tagOf('subvolume', snapshotId), ...originTags(origin)];
    if (revision !== undefined) tags.push(tagOf('revision', revision));
    if (volumeBytes !== undefined) tags.push(tagOf('bytes', volumeBytes));
    return tags.map((tag) => tag.replace('=', `.${index}=`));
  });
  const tags = [CHAIN_TAG, tagOf('format', CHAIN_FORMAT_VERSION), tagOf('state', link.state)];
  if (link.parent !== undefined) tags.push(tagOf('parent', link.parent));
  if (link.isHourly) tags.push(tagOf('hourly', 'true'));
  return [...tags, tagOf('cluster', link.ClusterID), tagOf('hostname', link.Hostname), ...ofStreams];
}

/** Returns the options of `restic backup` that describe a link. */
export function linkOptions(link: LinkOrigin): string[] {
  return snapshotOptions(link, linkPath(link).slice(1), linkTags(link));
}

/** Returns `undefined` for a snapshot that is no link, and for a link whose tags are damaged or too new. */
export function parseLink(snapshot: ResticSnapshot): Link | undefined {
  const { id, time, hostname, tags: all = [] } = snapshot;
  if (!all.includes(CHAIN_TAG)) return undefined;
  const tags = new URLSearchParams(all.join('&'));
  const [state, parent, ClusterID] = ['state', 'parent', 'cluster'].map((name) => tags.get(name) ?? undefined);
  if (tags.get('format') !== String(CHAIN_FORMAT_VERSION) || ClusterID === undefined) return undefined;
  if (state === undefined || !STATE_ID.test(state) || !STATE_ID.test(parent ?? state)) return undefined;

  const streams: LinkStream[] = [];
  while (tags.has(`subvolume.${streams.length}`)) {
    const stream = parseStream(snapshot, streams.length);
    if (stream === undefined) return undefined;
    streams.push(stream);
  }
  if (streams.length === 0) return undefined;
  const place = { ClusterID, NodeID: hostname, Hostname: tags.get('hostname') ?? '' };
  return { ID: id, Time: new Date(time).toISOString(), ...place, state, parent, isHourly: tags.has('hourly'), streams };
}

function parseStream(snapshot: ResticSnapshot, index: number): LinkStream | undefined {
  const suffix = `.${index}=`;
  const own = (snapshot.tags ?? []).filter((tag) => tag.includes(suffix)).map((tag) => tag.replace(suffix, '='));
  const tags = new URLSearchParams(own.join('&'));
  const snapshotId = tags.get('subvolume') ?? '';
  const archive = parseSnapshot({ ...snapshot, tags: ['kind=files', 'cluster=', ...own] }, 0);
  if (archive.Problem !== undefined || archive.VolumeIDs?.length !== 1 || !SNAPSHOT_ID.test(snapshotId))
    return undefined;
  const numberOf = (name: string) => (/^[0-9]{1,15}$/.test(tags.get(name) ?? '') ? Number(tags.get(name)) : undefined);
  return {
    snapshotId,
    origin: volumeOriginOf(archive),
    revision: numberOf('revision'),
    volumeBytes: numberOf('bytes'),
  };
}

function volumeOriginOf(archive: BackupSnapshot): VolumeOrigin {
  const { ID: _id, Time: _time, Kind: _kind, Path: _path, SizeBytes: _size, ...described } = archive;
  const { ClusterID: _cluster, NodeID: _node, Hostname: _hostname, ...origin } = described;
  return origin;
}
