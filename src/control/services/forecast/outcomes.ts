import {
  describeVolumes,
  expectsOneWriter,
  hasRequiredData,
  isExclusive,
  type NodeId,
  restartPolicy,
  type Service,
  type ServiceId,
  type Task,
  type VolumeLocation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isKnownToRun, isLive, isNewer, type SlotKey, slotKeyOf, slotRefOf } from '../../replicas/tasks/index.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { findVolumeLocation, hasUsedLocalVolumes, recordsOfSlot } from '../../volumes/records/index.ts';

const LEASE_REASON = 'its lease expires without a quorum';

/** What happens to one replica. A replica that stays where it is has no outcome. */
export interface ReplicaOutcome {
  readonly kind: 'starts' | 'moves' | 'stops' | 'pending';
  /** The node that runs the replica now. It is undefined for a new or a pending one. */
  readonly from: NodeId | undefined;
  /** The node that runs it afterward. */
  readonly to: NodeId | undefined;
  /** Why it stops or stays pending. */
  readonly reason: string | undefined;
  /** The local volumes that the replica uses now and no longer has afterward. */
  readonly lostData: VolumeLocation | undefined;
  /** It moves together with its local volumes. */
  readonly usesStandby?: true;
}

/** What happens to one service. The counts are those of the replicas that run. */
export interface ServiceOutcome {
  readonly service: Service;
  readonly before: number;
  readonly after: number;
  readonly replicas: readonly ReplicaOutcome[];
}

interface Replica {
  /** The task that runs, or else the one that waits to run. */
  readonly task: Task;
  readonly runsOn: NodeId | undefined;
  readonly data: VolumeLocation | undefined;
  /** The IDs of its volume records on the node where it runs. Data keeps its ID when it changes its node. */
  readonly recordIds: readonly string[];
}

/** The state of a service at one point, which stays valid when the store changes. */
export interface ServiceState {
  readonly service: Service | undefined;
  readonly replicas: ReadonlyMap<SlotKey, Replica>;
}

/** Reports whether a service's tasks have leases, through its label or from the leader. They stop without a quorum. */
export function hasLeases(view: View, { ID, Spec }: Service): boolean {
  const hasGrant = (task: Task) => isLive(task) && task.Internal.LeaseGrant !== undefined;
  return isExclusive(Spec.Labels) || [...view.tasksOfService(ID)].some(hasGrant);
}

/** Reads the state of a service in steps. The view must not change between them. */
export function* captureService(view: View, id: ServiceId): Generator<undefined, ServiceState> {
  const replicas = new Map<SlotKey, Replica>();
  yield* eachInSteps(view.tasksOfService(id), (task) => {
    if (!isLive(task)) return;
    const key = slotKeyOf(task);
    const runsOn = isKnownToRun(view, task) ? task.NodeID : undefined;
    const other = replicas.get(key);
    if (other !== undefined && !takesPrecedence({ task, runsOn }, other)) return;
    const usesVolumes = runsOn !== undefined && hasUsedLocalVolumes(view, task);
    const used = usesVolumes ? recordsOfSlot(view, key).filter(({ NodeID }) => NodeID === runsOn) : [];
    const records = used.filter(({ IsShared }) => !IsShared);
    const hasData = usesVolumes && (records.length > 0 || used.length === 0);
    replicas.set(key, {
      task,
      runsOn,
      recordIds: records.map(({ ID }) => ID),
      data: hasData ? findVolumeLocation(view, id, task.Slot) : undefined,
    });
  });
  return { service: view.get('service', id), replicas };
}

/** A slot is represented by the newest of its tasks that run, or else by the newest of all. */
function takesPrecedence(replica: Pick<Replica, 'task' | 'runsOn'>, other: Replica): boolean {
  const runs = replica.runsOn !== undefined;
  const otherRuns = other.runsOn !== undefined;
  return runs === otherRuns ? isNewer(replica.task, other.task) : runs;
}

/** Returns how a service differs between two states, or `undefined` if none of its replicas is affected. */
export function* compareService(
  before: ServiceState,
  after: ServiceState,
  hasQuorum: boolean,
): Generator<undefined, ServiceOutcome | undefined> {
  const service = after.service ?? before.service;
  if (service === undefined) return undefined;
  const isShrunk = after.service === undefined || replicasOf(after.service) < replicasOf(before.service);
  const hasGrants = [...before.replicas.values()].some(({ task }) => task.Internal.LeaseGrant !== undefined);
  const losesLeases = !hasQuorum && (isExclusive(service.Spec.Labels) || hasGrants);
  const outcomeOf = (old: Replica | undefined, current: Replica | undefined): ReplicaOutcome | undefined => {
    const from = old?.runsOn;
    const to = current?.runsOn;
    if (losesLeases && to !== undefined)
      return { kind: 'stops', from, to: undefined, reason: LEASE_REASON, lostData: undefined };
    const isUnchanged = from === to && (old === undefined) === (current === undefined);
    if (isUnchanged) return undefined;
    const change = { from, to, reason: undefined, lostData: old?.data };
    if (hasSameData(old, current)) return { ...change, kind: 'moves', lostData: undefined, usesStandby: true };
    if (to !== undefined) return { ...change, kind: from === undefined ? 'starts' : 'moves' };
    if (!hasQuorum) return { ...change, kind: 'stops', reason: 'the managers cannot replace it without a quorum' };
    if (current !== undefined)
      return { ...change, kind: 'pending', reason: pendingReason(service, current.task, old?.data) };
    if (isShrunk) return { ...change, kind: 'stops', reason: 'the service needs fewer replicas', lostData: undefined };
    if (from === undefined || old === undefined) return undefined;
    return { ...change, kind: 'stops', reason: stopReason(service, old) };
  };
  const replicas: ReplicaOutcome[] = [];
  yield* eachInSteps(slotsOf(before, after), (slot) => {
    const outcome = outcomeOf(before.replicas.get(slot), after.replicas.get(slot));
    if (outcome !== undefined) replicas.push(outcome);
  });
  if (replicas.length === 0) return undefined;
  return { service, before: countRunning(before), after: losesLeases ? 0 : countRunning(after), replicas };
}

function hasSameData(old: Replica | undefined, current: Replica | undefined): boolean {
  const ids = old?.recordIds ?? [];
  return ids.length > 0 && ids.every((id) => current?.recordIds.includes(id));
}

function* slotsOf(before: ServiceState, after: ServiceState): Iterable<SlotKey> {
  yield* before.replicas.keys();
  for (const slot of after.replicas.keys()) if (!before.replicas.has(slot)) yield slot;
}

function replicasOf(service: Service | undefined): number {
  return Number(service?.Spec.Mode?.Replicated?.Replicas ?? 0);
}

function countRunning({ replicas }: ServiceState): number {
  return [...replicas.values()].filter(({ runsOn }) => runsOn !== undefined).length;
}

function pendingReason({ Spec }: Service, { Status }: Task, data: VolumeLocation | undefined): string {
  if (Status.State === 'running' && data === undefined && expectsOneWriter(Spec))
    return 'it waits for its node, because nothing else keeps it from writing to its network volume';
  if (Status.State === 'running' && hasRequiredData(Spec))
    return `waiting for ${data?.Hostname ?? 'its node'}, which has the data${data ? ` in ${describeVolumes(data.Volumes)}` : ''}`;
  if (Status.State === 'running') return 'ruche.unreachable.timeout makes it wait for its node';
  return Status.Err ?? Status.Message;
}

function stopReason(service: Service, { task }: Replica): string {
  if (slotRefOf(task).kind === 'node') return 'the service is global';
  const { condition } = restartPolicy(service.Spec.TaskTemplate ?? {});
  return condition === 'none' ? 'the restart condition is none' : 'the restart policy allows no replacement';
}
