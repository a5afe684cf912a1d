import type { NodeId, Task } from '../../../model/index.ts';
import type { Precondition } from '../../../store/index.ts';
import { taskUnchanged } from '../../replicas/tasks/index.ts';
import type { Candidate } from './candidate.ts';
import type { TaskEntry } from './node-set.ts';
import type { Request } from './request.ts';
import { reservesGeneric } from './requirements.ts';

interface Release {
  readonly entry: TaskEntry;
  /** The committed task, without the changes staged in this pass. */
  readonly task: Task;
  /** Whether the task releases its resources, as opposed to only becoming inactive. */
  readonly freesResources: boolean;
}

/**
 * Tracks the resources that tasks release through uncommitted decisions of the current pass.
 *
 * Such a decision is dropped if its task changes before the commit. An assignment that uses the released resources must
 * therefore succeed or fail together with it.
 */
export class PendingReleases {
  readonly #releases = new Map<NodeId, Release[]>();

  /** Resets the state for a new pass. The previous pass's decisions have been committed or reverted by then. */
  clear(): void {
    if (this.#releases.size > 0) this.#releases.clear();
  }

  /** Records a release. `entry` and `committed` are the task's reservation and state without this pass's changes. */
  record(entry: TaskEntry, committed: Task, freesResources: boolean): void {
    const release = { entry, task: committed, freesResources };
    const others = this.#releases.get(entry.nodeId);
    if (others === undefined) this.#releases.set(entry.nodeId, [release]);
    else others.push(release);
  }

  /** Returns preconditions on the tasks whose released resources an assignment to this node may use. */
  preconditions({ node }: Candidate, request: Request): readonly Precondition[] {
    const releases = this.#releases.size === 0 ? undefined : this.#releases.get(node.ID);
    if (releases === undefined) return none;
    return releases.filter((release) => freesCapacityFor(release, request)).map(({ task }) => taskUnchanged(task));
  }
}

const none: readonly Precondition[] = [];

function freesCapacityFor({ entry, freesResources }: Release, request: Request): boolean {
  const { active } = entry;
  const reserved = entry.request.requirements;
  const { requirements } = request;
  if (requirements.maxReplicas > 0 && active && entry.request.service === request.service) return true;
  if (!freesResources) return false;
  return (
    (requirements.nanoCpus > 0 && reserved.nanoCpus > 0) ||
    (requirements.memoryBytes > 0 && reserved.memoryBytes > 0) ||
    (reservesGeneric(requirements) && entry.generic.length > 0) ||
    requirements.hostPorts.some((port) => reserved.hostPorts.includes(port))
  );
}
