/** `ruche volume rm --purge`, which is the only command that deletes the cluster's data. See docs/design/copies.md. */
import { formatList, withTimeout } from '../../../base/index.ts';
import type { DiscardPlan, VolumeRemovalRequest } from '../../../contract/index.ts';
import { findRepository, isDataUnreachable, trashPurge } from '../../../control/index.ts';
import {
  advise,
  type BackupSnapshot,
  type Explanation,
  type Node,
  nameOf,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { denied } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { findObject } from '../../lookup/objects.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import { findCopies } from './copies.ts';
import { planOf, refused } from './discard-plan.ts';
import { listLocalSnapshots } from './local-snapshots.ts';

/** Deleting a volume visits every file. */
const PURGE_TIMEOUT_MS = 30 * 60_000;

/**
 * Deletes everything that the trash has of the volumes with a name, on all nodes or on one. Without a fingerprint in the
 * request, it only returns the plan.
 *
 * @throws {RucheError} `volume-refused` if the trash has nothing of that name, or if a copy remains.
 */
export async function purgeVolume(
  ports: ApiPorts,
  exchange: Exchange,
  request: VolumeRemovalRequest,
): Promise<DiscardPlan> {
  const { signal, identity } = exchange;
  const { Name } = request;
  if (identity?.permissions?.isAdmin === false) throw denied('purging a volume requires the admin role');
  const view = await consistentView(ports.swarm, signal);
  const only = request.Node === undefined ? undefined : findObject(view, 'node', request.Node);
  const isChosen = ({ NodeID }: { readonly NodeID: string }) => only === undefined || NodeID === only.ID;

  const isPurged = (copy: BackupSnapshot) =>
    copy.Volume === Name && copy.Local?.TrashedAt !== undefined && isChosen(copy);

  // The user has named the volume, and a node deletes only its own copies, so the unverified ones go too.
  const { Snapshots, Unverified, Missing } = await listLocalSnapshots(ports, exchange);
  const trashed = [...Snapshots, ...Unverified].filter(isPurged);
  const silent = Missing.filter(isChosen)
    .map(({ Hostname }) => Hostname)
    .sort();
  if (trashed.length === 0) {
    const exception = silent.length === 0 ? '' : `, unless it is on ${formatList(silent)}, which did not respond`;
    throw refused(`the trash has nothing of volume ${Name}${exception}; to move a volume there, omit --purge`);
  }

  const outdated = (await findOutdatedCopies(ports, view, Name, signal)).filter(({ ID }) => isChosen({ NodeID: ID }));
  const steps = [
    ...describePurge(view, Name, trashed, silent),
    ...outdated.map(
      (node) => `Also delete the outdated copy that a move or a restore has left on ${nameOf('node', node)}.`,
    ),
  ];
  const plan = planOf(exchange, request, { id: undefined, name: `the trash of volume ${Name}` }, steps);
  if (request.Plan === undefined) return plan;

  for (const { ID } of outdated)
    await withTimeout(ports.clock, { timeoutMs: PURGE_TIMEOUT_MS, what: `removing volume ${Name}`, signal }, (inner) =>
      requireVolumes(ports).forgetVolume(ID, { Name, Labels: {} }, true, inner),
    );
  const relisted = outdated.length === 0 ? undefined : await listLocalSnapshots(ports, exchange);
  const purged = relisted === undefined ? trashed : [...relisted.Snapshots, ...relisted.Unverified].filter(isPurged);

  const remaining: string[] = [];
  for (const [nodeId, copies] of Map.groupBy(purged, ({ NodeID }) => NodeID)) {
    const node = findObject(view, 'node', nodeId);
    const ids = copies.map(({ ID }) => ID);
    const deadline = { timeoutMs: PURGE_TIMEOUT_MS, what: `purging volume ${Name}`, signal };
    const purge = (inner: AbortSignal) => requireVolumes(ports).purgeCopies(node.ID, ids, inner);
    const kept = await withTimeout(ports.clock, deadline, purge);
    if (kept.length > 0) remaining.push(copies[0]?.Hostname ?? nodeId);
  }
  if (remaining.length > 0)
    throw refused(
      `some copies of volume ${Name} remain on ${formatList(remaining)}, because a release, a restore or an export uses them; try again later`,
    );

  // The passwords of a removed stack stay for as long as a copy of one of its volumes may.
  const remainingCopies = [...Snapshots, ...Unverified].filter((copy) => !isPurged(copy));
  const keptIds = new Set(remainingCopies.flatMap(({ VolumeIDs = [] }) => VolumeIDs));
  const hasResponded = (nodeId: string) =>
    view.get('node', nodeId)?.Status.State !== 'down' && !Missing.some(({ NodeID }) => NodeID === nodeId);
  const isGone = ({ ID, Name: name, NodeID }: Pick<VolumeRecord, 'ID' | 'Name' | 'NodeID'>) =>
    name === Name && !keptIds.has(ID) && hasResponded(NodeID);
  await commit(ports.swarm, signal, 'the trash', (latest) => trashPurge(latest, isGone));
  return plan;
}

/** Returns the nodes that still have a superseded volume, if its record has been removed and can no longer retire it. */
async function findOutdatedCopies(ports: ApiPorts, view: View, name: string, signal: AbortSignal): Promise<Node[]> {
  if ([...view.find('volumeRecord', 'volume', name)].length > 0) return [];
  const { volumes } = await findCopies(ports, view, name, signal);
  return volumes.flatMap(({ NodeID, IsSuperseded }) => (IsSuperseded && view.get('node', NodeID)) || []);
}

/** The steps have no counts, because a snapshot that enters the trash meanwhile would invalidate the plan. */
function describePurge(
  view: View,
  name: string,
  trashed: readonly BackupSnapshot[],
  silent: readonly string[],
): Explanation[] {
  const hostnames = [...new Set(trashed.map(({ Hostname }) => Hostname))].sort();
  const steps: Explanation[] = [
    `Delete what the trash has of volume ${name} on ${formatList(hostnames)}. This cannot be undone.`,
  ];
  if (silent.length > 0) steps.push(`Any copies on ${formatList(silent)} stay, because they cannot be reached now.`);
  if (findRepository(view) !== undefined)
    steps.push(advise`Any backups stay. To list them, run: ${{ Kind: 'search-snapshots', Name: name }}`);

  const records = trashed.flatMap(({ VolumeIDs: [id = ''] = [] }) => view.get('volumeRecord', id) ?? []);
  if (records.some((record) => isDataUnreachable(view, record)))
    steps.push('Warning: the current data of this volume is not available, so the trash may have the last copy.');
  return steps;
}
