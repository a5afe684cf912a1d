import { isReady, type NodeId } from '../../model/index.ts';
import type { OffsetSet } from '../runtime/offset-set.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { isLive } from '../tasks/index.ts';
import type { SlotReader } from './occupied-slots.ts';

interface Replica {
  readonly slot: number;
  /** The node of the slot's only live task. Undefined if the task is unassigned or being replaced. */
  readonly nodeId: NodeId | undefined;
}

/**
 * Chooses `surplus` slots to remove and returns them in reverse order of removal. Reads all slots, in steps.
 *
 * The order is SwarmKit's: slots that are unassigned or being replaced, then slots on the nodes with the most replicas.
 * Within a node, tasks that are not ready go first, then the highest slot numbers. This keeps one replica per node
 * for as long as possible. The slots of a canary go last.
 *
 * @param keepsServing Spares one slot with a ready task, which that order can remove in favor of a starting one.
 */
export function* surplusSlots(
  reader: SlotReader,
  occupied: OffsetSet,
  surplus: number,
  canarySlots: readonly number[] = [],
  keepsServing = false,
): Generator<undefined, number[]> {
  const running: Replica[] = [];
  const others: Replica[] = [];
  const canaries: number[] = [];
  yield* eachInSteps(occupied.values(), (slot) => {
    if (canarySlots.includes(slot)) return void canaries.push(slot);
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
  for (const rank of [unassigned, ...ranks.reverse(), canaries])
    while (rank.length > 0 && selected.length < surplus) selected.push(rank.pop() ?? 0);
  const removed = new Set(selected);
  const unready = others.findLast(({ slot }) => !removed.has(slot));
  const [ready] = running;
  if (keepsServing && ready !== undefined && unready !== undefined && running.every(({ slot }) => removed.has(slot)))
    selected[selected.indexOf(ready.slot)] = unready.slot;
  return selected.reverse();
}
