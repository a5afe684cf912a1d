/** Refuses a dump that lacks the last writes to a volume which its service has left, as in a manual upgrade. */
import { formatList, formatTimestamp, withTimeout } from '../../../base/index.ts';
import { impossible, type RestorePlan, writersSince } from '../../../control/index.ts';
import {
  advise,
  type BackupSnapshot,
  describeVolumes,
  nameOf,
  STACK_LABEL,
  type VolumeRecord,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';

const NODE_TIMEOUT_MS = 5 * 60_000;
/** restic drops the fraction of a second from the time of a snapshot. */
const TIME_RESOLUTION_MS = 1_000;

/**
 * A server changes its files even while nobody writes to it, so their times can only prove that a dump is current. A
 * dump is also current if all clients have been stopped since it began.
 *
 * @throws {RucheError} `volume-operation-impossible`
 */
export async function requireCurrentDump(
  ports: ApiPorts,
  view: View,
  { spec, services: [loader] }: RestorePlan,
  dump: BackupSnapshot,
  signal: AbortSignal,
): Promise<void> {
  const targets = volumesOfOperation({ Spec: spec });
  const sources = (dump.VolumeIDs ?? []).flatMap((id) => view.get('volumeRecord', id) ?? []);
  // A volume that is still in use keeps its writes, so loading its dump elsewhere only makes a copy.
  const left = sources.filter(
    ({ Name, Claims, Problem }) => !targets.includes(Name) && Claims.length === 0 && Problem === undefined,
  );
  if (loader === undefined || left.length === 0) return;
  const startedMs = Date.parse(dump.Time);
  const writers = writersSince(view, loader, startedMs + TIME_RESOLUTION_MS);
  if (writers.kind === 'nobody') return;

  const hasChanged = async ({ NodeID, Name }: VolumeRecord) => {
    const node = view.get('node', NodeID);
    if (node?.Status.State !== 'ready') return node !== undefined;
    const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `examining volume ${Name}`, signal };
    const volume = { Name, Labels: {} };
    return await withTimeout(ports.clock, deadline, (inner) =>
      requireVolumes(ports).hasChangedSince(NodeID, volume, startedMs, inner),
    );
  };
  const changed: string[] = [];
  for (const record of left) if (await hasChanged(record)) changed.push(record.Name);
  if (changed.length === 0) return;

  // The caller may not see the services of other stacks.
  const own =
    writers.kind === 'services' ? writers.services.filter(({ Spec }) => Spec.Labels?.[STACK_LABEL] === spec.Stack) : [];
  const clients = own.length === 0 ? 'its clients' : formatList(own.map((service) => nameOf('service', service)));
  const problem = `${describeVolumes(changed)} may have writes from after this dump, which began at ${formatTimestamp(dump.Time)}`;
  const backup = { Kind: 'dump-database', Service: nameOf('service', loader) } as const;
  throw impossible(
    advise`${problem}. To keep them, deploy the old version with that volume, stop ${clients}, and start over with "${backup}". To load this dump anyway, add --accept-data-loss`,
  );
}
