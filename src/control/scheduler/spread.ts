import type { Instant } from '../../base/index.ts';
import type { Candidate } from './candidate.ts';
import { NodeQueue } from './node-queue.ts';
import type { Request } from './request.ts';

/** Chooses nodes one at a time. `best` returns `undefined` if no node has capacity. */
export interface Chooser {
  best(): Candidate | undefined;
  /** Records that the node returned by `best` received a task. */
  placed(): void;
}

/** A chooser for one branch of the spread preference tree. */
interface Branch extends Chooser {
  /** Number of the service's tasks in this branch. */
  readonly tasks: number;
}

/** Creates a chooser that applies the request's spread preferences in order, and then SwarmKit's node order. */
export function createChooser(candidates: readonly Candidate[], request: Request, spec: string, now: Instant): Chooser {
  return build(candidates, request, spec, now, 0);
}

function build(candidates: readonly Candidate[], request: Request, spec: string, now: Instant, level: number): Branch {
  const preference = request.requirements.spread[level];
  if (preference === undefined) return new NodeQueue(candidates, request, spec, now);
  const branches = new Map<string, Candidate[]>();
  for (const candidate of candidates) {
    const { node } = candidate;
    const labels = preference.owner === 'node' ? node.Spec.Labels : node.Description?.Engine?.Labels;
    const value = labels?.[preference.label] ?? '';
    const branch = branches.get(value);
    if (branch === undefined) branches.set(value, [candidate]);
    else branch.push(candidate);
  }
  return new Branches([...branches.values()].map((branch) => build(branch, request, spec, now, level + 1)));
}

/** Fills the branch with the fewest tasks of the service first. A branch without capacity is dropped. */
class Branches implements Branch {
  #branches: Branch[];
  #chosen: Branch | undefined;
  #tasks: number;

  constructor(branches: Branch[]) {
    this.#branches = branches;
    this.#tasks = branches.reduce((sum, branch) => sum + branch.tasks, 0);
  }

  get tasks(): number {
    return this.#tasks;
  }

  best(): Candidate | undefined {
    for (;;) {
      const branch = this.#fewest();
      const candidate = branch?.best();
      if (branch === undefined || candidate !== undefined) {
        this.#chosen = branch;
        return candidate;
      }
      this.#branches = this.#branches.filter((other) => other !== branch);
    }
  }

  placed(): void {
    this.#chosen?.placed();
    this.#tasks++;
  }

  #fewest(): Branch | undefined {
    let fewest: Branch | undefined;
    for (const branch of this.#branches) if (fewest === undefined || branch.tasks < fewest.tasks) fewest = branch;
    return fewest;
  }
}
