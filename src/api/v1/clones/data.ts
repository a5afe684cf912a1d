/** Chooses the snapshots and backups from which a clone gets the data of its services. */
import { Advice, RucheError } from '../../../base/index.ts';
import { type CloneData, dataVolumesOf, hasDataOf } from '../../../control/index.ts';
import {
  advise,
  type BackupSnapshot,
  chooseFromTrash,
  type Explanation,
  isLocalSnapshotId,
  isSetAside,
  joinAdvice,
  matchOlderBackup,
  type Remedy,
  type RevisionService,
} from '../../../model/index.ts';
import { invalid } from '../../http/errors.ts';
import { chooseByTime, isCloseEnough, MAX_STATE_AGE_MS } from '../volumes/choice/by-time.ts';
import { availableBackups, type SnapshotCatalog } from '../volumes/choice/catalog.ts';
import { findGroupInstant } from '../volumes/choice/stack-state.ts';

/** A node sets the volumes of a group aside one by one, within this time. */
const SET_ASIDE_SPREAD_MS = 60_000;

function isUsedBy(services: readonly RevisionService[], snapshot: BackupSnapshot): boolean {
  return services.some(({ Spec }) => dataVolumesOf(Spec).some(({ name }) => hasDataOf(snapshot, Spec, name)));
}

/**
 * Returns the best state of some services for a time. It prefers one instant of local snapshots, as a restore does.
 *
 * @param chosen The snapshots that the user has named.
 */
export async function chooseDataAt(
  catalog: SnapshotCatalog,
  services: readonly RevisionService[],
  at: string,
  chosen: readonly BackupSnapshot[] = [],
): Promise<CloneData> {
  const snapshots = [...chosen];
  const missingFor = ({ Spec }: RevisionService) =>
    dataVolumesOf(Spec).flatMap(({ name }) => (snapshots.some((each) => hasDataOf(each, Spec, name)) ? [] : name));
  const missing = new Set(services.flatMap(missingFor));
  const records = catalog.records.filter(({ Name }) => missing.has(Name));
  if (records.length === 0) return { snapshots, obstacles: new Map() };

  const { Snapshots, Missing } = await catalog.local();
  const isRecent = (snapshot: BackupSnapshot) => isCloseEnough(catalog, snapshot, at, MAX_STATE_AGE_MS);
  // A silent node may have a better state, which `chooseByTime` then reports.
  const isComplete = !records.some((record) => Missing.some(({ NodeID }) => NodeID === record.NodeID));
  const instant = isComplete ? findGroupInstant(Snapshots, records, at) : undefined;
  if (instant?.every(isRecent)) snapshots.push(...instant);

  const obstacles = new Map<string, Explanation>();
  for (const service of services) {
    const name = service.Spec.Name ?? '';
    const isLive = catalog.services.some(({ Spec }) => Spec.Name === name);
    // The snapshots of a service show one instant of its volumes. It may have been renamed, or only read a volume.
    for (const subject of [...(isLive ? [name] : []), ...missingFor(service)]) {
      if (!missingFor(service).some((volume) => records.some(({ Name }) => Name === volume))) break;
      try {
        const best = await chooseByTime(catalog, subject, at);
        const isNew = (snapshot: BackupSnapshot) =>
          missingFor(service).some((volume) => hasDataOf(snapshot, service.Spec, volume));
        snapshots.push(...best.filter(isNew));
      } catch (error) {
        const obstacle = obstacleOf(catalog, error);
        obstacles.set(name, obstacles.get(name) ?? obstacle);
      }
    }
  }
  const backups = snapshots.some(({ Local }) => Local === undefined) ? await availableBackups(catalog) : [];
  const complete = snapshots.map((each) => (chosen.includes(each) ? each : matchOlderBackup(each, snapshots, backups)));
  return { snapshots: complete, obstacles };
}

/** Returns why no snapshot could be chosen, or throws an error that means something else. */
function obstacleOf({ notes }: SnapshotCatalog, error: unknown): Explanation {
  if (!(error instanceof RucheError) || error.code !== 'access-request-invalid') throw error;
  return joinAdvice([...notes, new Advice(error.message, error.remedies as readonly Remedy[])], '; ');
}

/**
 * Returns the snapshots that a user has named, with those of the same instant for the other volumes. One ID then opens all
 * that a failover has left behind, or that a removal has moved to the trash.
 *
 * @throws {RucheError} If a named snapshot has none of the data of the services.
 */
export async function withSameInstant(
  catalog: SnapshotCatalog,
  services: readonly RevisionService[],
  named: readonly BackupSnapshot[],
): Promise<BackupSnapshot[]> {
  const unused = named.find((snapshot) => !isUsedBy(services, snapshot));
  if (unused !== undefined)
    throw invalid(
      `snapshot ${unused.ID.slice(0, 8)} has the data of ${unused.Volume ?? unused.Service}, which this service and its dependencies do not use`,
    );
  if (new Set(named.map(({ Volume, Service }) => Volume ?? Service)).size < named.length)
    throw invalid('two of the snapshots are of the same data');

  const chosen = [...named];
  const hasData = ({ Volume = '' }: BackupSnapshot) =>
    services.some(({ Spec }) => {
      const isMounted = dataVolumesOf(Spec).some(({ name }) => name === Volume);
      return isMounted && chosen.some((each) => hasDataOf(each, Spec, Volume));
    });
  for (const snapshot of named) {
    const all = isLocalSnapshotId(snapshot.ID) ? (await catalog.local()).Snapshots : await catalog.backups();
    const distanceTo = ({ Time }: BackupSnapshot) => Math.abs(Date.parse(Time) - Date.parse(snapshot.Time));
    const isSimultaneous = (other: BackupSnapshot) =>
      isSetAside(snapshot)
        ? other.Local?.Reason === snapshot.Local?.Reason && distanceTo(other) <= SET_ASIDE_SPREAD_MS
        : other.Time === snapshot.Time;
    const ofOrigin = all.filter(({ Kind, NodeID }) => Kind === 'files' && NodeID === snapshot.NodeID);
    for (const other of ofOrigin.filter(isSimultaneous).sort((a, b) => distanceTo(a) - distanceTo(b)))
      if (isUsedBy(services, other) && !hasData(other)) chosen.push(other);
  }
  return chosen;
}

/**
 * Returns the data of the last of some services that was removed, replaced or left behind by a failover. That is the newest
 * such copy, or the first one after a time.
 */
export async function chooseTrashed(
  catalog: SnapshotCatalog,
  services: readonly RevisionService[],
  at: string | undefined,
): Promise<BackupSnapshot> {
  const trash = (await catalog.local()).Snapshots.filter(({ Local }) => Local?.TrashedAt !== undefined);
  const volumes = services.toReversed().flatMap(({ Spec }) => dataVolumesOf(Spec));
  for (const { name } of volumes) {
    const copy = chooseFromTrash(
      trash.filter(({ Volume }) => Volume === name),
      catalog.records,
      at,
    );
    if (copy !== undefined) return copy;
  }
  const notes = Array.from(catalog.notes, (note) => `${note}; `).join('');
  throw invalid(advise`${notes}the trash has no such data of this service; to list it, run: ${{ Kind: 'list-trash' }}`);
}
