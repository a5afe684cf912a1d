import type { NodeId } from '../../model/index.ts';
import type { OffsetSet } from '../runtime/offset-set.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { isLive } from '../tasks/index.ts';
import type { Reader } from './occupied-slots.ts';

interface Copy {
  readonly slot: number;
  /** Where the slot's one live task is; none while it is not placed, or being replaced. */
  readonly nodeId: NodeId | undefined;
}

/**
 * The `surplus` slots to give up, the first to go last, in Swarm's order: what is not placed or being replaced, then from the nodes with
 * most copies, there what is not running first, then the highest numbers. So one replica a node stays as long as possible. It reads
 * all slots, a few dozen a step.
 */
export function* surplusSlots(reader: Reader, occupied: OffsetSet, surplus: number): Generator<undefined, number[]> {
  const running: Copy[] = [];
  const others: Copy[] = [];
  yield* eachInSteps(occupied.values(), (slot) => {
    const [only, ...more] = reader.tasksOf(slot).filter(isLive);
    const runs = [only, ...more].some((task) => task?.Status.State === 'running');
    (runs ? running : others).push({ slot, nodeId: more.length === 0 ? only?.NodeID : undefined });
  });
  const unplaced: number[] = [];
  /** Slots by how many copies their node has that come before them. */
  const ranks: number[][] = [];
  const copies = new Map<NodeId, number>();
  yield* eachInSteps([...running, ...others], ({ slot, nodeId }) => {
    reader.looked++;
    if (nodeId === undefined) {
      unplaced.push(slot);
      return;
    }
    const before = copies.get(nodeId) ?? 0;
    copies.set(nodeId, before + 1);
    const rank = ranks[before];
    if (rank === undefined) ranks[before] = [slot];
    else rank.push(slot);
  });
  const given: number[] = [];
  for (const rank of [unplaced, ...ranks.reverse()])
    while (rank.length > 0 && given.length < surplus) given.push(rank.pop() ?? 0);
  return given.reverse();
}
