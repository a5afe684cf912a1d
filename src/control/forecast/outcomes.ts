import {
  type NodeId,
  restartPolicy,
  type Service,
  type ServiceId,
  type Task,
  type VolumeSite,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isKnownToRun, isLive, newestOf, type SlotKey, slotKeyOf, slotRefOf } from '../tasks/index.ts';
import { findVolumeSite, hasUsedLocalVolumes } from '../volumes/index.ts';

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
  readonly lostData: VolumeSite | undefined;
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
  readonly data: VolumeSite | undefined;
}

/** The state of a service at one point, which stays valid when the store changes. */
export interface ServiceState {
  readonly service: Service | undefined;
  readonly replicas: ReadonlyMap<SlotKey, Replica>;
}

export function captureService(view: View, id: ServiceId): ServiceState {
  const replicas = new Map<SlotKey, Replica>();
  for (const [key, tasks] of Map.groupBy([...view.tasksOfService(id)].filter(isLive), slotKeyOf)) {
    const running = newestOf(tasks.filter((task) => isKnownToRun(view, task)));
    const task = running ?? newestOf(tasks);
    if (task === undefined) continue;
    const data = running && hasUsedLocalVolumes(view, running) ? findVolumeSite(view, id, running.Slot) : undefined;
    replicas.set(key, { task, runsOn: running?.NodeID, data });
  }
  return { service: view.get('service', id), replicas };
}

/** Returns how a service differs between two states, or `undefined` if none of its replicas is affected. */
export function compareService(
  before: ServiceState,
  after: ServiceState,
  hasQuorum: boolean,
): ServiceOutcome | undefined {
  const service = after.service ?? before.service;
  if (service === undefined) return undefined;
  const slots = new Set([...before.replicas.keys(), ...after.replicas.keys()]);
  const isShrunk = after.service === undefined || replicasOf(after.service) < replicasOf(before.service);
  const replicas = [...slots].flatMap((slot): ReplicaOutcome[] => {
    const old = before.replicas.get(slot);
    const current = after.replicas.get(slot);
    const from = old?.runsOn;
    const to = current?.runsOn;
    const isUnchanged = from === to && (old === undefined) === (current === undefined);
    if (isUnchanged) return [];
    const change = { from, to, reason: undefined, lostData: old?.data };
    if (to !== undefined) return [{ ...change, kind: from === undefined ? 'starts' : 'moves' }];
    if (!hasQuorum) return [{ ...change, kind: 'stops', reason: 'the managers cannot replace it without a quorum' }];
    if (current !== undefined) return [{ ...change, kind: 'pending', reason: pendingReason(current.task) }];
    if (isShrunk)
      return [{ ...change, kind: 'stops', reason: 'the service needs fewer replicas', lostData: undefined }];
    return from === undefined || old === undefined
      ? []
      : [{ ...change, kind: 'stops', reason: stopReason(service, old) }];
  });
  if (replicas.length === 0) return undefined;
  return { service, before: countRunning(before), after: countRunning(after), replicas };
}

function replicasOf(service: Service | undefined): number {
  return Number(service?.Spec.Mode?.Replicated?.Replicas ?? 0);
}

function countRunning({ replicas }: ServiceState): number {
  return [...replicas.values()].filter(({ runsOn }) => runsOn !== undefined).length;
}

function pendingReason({ Status }: Task): string {
  if (Status.State === 'running') return 'ruche.unreachable.timeout makes it wait for its node';
  return Status.Err ?? Status.Message;
}

function stopReason(service: Service, { task }: Replica): string {
  if (slotRefOf(task).kind === 'node') return 'the service is global';
  const { condition } = restartPolicy(service.Spec.TaskTemplate ?? {});
  return condition === 'none' ? 'the restart condition is none' : 'the restart policy allows no replacement';
}
