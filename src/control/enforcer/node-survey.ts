import { type GenericResource, matchesConstraints, type Node, type NodeId, type Task } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isEnforced } from './decide.ts';
import { Demands } from './requirements.ts';

interface Held {
  nanoCpus: number;
  memoryBytes: number;
  /** A constraint that the node does not meet, or resources that have to be looked at one by one. */
  isDoubtful: boolean;
}

/**
 * What one walk over all tasks tells of the nodes: where they all fit, nobody has to look for them node by node (bench `scheduler`, cold
 * start). Kept only for that walk.
 */
export class NodeSurvey {
  readonly #view: View;
  readonly #demands: Demands;
  readonly #held = new Map<NodeId, Held>();

  constructor(view: View) {
    this.#view = view;
    this.#demands = new Demands(view);
  }

  note(task: Task): void {
    if (task.NodeID === undefined || !isEnforced(task)) return;
    const { constraints, nanoCpus, memoryBytes } = this.#demands.of(task);
    const isGeneric = hasAny(task.GenericResources);
    if (constraints.length === 0 && nanoCpus === 0 && memoryBytes === 0 && !isGeneric) return;
    let held = this.#held.get(task.NodeID);
    if (held === undefined) {
      held = { nanoCpus: 0, memoryBytes: 0, isDoubtful: false };
      this.#held.set(task.NodeID, held);
    }
    held.nanoCpus += nanoCpus;
    held.memoryBytes += memoryBytes;
    const node = constraints.length === 0 ? undefined : this.#view.get('node', task.NodeID);
    if (isGeneric || (node !== undefined && !matchesConstraints(constraints, node))) held.isDoubtful = true;
  }

  /** Whether the node surely may keep all its tasks. */
  isAtRest({ ID, Description }: Node): boolean {
    const held = this.#held.get(ID);
    if (held === undefined) return true;
    const { NanoCPUs = 0, MemoryBytes = 0 } = Description?.Resources ?? {};
    return !held.isDoubtful && held.nanoCpus <= Number(NanoCPUs) && held.memoryBytes <= Number(MemoryBytes);
  }
}

function hasAny(resources: readonly GenericResource[] | undefined): boolean {
  return resources !== undefined && resources.length > 0;
}
