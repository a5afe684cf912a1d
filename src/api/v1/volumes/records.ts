import { hash } from 'node:crypto';
import { type Instant, withTimeout } from '../../../base/index.ts';
import type { DiscardPlan, VolumeRecordInfo, VolumeResetRequest } from '../../../contract/index.ts';
import {
  allOf,
  canRebuild,
  controlError,
  describeRecordProblem,
  describeVolumeRecord,
  findVolumeRecord,
  hostnameOfData,
  isLeftBehind,
  jobWarnings,
  recordRemoval,
  replicatingService,
  requireNoOperation,
  servicesOfRecord,
  visibleView,
  volumeReset,
} from '../../../control/index.ts';
import {
  describeVolumes,
  expectedVolumeOf,
  type Node,
  nameOf,
  type Permissions,
  type VolumeRecord,
} from '../../../model/index.ts';
import { lastBackupOf } from '../../../status/index.ts';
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
import { mayHaveSnapshots } from './local-snapshots.ts';

const NODE_TIMEOUT_MS = 30_000;
/** Deleting a volume visits every file. */
const DELETE_TIMEOUT_MS = 30 * 60_000;

const refused = (reason: string) => controlError('volume-refused', { reason });

export function recordHandlers(ports: ApiPorts) {
  return {
    'GET /volume-records': async (exchange) =>
      json(listRecords(await consistentView(ports.swarm, exchange.signal), exchange.identity?.permissions)),
    'POST /volume-records/remove': async (exchange, body) => json(await removeVolume(ports, exchange, body)),
    'POST /volume-records/reset': async (exchange, body) => json(await resetVolume(ports, exchange, body)),
  } satisfies Handlers;
}

function listRecords(view: View, permissions: Permissions | undefined): VolumeRecordInfo[] {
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
    return {
      ID,
      Name,
      NodeID,
      Hostname,
      ...(Stack && { Stack }),
      CreatedAt,
      Generation,
      IsRequired,
      Replicas,
      ...(replicatingService(view, record) && { IsReplicated: true }),
      ...(record.Standby?.NodeID && { StandbyID: record.Standby.NodeID }),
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
  const decide = (latest: View): Transaction => {
    requireNoOperation(latest, NodeID, Name);
    const current = blocksNewVolume ? undefined : findVolumeRecord(latest, NodeID, Name);
    return allOf(current === undefined ? [] : [recordRemoval(latest, current)]);
  };
  decide(view);
  if (users[0] !== undefined && !blocksNewVolume)
    throw refused(`${users[0].Spec.Name} mounts ${Name}; remove the service or its mount first`);

  const node = view.get('node', NodeID);
  const what = `${describeVolumes([Name])} on ${hostnameOfData(view, copy)}`;
  const isReachable = node !== undefined && node.Status.State !== 'down';
  const history =
    found === undefined || node === undefined ? [] : await describeHistoryLoss(ports, view, node, Name, signal);
  const step = found === undefined ? `Forget ${what}. No files are deleted.` : `Delete ${what} with all of its data.`;
  const plan = planOf(exchange, request, { id: record?.ID, name: what }, [step, ...history]);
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

/** Returns the step for the snapshots that go with a volume. It has no count, because a new snapshot would invalidate the plan. */
async function describeHistoryLoss(
  ports: ApiPorts,
  view: View,
  node: Node,
  name: string,
  signal: AbortSignal,
): Promise<string[]> {
  if (!mayHaveSnapshots(view, node)) return [];
  const hostname = nameOf('node', node);
  const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: 'listing the snapshots', signal };
  const [listing] = await Promise.allSettled([
    withTimeout(ports.clock, deadline, (inner) => requireVolumes(ports).listLocalSnapshots(node.ID, inner)),
  ]);
  // A broken pool must not keep the user from freeing space outside of it.
  if (listing.status === 'rejected') return [`Delete any local snapshots of it, which ${hostname} cannot list now.`];
  const snapshots = listing.value.filter(({ volume }) => volume === name);
  if (snapshots.length === 0) return [];
  const step = `Delete its local snapshots on ${hostname}.`;
  const records = snapshots.flatMap(({ recordId }) => view.get('volumeRecord', recordId) ?? []);
  const moved = records.find(({ Name, NodeID }) => Name === name && NodeID !== node.ID);
  if (moved === undefined) return [step];
  return [
    step,
    `Warning: they are the earlier history of the volume that is now on ${hostnameOfData(view, moved)}, and "ruche volume restore --at" and "ruche stack rollback --data" need them. To keep them, remove this copy after they have expired.`,
  ];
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
  const decide = (latest: View, now: Instant) => {
    const current = latest.get('volumeRecord', record.ID);
    if (current?.Generation !== record.Generation) throw storeError('concurrent-update', { object: 'the volume' });
    authorizeVolumeAccess(latest, identity?.permissions, current, servicesOfRecord(latest, current));
    return volumeReset(latest, current, target, { now, random });
  };
  decide(view, view.storeTime);

  const what = describeVolumeRecord(view, record);
  const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: 'checking the volume', signal };
  const steps = [
    `Give up the recorded data of ${what}. No files are deleted there, and its backups stay.`,
    await withTimeout(clock, deadline, (inner) => describeReplacement(ports, record, target, inner)),
    ...describeStandbyLoss(view, record),
    ...users.map(({ Spec }) => `Restart the tasks of ${Spec.Name} that use it.`),
    ...jobWarnings(view, users).map(({ message }) => `Warning: ${message}.`),
  ];
  const plan = planOf(exchange, request, { id: record.ID, name: what }, steps);
  if (request.Plan === undefined) return plan;
  if (target !== undefined)
    await withTimeout(clock, deadline, (inner) =>
      requireVolumes(ports).forgetVolume(target.ID, reference, false, inner),
    );
  await commit(swarm, signal, 'the volume', decide);
  return plan;
}

/** A reset ends the assignment of the standby, whose copy may be all that is left of the data. */
function describeStandbyLoss(view: View, { Standby }: VolumeRecord): string[] {
  const holder = view.get('node', (Standby?.HasCopy ? Standby.NodeID : Standby?.FormerNodeID) ?? '');
  if (holder === undefined) return [];
  const host = nameOf('node', holder);
  return [
    `Warning: this deletes the copy on the standby ${host}. To continue with that copy instead, run "ruche volume move SERVICE ${host}", with --accept-data-loss if the original is lost.`,
  ];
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
  if (problem === 'superseded') return `Continue with the outdated copy on ${hostname}.`;
  if (problem === undefined && isSameNode && !isLeftBehind(record))
    throw refused(
      `${hostname} has the data of ${record.Name}, so there is nothing to reset; to continue on another node without it, add --to NODE`,
    );
  return `Continue with the files that ${hostname} has under that name.`;
}

/** Returns a plan. It throws if the request confirms another one. */
function planOf(
  exchange: Exchange,
  { Plan }: VolumeResetRequest,
  subject: { readonly id: string | undefined; readonly name: string },
  Steps: string[],
): DiscardPlan {
  const Fingerprint = hash('sha256', JSON.stringify([subject, Steps])).slice(0, 32);
  if (Plan !== undefined && Plan !== Fingerprint)
    throw refused(`${subject.name} has changed since the plan was made; try again`);
  exchange.subject = { ...subject, id: Plan === undefined ? undefined : subject.id };
  return { Steps, Fingerprint };
}
