import type { Cancel, Clock } from '../../base/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { Node, NodeId } from '../../model/index.ts';
import type { Commit } from '../../store/index.ts';
import { waitUntil } from './wait.ts';

/** A manager's own state, as it grows. */
interface Sight {
  manager(): Manager | undefined;
  watchCommits(listener: (commit: Commit) => void): Cancel;
}

interface Wait {
  readonly nodeId: NodeId;
  readonly is: (node: Node) => boolean;
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Resolves when the cluster's state says so of a node; also when it takes long, for the node goes on by itself then. */
export async function untilSeen(sight: Sight, { nodeId, is, clock, timeoutMs, signal }: Wait): Promise<void> {
  const isSo = () => {
    const node = sight.manager()?.view().get('node', nodeId);
    return node !== undefined && is(node);
  };
  await waitUntil({ clock, timeoutMs, signal, isSo, watch: (look) => sight.watchCommits(look) });
}

/** It can run tasks, and the command for others to join names where it is now. */
export function isReadyAt(address: string): (node: Node) => boolean {
  return ({ Status, ManagerStatus }) => Status.State === 'ready' && ManagerStatus?.Addr === address;
}

/** A manager that the others count on. */
export function hasSay({ ManagerStatus }: Node): boolean {
  return ManagerStatus?.Reachability === 'reachable';
}
