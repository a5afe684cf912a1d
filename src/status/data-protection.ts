import { compareText } from '../base/index.ts';
import type { DataProtection, RecoveryPoint, StandbyStatus, VolumeProtection } from '../contract/index.ts';
import { canRebuild, hostnameOfData, replicatingService, timeOfDay } from '../control/index.ts';
import type { VolumeRecord } from '../model/index.ts';
import { lastBackupOf } from './backups.ts';
import type { ProtectionSource } from './protection-source.ts';
import { standbysByRecord } from './standbys.ts';

/** Says what each volume in use, and each stack, would lose now with one node or with all nodes. It scans the volume records. */
export function assessDataProtection(source: ProtectionSource): DataProtection {
  const { view, permissions } = source;
  const standbys = standbysByRecord(source);
  const Volumes = [...view.list('volumeRecord')]
    .filter(({ State, Claims }) => State !== 'new' && Claims.length > 0)
    .filter(({ Stack }) => permissions?.views(Stack) ?? true)
    .map((record) => assessVolume(source, record, standbys.get(record.ID)))
    .sort((a, b) => compareText(a.Name, b.Name) || compareText(a.Hostname, b.Hostname));
  const Stacks = [...Map.groupBy(Volumes, ({ Stack }) => Stack)].flatMap(([Name, volumes]) => {
    if (Name === undefined) return [];
    return {
      Name,
      IfNodeFails: volumes.map(({ IfNodeFails }) => IfNodeFails).reduce(older),
      IfAllNodesFail: volumes.map(({ IfAllNodesFail }) => IfAllNodesFail).reduce(older),
    };
  });
  return { Volumes, Stacks };
}

function assessVolume(
  source: ProtectionSource,
  record: VolumeRecord,
  Standby: StandbyStatus | undefined,
): VolumeProtection {
  const { view } = source;
  const { ID, Name, NodeID, Stack } = record;
  const backup = newestBackup(source, record);
  const copies = [backup];
  if (Standby?.AgeMs !== undefined) copies.push({ Volume: Name, Source: 'standby', AgeMs: Standby.AgeMs });
  if (canRebuild(view, record)) copies.push({ Volume: Name, Source: 'replicas' });
  return {
    ID,
    Name,
    NodeID,
    Hostname: hostnameOfData(view, record),
    ...(Stack && { Stack }),
    ...(Standby && { Standby }),
    // A current standby takes over even if a backup is a little newer.
    IfNodeFails:
      copies.find(({ Source }) => Source === 'standby' && Standby?.State === 'current') ?? copies.reduce(newer),
    IfAllNodesFail: backup,
  };
}

/** The members of a service that replicates itself have the same data, so the backup of one covers all. */
function newestBackup({ view, now }: ProtectionSource, record: VolumeRecord): RecoveryPoint {
  const service = replicatingService(view, record);
  const equivalents = service === undefined ? [record] : [...view.find('volumeRecord', 'service', service.ID)];
  const backups = equivalents.flatMap(({ NodeID, Name }) => lastBackupOf(view, NodeID, Name) ?? []);
  if (backups.length === 0) return { Volume: record.Name, Source: 'none' };
  const newestMs = Math.max(...backups.map(({ Time }) => Date.parse(Time)));
  return { Volume: record.Name, Source: 'backup', AgeMs: Math.max(0, Date.parse(timeOfDay(view, now)) - newestMs) };
}

const lostMs = ({ Source, AgeMs = 0 }: RecoveryPoint) => (Source === 'none' ? Number.POSITIVE_INFINITY : AgeMs);
const older = (a: RecoveryPoint, b: RecoveryPoint) => (lostMs(b) > lostMs(a) ? b : a);
const newer = (a: RecoveryPoint, b: RecoveryPoint) => (lostMs(b) < lostMs(a) ? b : a);
