import type { RestorePlanInfo, RestoreRequest } from '../../../contract/index.ts';
import {
  approvalOf,
  knowsLastGeneration,
  operationCreation,
  planRestore,
  repositoryAccess,
  restoredNames,
  warning,
} from '../../../control/index.ts';
import {
  type BackupSnapshot,
  describeUnverified,
  isLocalSnapshotId,
  type NodeId,
  nameOf,
  newId,
  type Permissions,
  type VolumeStep,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import {
  authorizeImport,
  authorizeOperation,
  authorizeSnapshot,
  authorizeVolumeName,
  isSnapshotVisible,
} from '../../access/backup-rules.ts';
import { denied, invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json, prefetchFirst } from '../../http/response.ts';
import { findObject } from '../../lookup/objects.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes, type VolumesPort } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';
import { warningFields } from '../warnings.ts';
import { admitExport } from './exports.ts';
import { currentNodesFirst, findSnapshot } from './find-snapshot.ts';
import { authorizeLocalSnapshot, listLocalSnapshots } from './local-snapshots.ts';
import { newerCopyWarnings, replacementsOf } from './newer-copies.ts';
import { volumesOnTarget } from './operations.ts';
import { requireCurrentDump } from './stale-dump.ts';

export function restoreHandlers(ports: ApiPorts) {
  const exports = new Set<Exchange>();
  return {
    'GET /snapshots': async (exchange) => json(await visibleSnapshots(ports, exchange)),
    'POST /snapshots/{id}/export': (exchange) => exportSnapshot(ports, exchange, exports),
    'POST /volume-operations/restore': (exchange, body) => startRestore(ports, exchange, body),
  } satisfies Handlers;
}

/** @param ids The only snapshots that the caller needs, for which a recent listing is enough. */
export async function visibleSnapshots(
  ports: ApiPorts,
  { signal, identity }: Exchange,
  ids?: readonly string[],
): Promise<BackupSnapshot[]> {
  const view = await consistentView(ports.swarm, signal);
  // A cluster can use only local snapshots.
  if (view.count('backupRepository') === 0) return [];
  const [volumes, access] = [requireVolumes(ports), repositoryAccess(view)];
  const snapshots = (ids && volumes.findRecentListing(access, ids)) ?? (await volumes.listSnapshots(access, signal));
  return snapshots.filter((snapshot) => isSnapshotVisible(view, identity?.permissions, snapshot));
}

async function localCandidates(ports: ApiPorts, exchange: Exchange): Promise<BackupSnapshot[]> {
  const { Snapshots, Unverified } = await listLocalSnapshots(ports, exchange);
  const view = await consistentView(ports.swarm, exchange.signal);
  return currentNodesFirst([...Snapshots, ...Unverified], view.list('volumeRecord'));
}

/** Lists only the places that can have these IDs, so a local snapshot needs no repository. */
async function candidatesFor(
  ports: ApiPorts,
  exchange: Exchange,
  prefixes: readonly string[],
): Promise<BackupSnapshot[]> {
  const local = prefixes.some(isLocalSnapshotId) ? await localCandidates(ports, exchange) : [];
  const saved = prefixes.filter((prefix) => !isLocalSnapshotId(prefix));
  return saved.length === 0 ? local : [...local, ...(await visibleSnapshots(ports, exchange, saved))];
}

export function authorizeReading(view: View, { identity }: Exchange, snapshot: BackupSnapshot): void {
  const authorize = snapshot.Local === undefined ? authorizeSnapshot : authorizeLocalSnapshot;
  authorize(view, identity?.permissions, snapshot);
  if (snapshot.Problem !== undefined) throw invalid(snapshot.Problem);
}

async function exportSnapshot(ports: ApiPorts, exchange: Exchange, exports: Set<Exchange>) {
  const { signal } = exchange;
  const id = exchange.param('id');
  const snapshot = findSnapshot(await candidatesFor(ports, exchange, [id]), id);
  exchange.subject = { id: snapshot.ID, name: snapshot.Path.slice(1) };
  const view = await consistentView(ports.swarm, signal);
  authorizeReading(view, exchange, snapshot);
  admitExport(exports, exchange, 'snapshots');
  const chunks = await prefetchFirst(readContent(requireVolumes(ports), view, snapshot, signal));
  return { kind: 'stream', status: 200, contentType: 'application/octet-stream', chunks } as const;
}

function readContent(volumes: VolumesPort, view: View, snapshot: BackupSnapshot, signal: AbortSignal) {
  if (snapshot.Local !== undefined)
    return volumes.readLocalSnapshot(findObject(view, 'node', snapshot.NodeID).ID, snapshot.ID, signal);
  if (snapshot.Chain === undefined) return volumes.readSnapshot(repositoryAccess(view), snapshot, signal);
  return volumes.readChainState(repositoryAccess(view), snapshot, chooseReceiver(view, snapshot), signal);
}

/** Returns the node that receives a chain for an export. Another worker must not get to see the data. */
function chooseReceiver(view: View, { NodeID, VolumeIDs = [] }: BackupSnapshot): NodeId {
  const holderIds = [...VolumeIDs.flatMap((id) => view.get('volumeRecord', id)?.NodeID ?? []), NodeID];
  const nodes = [
    ...holderIds.flatMap((id) => view.get('node', id) ?? []),
    ...view.find('node', 'has', 'managerStatus'),
  ];
  const receiver = nodes.find(
    ({ Status, Description }) => Status.State === 'ready' && !Description?.Internal?.PoolUnsupported,
  );
  if (receiver === undefined)
    throw invalid("a continuous backup needs btrfs on a manager or on the volume's node; choose an archive instead");
  return receiver.ID;
}

/** This precedes the plan, whose errors describe the services and the volumes of that stack. */
function authorizeOtherStack(
  view: View,
  permissions: Permissions | undefined,
  restore: Parameters<typeof restoredNames>[0],
  stack: string,
): void {
  const isDump = restore.snapshots[0]?.Kind === 'dump';
  if (isDump && permissions?.operates(stack) === false) throw denied(`you are not an operator of stack ${stack}`);
  if (!isDump) for (const name of restoredNames(restore)) authorizeImport(view, permissions, name, stack);
}

/**
 * Lists the copies of all nodes, if the store does not know the last generation of a snapshot's record. The unverified
 * ones count too: after an older state of the cluster has been restored, no others may exist. A forged generation is
 * bounded, and only makes the new one higher than necessary.
 */
async function copiesForGenerations(
  ports: ApiPorts,
  exchange: Exchange,
  view: View,
  snapshots: readonly BackupSnapshot[],
): Promise<BackupSnapshot[] | undefined> {
  if (snapshots.every(({ VolumeIDs = [] }) => VolumeIDs.every((id) => knowsLastGeneration(view, id)))) return undefined;
  const { Snapshots, Unverified } = await listLocalSnapshots(ports, exchange);
  return [...Snapshots, ...Unverified];
}

/** What a restore of several steps has already gathered, and what its other steps do. */
interface RestoreContext {
  readonly view: View;
  readonly snapshots: readonly BackupSnapshot[];
  readonly companions?: readonly string[];
}

/** Returns the snapshots of each list of IDs or their prefixes. */
export async function findSnapshots(ports: ApiPorts, exchange: Exchange, lists: readonly (readonly string[])[]) {
  const available = await candidatesFor(ports, exchange, lists.flat());
  return lists.map((prefixes) => prefixes.map((prefix) => findSnapshot(available, prefix, prefixes)));
}

/** Plans and authorizes one restore. `decide` does that again on a later state, and `step` lets the leader do it. */
export async function prepareRestore(
  ports: ApiPorts,
  exchange: Exchange,
  request: Omit<RestoreRequest, 'Snapshots'>,
  { view: initial, snapshots, companions }: RestoreContext,
) {
  const { signal, identity } = exchange;
  const copies = await copiesForGenerations(ports, exchange, initial, snapshots);
  const decide = (view: View, nodeReference: string | undefined) => {
    for (const snapshot of snapshots) authorizeReading(view, exchange, snapshot);
    if (request.Name !== undefined) authorizeVolumeName(identity?.permissions, request.Name);
    const node = nodeReference === undefined ? undefined : findObject(view, 'node', nodeReference);
    const { Name: name, Stack: stack, Volumes: volumes } = request;
    const restore = { snapshots, node, name, stack, volumes, copies, companions };
    if (request.Stack !== undefined) authorizeOtherStack(view, identity?.permissions, restore, request.Stack);
    const plan = planRestore(view, restore);
    return authorizeOperation(view, identity?.permissions, plan);
  };

  const decided = decide(initial, request.Node);
  const { spec, services, restarted, moved, warnings } = decided;
  const [first] = snapshots;
  if (first?.Kind === 'dump' && request.Stack === undefined && !request.AcceptsDataLoss)
    await requireCurrentDump(ports, initial, decided, first, signal);
  const newerCopies = await newerCopyWarnings(ports, exchange, initial, replacementsOf(initial, spec, snapshots));
  const doubts = snapshots
    .filter(({ Local }) => Local?.IsUnverified)
    .map((copy) =>
      warning(
        'data-at-risk',
        copy.Volume ?? '',
        `snapshot ${copy.ID.slice(0, 8)} is unverified: ${describeUnverified(copy)}`,
      ),
    );
  const risks = [...doubts, ...newerCopies];
  const found = await volumesOnTarget(ports, spec, signal);
  // One dump can fill several volumes.
  const Volumes = found.map((volume, at) => ({ ...volume, Snapshot: (snapshots[at] ?? snapshots[0])?.ID ?? '' }));
  const plan: RestorePlanInfo = {
    ...spec.Target,
    Volumes,
    Services: services.map((service) => nameOf('service', service)),
    ...(spec.Source.Kind === 'dump' && { Loader: `${services[0]?.Spec.Name}.${spec.Source.Slot}` }),
    Restarted: [...restarted],
    Moved: [...moved],
    ...warningFields([...risks, ...warnings]),
    NeedsConfirmation: services.length > 0 || risks.length > 0 || Volumes.some(({ Exists }) => Exists),
  };
  const step: VolumeStep = {
    Kind: 'restore',
    Snapshots: snapshots,
    ...(copies && { Copies: newestGenerations(snapshots, copies) }),
    ...(companions && { Companions: companions }),
    ...(request.Stack !== undefined && { Stack: request.Stack }),
    ...(request.Name !== undefined && { Name: request.Name }),
    ...approvalOf(decided),
  };
  return { plan, step, decide, stack: spec.Stack };
}

/** Returns the copy with the highest generation for the record of each snapshot. */
function newestGenerations(snapshots: readonly BackupSnapshot[], copies: readonly BackupSnapshot[]): BackupSnapshot[] {
  const newestFirst = copies.toSorted((a, b) => (b.Local?.Generation ?? 0) - (a.Local?.Generation ?? 0));
  const recordIds = snapshots.flatMap(({ VolumeIDs = [] }) => VolumeIDs);
  return recordIds.flatMap((id) => newestFirst.find(({ VolumeIDs }) => VolumeIDs?.includes(id)) ?? []);
}

async function startRestore(ports: ApiPorts, exchange: Exchange, request: RestoreRequest) {
  const { swarm } = ports;
  const { signal } = exchange;
  const snapshots = (await findSnapshots(ports, exchange, [request.Snapshots])).flat();
  const context = { view: await consistentView(swarm, signal), snapshots };
  const { plan, decide } = await prepareRestore(ports, exchange, request, context);
  const ID = newId(ports.random);
  const name = `${plan.Volumes.map(({ Name }) => Name)} on ${plan.Hostname}`;
  exchange.subject = { id: request.DryRun ? undefined : ID, name };
  if (request.DryRun) return json(plan);
  await commit(swarm, signal, 'the restore', (view, now) => {
    const latest = decide(view, plan.NodeID);
    if (!request.Confirmed && (plan.NeedsConfirmation || latest.services.length > 0))
      throw invalid('the restore replaces data, stops tasks or has a risk, so it must be confirmed');
    return operationCreation(view, ID, latest, now);
  });
  return json({ ID, ...plan });
}
