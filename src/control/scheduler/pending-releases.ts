import type { NodeId, Task } from '../../model/index.ts';
import type { Precondition } from '../../store/index.ts';
import { taskUnchanged } from '../tasks/index.ts';
import type { Entry } from './node-set.ts';
import type { Candidate } from './candidate.ts';
import type { Request } from './request.ts';

interface Giver {
  readonly entry: Entry;
  /** As it is without what was decided in this act. */
  readonly task: Task;
  /** It leaves its node, and does not only count no longer among those that shall run. */
  readonly leaves: boolean;
}

/**
 * What tasks give back of their nodes by decisions of the act at hand. A decision comes to nothing when its task changes before it is
 * committed, so whoever takes what it gave back is placed together with it or not at all.
 */
export class Promised {
  readonly #givers = new Map<NodeId, Giver[]>();

  /** A new act begins: what was decided in the last one is committed, or was taken back. */
  clear(): void {
    if (this.#givers.size > 0) this.#givers.clear();
  }

  /** `entry` is what a task holds without what was decided in this act, `committed` the task without it. */
  note(entry: Entry, committed: Task, leaves: boolean): void {
    const giver = { entry, task: committed, leaves };
    const others = this.#givers.get(entry.nodeId);
    if (others === undefined) this.#givers.set(entry.nodeId, [giver]);
    else others.push(giver);
  }

  /** What has to hold for a task to come to a node, of those that give it room there. */
  conditions({ node }: Candidate, request: Request): readonly Precondition[] {
    const givers = this.#givers.size === 0 ? undefined : this.#givers.get(node.ID);
    if (givers === undefined) return none;
    return givers.filter((giver) => givesRoom(giver, request)).map(({ task }) => taskUnchanged(task));
  }
}

const none: readonly Precondition[] = [];

function givesRoom({ entry, leaves }: Giver, request: Request): boolean {
  const { active } = entry;
  const held = entry.request.asks;
  const { asks } = request;
  if (asks.maxReplicas > 0 && active && entry.request.service === request.service) return true;
  if (!leaves) return false;
  return (
    (asks.nanoCpus > 0 && held.nanoCpus > 0) ||
    (asks.memoryBytes > 0 && held.memoryBytes > 0) ||
    (asks.generic.length > 0 && entry.generic.length > 0) ||
    asks.hostPorts.some((port) => held.hostPorts.includes(port))
  );
}
