import {
  canarySize,
  hasHttpRoutes,
  hasRequiredData,
  isReady,
  localVolumeMounts,
  type NodeId,
  type Service,
} from '../../../model/index.ts';
import { isDirty, isKnownReady, isLive, isPrimary, needsPrimary, slotKey } from '../../replicas/tasks/index.ts';
import type { OffsetSet } from '../../runtime/offset-set.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import type { SlotReader } from './occupied-slots.ts';

interface Replica {
  readonly slot: number;
  /** The node of the slot's only live task. Undefined if the task is unassigned or being replaced. */
  readonly nodeId: NodeId | undefined;
}

/** Chooses `surplus` slots to remove and returns them in reverse order of removal. Reads all slots, in steps. */
export function* chooseSurplus(
  reader: SlotReader,
  service: Service,
  occupied: OffsetSet,
  surplus: number,
): Generator<undefined, number[]> {
  if (needsPrimary(service)) return yield* leastUsefulMembers(reader, occupied, surplus);
  // Readiness must not decide which replica's data stays.
  const keepsServing = hasHttpRoutes(service.Spec.Labels) && localVolumeMounts(service.Spec.TaskTemplate).length === 0;
  return hasRequiredData(service.Spec)
    ? (yield* byAgeOfData(reader, service, occupied.values())).slice(-surplus)
    : yield* surplusSlots(reader, occupied, surplus, sparedSlots(reader, service, occupied), keepsServing);
}

/**
 * Returns the empty slots that still claim data, as after scaling to zero. They are filled first, in the order in which scaling down
 * would keep them, because a lower slot may have an outdated volume or none.
 */
export function* slotsToResume(
  reader: SlotReader,
  service: Service,
  occupied: OffsetSet,
): Generator<undefined, number[]> {
  const claims = [...reader.view.find('volumeRecord', 'service', service.ID)].flatMap(({ Claims }) => Claims);
  const own = claims.filter(({ ServiceID, IsPending }) => ServiceID === service.ID && !IsPending);
  const slots = [...new Set(own.flatMap(({ Slot }) => Slot || []))].filter((slot) => !occupied.has(slot));
  slots.sort((a, b) => a - b);
  return hasRequiredData(service.Spec) ? yield* byAgeOfData(reader, service, slots) : slots;
}

/** The members of a service with a primary have the same data. Those that do not work go first, and the primary goes last. */
function* leastUsefulMembers(reader: SlotReader, occupied: OffsetSet, surplus: number): Generator<undefined, number[]> {
  const primary: number[] = [];
  const ready: number[] = [];
  const others: number[] = [];
  yield* eachInSteps(occupied.values(), (slot) => {
    const tasks = reader.tasksOf(slot);
    if (tasks.some((task) => isPrimary(reader.view, task))) primary.push(slot);
    else if (tasks.some((task) => isLive(task) && isKnownReady(reader.view, task))) ready.push(slot);
    else others.push(slot);
  });
  return [...primary, ...ready, ...others].slice(-surplus);
}

/** Returns the slots of a canary. When that of a single replica has ended, returns the slot whose version remains. */
function sparedSlots(reader: SlotReader, service: Service, occupied: OffsetSet): readonly number[] {
  const { Canary } = service.Internal;
  if (Canary !== undefined) return Canary.Slots;
  const hasCanaryLabel = [service.Spec, service.PreviousSpec ?? {}].some((spec) => canarySize(spec) !== undefined);
  if (!hasCanaryLabel || occupied.size !== 2) return [];
  return [...occupied.values()].filter((slot) =>
    reader.tasksOf(slot).some((task) => isLive(task) && isReady(task.Status) && !isDirty(reader.view, service, task)),
  );
}

/**
 * Puts the oldest data first, even if its replica is not running: it has been there since before the service was scaled up. Slots without data
 * come last, and so do those whose data a lower slot shares.
 */
function* byAgeOfData(
  reader: SlotReader,
  service: Service,
  ascending: Iterable<number>,
): Generator<undefined, number[]> {
  const seen = new Set<string>();
  const slots: Array<{ readonly slot: number; readonly since: number }> = [];
  yield* eachInSteps(ascending, (slot) => {
    reader.scanned++;
    const claimed = [...reader.view.find('volumeRecord', 'slot', slotKey(service.ID, { kind: 'slot', slot }))];
    const own = claimed.filter(({ ID }) => !seen.has(ID));
    for (const { ID } of own) seen.add(ID);
    slots.push({
      slot,
      since: Math.min(Number.MAX_SAFE_INTEGER, ...own.map(({ CreatedAt }) => Date.parse(CreatedAt))),
    });
  });
  slots.sort((a, b) => a.since - b.since || a.slot - b.slot);
  return slots.map(({ slot }) => slot);
}

/**
 * The order is SwarmKit's: slots that are unassigned or being replaced, then slots on the nodes with the most replicas.
 * Within a node, tasks that are not ready go first, then the highest slot numbers. This keeps one replica per node
 * for as long as possible. The `spared` slots go last.
 *
 * @param keepsServing Spares one slot with a ready task, which that order can remove in favor of a starting one.
 */
function* surplusSlots(
  reader: SlotReader,
  occupied: OffsetSet,
  surplus: number,
  spared: readonly number[],
  keepsServing = false,
): Generator<undefined, number[]> {
  const running: Replica[] = [];
  const others: Replica[] = [];
  const last: number[] = [];
  yield* eachInSteps(occupied.values(), (slot) => {
    if (spared.includes(slot)) return void last.push(slot);
    const [only, ...additional] = reader.tasksOf(slot).filter(isLive);
    const hasReadyTask = [only, ...additional].some((task) => task !== undefined && isReady(task.Status));
    (hasReadyTask ? running : others).push({ slot, nodeId: additional.length === 0 ? only?.NodeID : undefined });
  });
  const unassigned: number[] = [];
  /** Slots grouped by the number of replicas that precede them on their node. */
  const ranks: number[][] = [];
  const replicasByNode = new Map<NodeId, number>();
  yield* eachInSteps([...running, ...others], ({ slot, nodeId }) => {
    reader.scanned++;
    if (nodeId === undefined) {
      unassigned.push(slot);
      return;
    }
    const before = replicasByNode.get(nodeId) ?? 0;
    replicasByNode.set(nodeId, before + 1);
    const rank = ranks[before];
    if (rank === undefined) ranks[before] = [slot];
    else rank.push(slot);
  });
  const selected: number[] = [];
  for (const rank of [unassigned, ...ranks.reverse(), last])
    while (rank.length > 0 && selected.length < surplus) selected.push(rank.pop() ?? 0);
  const removed = new Set(selected);
  const unready = others.findLast(({ slot }) => !removed.has(slot));
  const [ready] = running;
  if (keepsServing && ready !== undefined && unready !== undefined && running.every(({ slot }) => removed.has(slot)))
    selected[selected.indexOf(ready.slot)] = unready.slot;
  return selected.reverse();
}
