import { compareText, messageOf, Semaphore, withTimeout } from '../../../base/index.ts';
import {
  canSnapshot,
  controlError,
  describeRecordProblem,
  hasVolumeHost,
  isLeftBehind,
  requireNoOperation,
  servicesOfRecord,
  stackOf,
  verifyCopy,
} from '../../../control/index.ts';
import {
  advise,
  type BackupSnapshot,
  clockOffsetMs,
  type Explanation,
  hasSnapshots,
  isHostPath,
  isJob,
  type Node,
  type NodeId,
  nameOf,
  orRun,
  type Permissions,
  parseReplicaHostnames,
  type ReportedSnapshot,
  type Service,
  STACK_NAME,
  TRASH_MS,
  VOLUME_NAME,
  type VolumeClaim,
  type VolumeRecord,
  type VolumeReference,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { authorizeVolumeAccess, isOfEarlierOwner } from '../../access/backup-rules.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';
import { backupRemedy } from './backup-remedy.ts';
import { replicasMounting } from './copies.ts';

/** A node responds from its memory. */
const LIST_TIMEOUT_MS = 10_000;
const MAX_CONCURRENT_NODES = 32;

export function localSnapshotHandlers(ports: ApiPorts) {
  return {
    'GET /local-snapshots': async (exchange) => json(await listLocalSnapshots(ports, exchange)),
    'POST /local-snapshots': async (exchange, { Name }) => json(await createSnapshots(ports, exchange, Name)),
  } satisfies Handlers;
}

/**
 * Returns the copies that the caller may see, oldest first: the local snapshots, the copies on standbys, and the trash.
 * It asks all nodes, because only they know what they have.
 *
 * Only `Snapshots` may be chosen by a name or a time, or be recommended. A copy in `Unverified` may be forged, so it is
 * only listed, or used by its ID.
 */
export async function listLocalSnapshots(ports: ApiPorts, { signal, identity }: Exchange) {
  const view = await consistentView(ports.swarm, signal);
  const nodes = [...view.list('node')].filter((node) => mayHaveSnapshots(view, node));
  const permits = new Semaphore(MAX_CONCURRENT_NODES);
  const Missing: Array<{ NodeID: string; Hostname: string; Reason: string }> = [];
  const listOn = async (node: Node) => {
    const deadline = { timeoutMs: LIST_TIMEOUT_MS, what: 'listing the snapshots', signal };
    try {
      const reported = await withTimeout(ports.clock, deadline, (inner) =>
        requireVolumes(ports).listLocalSnapshots(node.ID, inner),
      );
      return reported.flatMap(
        (snapshot) => describeLocalSnapshot(view, identity?.permissions, node.ID, snapshot) ?? [],
      );
    } catch (error) {
      signal.throwIfAborted();
      Missing.push({ NodeID: node.ID, Hostname: nameOf('node', node), Reason: messageOf(error) });
      return [];
    }
  };
  const lists = await Promise.all(nodes.map((node) => permits.run(() => listOn(node), signal)));
  const copies = lists.flat().sort((a, b) => compareText(a.Time, b.Time) || compareText(a.Path, b.Path));
  return {
    Snapshots: copies.filter(({ Local }) => !Local?.IsUnverified),
    Unverified: copies.filter(({ Local }) => Local?.IsUnverified),
    Missing,
  };
}

/** A failover or a move leaves the history on the former primary, which then becomes the standby. */
function recordsWithHistoryOn(view: View, { ID }: Node): VolumeRecord[] {
  const records = [
    ...view.find('volumeRecord', 'node', ID),
    ...view.find('volumeRecord', 'formerPrimary', ID),
    ...view.find('volumeRecord', 'standby', ID),
  ];
  return records.filter(({ IsPooled }) => IsPooled);
}

function mayHaveSnapshots(view: View, node: Node): boolean {
  if (recordsWithHistoryOn(view, node).length > 0 || node.Description?.Internal?.HasTrash) return true;
  return node.Status.State === 'ready' && hasVolumeHost(node);
}

/**
 * Returns `undefined` if the volume is hidden from the caller. The names come from the store if it has the record, or
 * has it in the trash.
 */
export function describeLocalSnapshot(
  view: View,
  permissions: Permissions | undefined,
  nodeId: NodeId,
  snapshot: ReportedSnapshot,
): BackupSnapshot | undefined {
  const record = view.get('volumeRecord', snapshot.recordId);
  const node = view.get('node', nodeId);
  const { isVerified, owner = claimedOwner(snapshot) } = verifyCopy(view, nodeId, snapshot);
  if (node === undefined || owner?.Name !== snapshot.volume) return undefined;
  const { Name, Stack } = owner;
  // A standby of version 0.5 has not stored the stack.
  const stacks = snapshot.isReceived ? [Stack] : [Stack, snapshot.stack];
  if (stacks.some((stack) => permissions?.operates(stack) === false)) return undefined;
  // The snapshots are those of the service with the label, and not of a job that has written first.
  const rankOf = ({ ServiceID }: VolumeClaim) => {
    const spec = view.get('service', ServiceID)?.Spec ?? {};
    return hasSnapshots(spec) && !isJob(spec) ? 0 : 1;
  };
  const claims = record?.Claims ?? [];
  const [writer] = claims
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .flatMap(({ ServiceID, Slot = 0 }) => {
      const service = view.get('service', ServiceID);
      if (service === undefined || permissions?.views(stackOf(service)) === false) return [];
      return { Service: nameOf('service', service), ServiceID, Slot };
    });
  const timeOf = (wallMs: number) => new Date(wallMs).toISOString();
  // The node moves the snapshots of a removed record to the trash at its next review.
  const trashedAt = snapshot.trashedAt ?? (record === undefined ? view.storeTime + clockOffsetMs(view) : undefined);
  // A standby's copy and a snapshot of version 0.5 have recorded no hostnames.
  const Hostnames =
    snapshot.hostnames === undefined ? [...(record?.Hostnames ?? [])] : parseReplicaHostnames(snapshot.hostnames);
  const described: BackupSnapshot = {
    ID: snapshot.id,
    Time: timeOf(snapshot.takenAt),
    Kind: 'files',
    ClusterID: view.cluster()?.ID ?? '',
    NodeID: nodeId,
    Hostname: nameOf('node', node),
    ...(Stack !== undefined && { Stack }),
    ...writer,
    Volume: Name,
    VolumeIDs: snapshot.recordId === '' ? [] : [snapshot.recordId],
    ...(Hostnames.length > 0 && { Hostnames }),
    Path: `/${Name}.tar`,
    SizeBytes: 0,
    Local: {
      Reason: snapshot.reason,
      UnchangedUntil: timeOf(snapshot.unchangedUntil),
      ExpiresAt: timeOf(trashedAt === undefined ? snapshot.expiresAt : trashedAt + TRASH_MS),
      ...(snapshot.generation !== undefined && { Generation: snapshot.generation }),
      ...(snapshot.isReceived && { IsStandbyCopy: true }),
      ...(snapshot.isOutsidePool && { IsOutsidePool: true }),
      ...(!isVerified && { IsUnverified: true }),
      ...(trashedAt !== undefined && { TrashedAt: timeOf(trashedAt) }),
    },
  };
  return permissions !== undefined && isOfEarlierOwner(view, permissions, described) ? undefined : described;
}

/** Returns what a node says about the volume of a copy that has no record, if those names are valid. */
function claimedOwner({ recordId, volume, stack }: ReportedSnapshot): Pick<VolumeRecord, 'Name' | 'Stack'> | undefined {
  const isValid =
    /^\w{0,64}$/.test(recordId) && VOLUME_NAME.test(volume) && (stack === undefined || STACK_NAME.test(stack));
  return isValid ? { Name: volume, ...(stack !== undefined && { Stack: stack }) } : undefined;
}

/** Reading a local snapshot requires what exporting its volume would. */
export function authorizeLocalSnapshot(
  view: View,
  permissions: Permissions | undefined,
  { Volume: Name = '', Stack, VolumeIDs: [recordId = ''] = [] }: BackupSnapshot,
): void {
  const record = view.get('volumeRecord', recordId);
  if (record !== undefined) authorizeRecord(view, permissions, record);
  else authorizeVolumeAccess(view, permissions, { Name, ...(Stack !== undefined && { Stack }) }, []);
}

function authorizeRecord(view: View, permissions: Permissions | undefined, record: VolumeRecord): VolumeReference {
  const users = [...replicasMounting(view, record).map(({ service }) => service), ...servicesOfRecord(view, record)];
  return authorizeVolumeAccess(view, permissions, record, users);
}

async function createSnapshots(ports: ApiPorts, exchange: Exchange, name: string): Promise<BackupSnapshot[]> {
  const permissions = exchange.identity?.permissions;
  exchange.subject = { id: undefined, name };
  const view = await consistentView(ports.swarm, exchange.signal);
  const records = findRecords(view, permissions, name);
  const targets = records.map((record) => ({ record, volume: authorizeRecord(view, permissions, record) }));
  for (const record of records) {
    requireNoOperation(view, record.NodeID, record.Name);
    if (!canSnapshot(record)) throw controlError('volume-refused', { reason: describeObstacle(view, record) });
  }
  const snapshots: BackupSnapshot[] = [];
  for (const [nodeId, onNode] of Map.groupBy(targets, ({ record }) => record.NodeID)) {
    const volumes = onNode.map(({ volume }) => volume);
    const taken = await requireVolumes(ports).takeSnapshots(nodeId, volumes, exchange.signal);
    if (!volumes.every(({ Name }) => taken.some(({ volume }) => volume === Name)))
      throw controlError('volume-refused', {
        reason: `the volumes of ${name} have changed in the meantime; try again`,
      });
    const described = taken.flatMap((snapshot) => describeLocalSnapshot(view, permissions, nodeId, snapshot) ?? []);
    snapshots.push(...described.filter(({ Local }) => !Local?.IsUnverified));
  }
  return snapshots;
}

/**
 * Returns the records of the volumes with a name, and those of the service with that name. Of a stack with that name,
 * it returns the records that can have snapshots, because a cache without them must not prevent the others.
 */
function findRecords(view: View, permissions: Permissions | undefined, name: string): VolumeRecord[] {
  const isOperated = (stack: string | undefined) => permissions?.operates(stack) ?? true;
  const isCurrentVolume = (record: VolumeRecord) => !isHostPath(record.Name) && !isLeftBehind(record);
  const recordsOf = (services: Iterable<Service>) =>
    [...services]
      .filter((service) => isOperated(stackOf(service)))
      .flatMap(({ ID }) => [...view.find('volumeRecord', 'service', ID)])
      .filter(isCurrentVolume);
  const named = [...view.find('volumeRecord', 'volume', name)].filter(({ Stack }) => isOperated(Stack));
  const ofStack = recordsOf(view.find('service', 'stack', name));
  const pooledOfStack = ofStack.filter(({ IsPooled, State }) => IsPooled && State !== 'new');
  const records = [...named.filter(isCurrentVolume), ...recordsOf(view.byName('service', name)), ...pooledOfStack];
  if (records.length > 0) return [...new Set(records)];
  if (ofStack.length === 0) throw controlError('object-not-found', { object: 'volume', id: name });
  throw controlError('volume-refused', {
    reason: advise`the stack ${name} has no local snapshots; deploy it with "snapshots: 24h" under x-ruche${orRun(backupRemedy(view))}`,
  });
}

function describeObstacle(view: View, record: VolumeRecord): Explanation {
  if (!record.IsPooled)
    return advise`volume ${record.Name} has no local snapshots; deploy its service with the label ruche.volume.snapshots=24h${orRun(backupRemedy(view))}`;
  return describeRecordProblem(view, record) ?? `no task has run with volume ${record.Name} yet`;
}
