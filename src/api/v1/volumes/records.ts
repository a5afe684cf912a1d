import { type Instant, withTimeout } from '../../../base/index.ts';
import type { DiscardPlan, VolumeRecordInfo, VolumeResetRequest } from '../../../contract/index.ts';
import {
  allOf,
  awaitsStandby,
  canRebuild,
  describeRecordProblem,
  describeVolumeRecord,
  findBranches,
  findVolumeRecord,
  hostnameOfData,
  isDataUnreachable,
  isLeftBehind,
  isOutdatedMark,
  jobWarnings,
  mayBeSameHost,
  nodesWithNewerData,
  recordReassignment,
  recordRemoval,
  replicatingService,
  requireNoOperation,
  servicesOfRecord,
  visibleView,
  volumeReset,
} from '../../../control/index.ts';
import {
  advise,
  copyHolderOf,
  describeVolumes,
  type Explanation,
  expectedVolumeOf,
  type Node,
  nameOf,
  type Permissions,
  type Remedy,
  unmarkedNodesOf,
  type VolumeRecord,
} from '../../../model/index.ts';
import { isAccepted, lastBackupOf } from '../../../status/index.ts';
import { storeError, type Transaction, type View } from '../../../store/index.ts';
import { authorizeVolumeAccess } from '../../access/backup-rules.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findObject } from '../../lookup/objects.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';
import { chooseCopy, findCopies, replicasMounting } from './copies.ts';
import { planOf, refused } from './discard-plan.ts';
import type { ListedVolume } from './inventory.ts';
import { newerCopyWarnings } from './newer-copies.ts';
import { purgeVolume } from './purge.ts';

const NODE_TIMEOUT_MS = 30_000;
/** Deleting a volume visits every file. */
const DELETE_TIMEOUT_MS = 30 * 60_000;

export function recordHandlers(ports: ApiPorts) {
  return {
    'GET /volume-records': async (exchange) =>
      json(listRecords(await consistentView(ports.swarm, exchange.signal), exchange.identity?.permissions)),
    'POST /volume-records/remove': async (exchange, body) =>
      json(await (body.Purge ? purgeVolume : removeVolume)(ports, exchange, body)),
    'POST /volume-records/reset': async (exchange, body) => json(await resetVolume(ports, exchange, body)),
  } satisfies Handlers;
}

export function listRecords(view: View, permissions: Permissions | undefined): VolumeRecordInfo[] {
  const visible = visibleView(view, permissions);
  const records = [...view.list('volumeRecord')].filter(({ Stack }) => permissions?.views(Stack) ?? true);
  return records.map((record) => {
    const { ID, Name, NodeID, Stack, CreatedAt, Generation, IsRequired, Claims } = record;
    const Replicas = Claims.flatMap(({ ServiceID, Slot = NodeID }) => {
      const service = visible.get('service', ServiceID);
      return service === undefined ? [] : `${service.Spec.Name}.${Slot}`;
    });
    const [Hostname, Problem] = [hostnameOfData(view, record), describeRecordProblem(view, record)];
    const LastBackup = lastBackupOf(view, NodeID, Name);
    const replacedBranches = record.Replaces === undefined ? undefined : findBranches(view, record.Replaces);
    return {
      ID,
      Name,
      NodeID,
      Hostname,
      ...(Stack && { Stack }),
      CreatedAt,
      Generation,
      ...(record.Branches && { Branches: [...record.Branches] }),
      ...(record.Replaces !== undefined && { Replaces: record.Replaces }),
      ...(replacedBranches && { ReplacedBranches: [...replacedBranches] }),
      IsRequired,
      Replicas,
      ...(replicatingService(view, record) && { IsReplicated: true }),
      ...(record.Standby?.NodeID && { StandbyID: record.Standby.NodeID }),
      ...(record.Copies && { Copies: [...record.Copies] }),
      ...(canRebuild(view, record) && { CanRebuild: true }),
      ...(Problem && { Problem }),
      ...(LastBackup && { LastBackup }),
    };
  });
}

async function removeVolume(ports: ApiPorts, exchange: Exchange, request: VolumeResetRequest): Promise<DiscardPlan> {
  const { signal, identity } = exchange;
  const { Name } = request;
  const view = await consistentView(ports.swarm, exchange.signal);
  const { copies, volumes } = await findCopies(ports, view, Name, signal);
  const copy = chooseCopy(view, copies, request, identity?.permissions);
  const { NodeID } = copy;
  const found = volumes.find((volume) => volume.NodeID === NodeID);
  const record = findVolumeRecord(view, NodeID, Name);
  const users = replicasMounting(view, copy).map(({ service }) => service);
  const reference = authorizeVolumeAccess(view, identity?.permissions, copy, [
    ...users,
    ...(record ? servicesOfRecord(view, record) : []),
  ]);
  // A task that waits because of an outdated copy keeps its record, and then creates the volume.
  const blocksNewVolume = record?.State === 'new' && found?.IsSuperseded === true;
  const decide = (latest: View, now: Instant): Transaction => {
    requireNoOperation(latest, NodeID, Name);
    const current = blocksNewVolume ? undefined : findVolumeRecord(latest, NodeID, Name);
    return allOf(current === undefined ? [] : [recordRemoval(latest, current, now)]);
  };
  decide(view, view.storeTime);
  if (users[0] !== undefined && !blocksNewVolume)
    throw refused(`${users[0].Spec.Name} mounts ${Name}; remove the service or its mount first`);

  const node = view.get('node', NodeID);
  const what = `${describeVolumes([Name])} on ${hostnameOfData(view, copy)}`;
  const isReachable = node !== undefined && node.Status.State !== 'down';
  const steps = [
    found === undefined ? `Forget ${what}. No files are deleted.` : describeRemoval(what, found),
    ...(record?.IsPooled ? ['Move its snapshots and its copies on other nodes to the trash.'] : []),
    ...describeOldCopies(view, record),
  ];
  const plan = planOf(exchange, request, { id: record?.ID, name: what }, steps);
  if (request.Plan === undefined) return plan;
  // The record goes last, so that a service that claims it meanwhile waits instead of starting empty.
  const deadline = { timeoutMs: DELETE_TIMEOUT_MS, what: `deleting ${what}`, signal };
  if (isReachable)
    await withTimeout(ports.clock, deadline, (inner) =>
      requireVolumes(ports).forgetVolume(NodeID, reference, found !== undefined, inner),
    );
  await commit(ports.swarm, signal, 'the volume', decide);
  return plan;
}

/** A node that is down keeps its outdated volume, because only the record makes it set that aside. */
function describeOldCopies(view: View, record: VolumeRecord | undefined): Explanation[] {
  const nodes = unmarkedNodesOf(record ?? {}).flatMap((id) => view.get('node', id) ?? []);
  return nodes.map((node) => {
    const hostname = nameOf('node', node);
    return advise`Warning: ${hostname} keeps an outdated copy. When it is back, run: ${{ Kind: 'remove-copy', Volumes: [record?.Name ?? ''], Node: hostname }}`;
  });
}

/** Only the daemon's own directories can go to the trash. */
function describeRemoval(what: string, { Name, IsShared, Driver = 'local' }: ListedVolume): Explanation {
  if (IsShared || Driver !== 'local') return `Remove ${what}. Its driver decides what happens to the data.`;
  return advise`Move ${what} to the trash, which keeps it for seven days, unless the disk runs low. To free the space at once, then run: ${{ Kind: 'purge-volumes', Volumes: [Name] }}`;
}

async function describeNewerCopies(
  ports: ApiPorts,
  exchange: Exchange,
  view: View,
  record: VolumeRecord,
): Promise<string[]> {
  const warnings = await newerCopyWarnings(ports, exchange, view, [{ recordId: record.ID, successor: undefined }]);
  return warnings.map(({ message }) => `Warning: ${message}.`);
}

async function resetVolume(ports: ApiPorts, exchange: Exchange, request: VolumeResetRequest): Promise<DiscardPlan> {
  const { swarm, clock, random } = ports;
  const { signal, identity } = exchange;
  const view = await consistentView(ports.swarm, exchange.signal);
  const record = chooseCopy(view, resettableRecords(view, request), request, identity?.permissions);
  const users = servicesOfRecord(view, record);
  const reference = authorizeVolumeAccess(view, identity?.permissions, record, users);
  const home = view.get('node', record.NodeID);
  const defaultTarget = home?.Status.State === 'down' ? undefined : home;
  const target = request.To === undefined ? defaultTarget : findObject(view, 'node', request.To);
  const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: 'checking the volume', signal };
  const isKept =
    target !== undefined &&
    (await withTimeout(clock, deadline, (inner) => hasKeptVolume(ports, view, record, target, inner)));
  const decide = (latest: View, now: Instant) => {
    const current = latest.get('volumeRecord', record.ID);
    if (current?.Generation !== record.Generation) throw storeError('concurrent-update', { object: 'the volume' });
    authorizeVolumeAccess(latest, identity?.permissions, current, servicesOfRecord(latest, current));
    const context = { now, random };
    return isKept
      ? recordReassignment(latest, current, target, context)
      : volumeReset(latest, current, target, context);
  };
  decide(view, view.storeTime);

  const what = describeVolumeRecord(view, record);
  const describeLoss = async () => [
    `Give up the recorded data of ${what}. No files are deleted there, and its backups stay.`,
    await withTimeout(clock, deadline, (inner) => describeReplacement(ports, view, record, target, inner)),
    ...describeStandbyLoss(view, record, target),
    ...(isDataUnreachable(view, record) ? await describeNewerCopies(ports, exchange, view, record) : []),
  ];
  const steps = [
    ...(isKept ? describeHandover(view, record, target) : await describeLoss()),
    ...users.map(({ Spec }) => `Restart the tasks of ${Spec.Name} that use it.`),
    ...jobWarnings(view, isKept ? [] : users, 'empty').map(({ message }) => `Warning: ${message}.`),
  ];
  const plan = planOf(exchange, request, { id: record.ID, name: what }, steps);
  if (request.Plan === undefined) return plan;
  if (target !== undefined && !isKept)
    await withTimeout(clock, deadline, (inner) =>
      requireVolumes(ports).forgetVolume(target.ID, reference, false, inner),
    );
  await commit(swarm, signal, 'the volume', decide);
  return plan;
}

/**
 * Reports whether a node says that it still has the very volume of a record, although no task may use it yet: the host has become
 * another node, or its task waits for a silent standby.
 */
async function hasKeptVolume(
  ports: ApiPorts,
  view: View,
  record: VolumeRecord,
  target: Node,
  signal: AbortSignal,
): Promise<boolean> {
  const isInDoubt =
    target.ID === record.NodeID ? awaitsStandby(view, record) : mayBeSameHost(view, record.NodeID, target.ID);
  if (!isInDoubt || isLeftBehind(record)) return false;
  // This check succeeds only if the volume's mark has the ID and the generation already.
  const expectedVolume = { ...expectedVolumeOf(record), State: 'marked' } as const;
  const [check] = await requireVolumes(ports).checkVolumes(target.ID, [expectedVolume], signal);
  return check !== undefined && check.problem === undefined;
}

function describeHandover(view: View, record: VolumeRecord, target: Node): Explanation[] {
  const hostname = nameOf('node', target);
  const reason =
    target.ID === record.NodeID
      ? 'without waiting for its standby'
      : 'which has joined again as a new node, and reports that it still has the data';
  const step = `Continue with ${describeVolumes([record.Name])} on ${hostname}, ${reason}. It keeps its backups and snapshots.`;
  const holder = view.get('node', copyHolderOf(record) ?? '');
  if (holder === undefined) return [step];
  const standby = nameOf('node', holder);
  const remedy: Remedy = { Kind: 'switch-to-standby', Replica: record.Name, Node: standby };
  return [
    step,
    advise`Warning: the copy on the standby ${standby} goes to the trash. If the disk of ${hostname} was restored from an image, that copy is newer; to use it instead, run: ${remedy}`,
  ];
}

/** A reset ends the assignment of the standby. For lost data, `describeNewerCopies` says what that node has. */
function describeStandbyLoss(view: View, record: VolumeRecord, target: Node | undefined): Explanation[] {
  if (nodesWithNewerData(view, record).some(({ ID }) => ID === target?.ID)) return [];
  const holder = view.get('node', copyHolderOf(record) ?? '');
  if (holder === undefined || isDataUnreachable(view, record)) return [];
  const host = nameOf('node', holder);
  const loss = `Warning: the copy on the standby ${host} goes to the trash.`;
  const [service] = servicesOfRecord(view, record);
  if (service === undefined) return [loss];
  const move: Remedy = { Kind: 'move-data', Replica: nameOf('service', service), Node: host };
  if (!isAccepted(view, move)) return [loss];
  return [advise`${loss} To continue there with the data, run "${move}" instead.`];
}

/** Unless the request names a node, it means the copy that has a problem, or else the one that is in use. */
function resettableRecords(view: View, { Name, Node }: VolumeResetRequest): VolumeRecord[] {
  const all = [...view.find('volumeRecord', 'volume', Name)];
  const current = all.filter((record) => !isLeftBehind(record));
  const broken = current.filter((record) => describeRecordProblem(view, record) !== undefined);
  return (Node === undefined && [broken, current].find((records) => records.length > 0)) || all;
}

/** Queries the target for what the tasks would get. It throws if that is the recorded data itself. */
async function describeReplacement(
  ports: ApiPorts,
  view: View,
  record: VolumeRecord,
  target: Node | undefined,
  signal: AbortSignal,
): Promise<string> {
  if (target === undefined) return 'Continue with an empty one on another node.';
  const hostname = nameOf('node', target);
  const isSameNode = target.ID === record.NodeID;
  // The check of a new volume marks nothing.
  const expectedVolume = { ...expectedVolumeOf(record), State: isSameNode ? record.State : 'new' } as const;
  const [{ problem } = {}] = await requireVolumes(ports).checkVolumes(target.ID, [expectedVolume], signal);
  if (problem === 'missing') return `Continue with an empty one on ${hostname}.`;
  const volumes = isSameNode ? [] : await requireVolumes(ports).listVolumes(target.ID, false, signal);
  const mark = volumes.find(({ Name }) => Name === record.Name)?.Mark;
  if (problem === 'superseded' || isOutdatedMark(view, mark)) return `Continue with the outdated copy on ${hostname}.`;
  if (problem === undefined && isSameNode && !isLeftBehind(record))
    throw refused(
      `${hostname} has the data of ${record.Name}, so there is nothing to reset; to continue on another node without it, add --to NODE`,
    );
  return `Continue with the files that ${hostname} has under that name.`;
}
