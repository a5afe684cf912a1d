import { matchesConstraints, type Node, type NodeId, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isEnforced } from './decide.ts';
import { RequirementsCache } from './requirements.ts';

interface NodeTotals {
  nanoCpus: number;
  memoryBytes: number;
  /** Whether the node violates a constraint or has generic resource reservations, which need a per-task check. */
  needsCheck: boolean;
}

/**
 * Per-node totals from a single scan of all tasks. A new leader uses them to skip the nodes whose tasks all fit (see
 * cold start in the `scheduler` benchmark). Valid only for that scan.
 */
export class NodeSurvey {
  readonly #view: View;
  readonly #requirements: RequirementsCache;
  readonly #totals = new Map<NodeId, NodeTotals>();

  constructor(view: View) {
    this.#view = view;
    this.#requirements = new RequirementsCache(view);
  }

  add(task: Task): void {
    if (task.NodeID === undefined || !isEnforced(task)) return;
    const { constraints, nanoCpus, memoryBytes } = this.#requirements.get(task);
    const isGeneric = (task.GenericResources?.length ?? 0) > 0;
    if (constraints.length === 0 && nanoCpus === 0 && memoryBytes === 0 && !isGeneric) return;
    let totals = this.#totals.get(task.NodeID);
    if (totals === undefined) {
      totals = { nanoCpus: 0, memoryBytes: 0, needsCheck: false };
      this.#totals.set(task.NodeID, totals);
    }
    totals.nanoCpus += nanoCpus;
    totals.memoryBytes += memoryBytes;
    const node = constraints.length === 0 ? undefined : this.#view.get('node', task.NodeID);
    if (isGeneric || (node !== undefined && !matchesConstraints(constraints, node))) totals.needsCheck = true;
  }

  /** Returns true if all of the node's tasks are known to fit. */
  allTasksFit({ ID, Description }: Node): boolean {
    const totals = this.#totals.get(ID);
    if (totals === undefined) return true;
    const { NanoCPUs = 0, MemoryBytes = 0 } = Description?.Resources ?? {};
    return !totals.needsCheck && totals.nanoCpus <= Number(NanoCPUs) && totals.memoryBytes <= Number(MemoryBytes);
  }
}
