import { isTerminal } from '../../src/model/index.ts';
import type { Changed } from '../../src/store/index.ts';
import type { Observer } from './world/observer.ts';
import type { World } from './world/world.ts';

/** Counts the rare branches that a run reached, for those that are visible in store changes. */
export function branchCounter(world: World): Observer {
  return {
    onCommit: ({ changes }) => {
      for (const changed of changes) {
        if (changed.table === 'task') countTaskChange(world, changed);
        if (changed.table === 'node') countNodeChange(world, changed);
        if (changed.table === 'service') countServiceChange(world, changed);
      }
    },
  };
}

function countSessionOwnerChange(world: World, { before, after }: Extract<Changed, { table: 'node' }>): void {
  const [oldOwner, newOwner] = [before?.Internal.SessionOwner, after?.Internal.SessionOwner];
  if (oldOwner !== undefined && newOwner !== undefined && oldOwner !== newOwner)
    world.count('branch node moved to another manager');
  if (after?.Status.Message?.startsWith("the node's manager is unreachable") === true && oldOwner !== undefined)
    world.count('branch node lost its manager');
}

function countTaskChange(world: World, { before, after }: Extract<Changed, { table: 'task' }>): void {
  if (after === undefined || before?.Status.State === after.Status.State) return;
  const { State } = after.Status;
  if (isTerminal(State) || State === 'pending') world.count(`branch task ${State}`);
  if (after.Status.Err?.includes('unhealthy container')) world.count('branch task failed its health check');
  if (after.Status.Err?.includes('no longer meets constraints')) world.count('branch task evicted by constraints');
  if (State === 'pending' && after.Status.Err !== undefined) world.count('branch task waits for a node');
}

function countNodeChange(world: World, changed: Extract<Changed, { table: 'node' }>): void {
  const state = changed.after?.Status.State;
  if (state !== undefined && state !== 'ready' && state !== changed.before?.Status.State)
    world.count(`branch node ${state}`);
  countSessionOwnerChange(world, changed);
}

function countServiceChange(world: World, changed: Extract<Changed, { table: 'service' }>): void {
  const state = changed.after?.UpdateStatus?.State;
  if (state !== undefined && state !== changed.before?.UpdateStatus?.State) world.count(`branch update ${state}`);
  const rebalancing = changed.after?.Internal.Rebalance?.State;
  if (rebalancing !== undefined && rebalancing !== changed.before?.Internal.Rebalance?.State)
    world.count(`branch rebalancing ${rebalancing}`);
}
