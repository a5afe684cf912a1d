import type { Instant } from '../../base/index.ts';
import { type Candidate, FAILURE_THRESHOLD } from './candidate.ts';
import { hasCapacity } from './filters.ts';
import type { NodeSet } from './node-set.ts';
import { type Request, requestKey } from './request.ts';
import { type Chooser, createChooser } from './spread.ts';

/** Number of nodes to probe for a task before falling back to sorting all nodes. */
const MAX_PROBED_NODES = 64;

/** With at least this many nodes per task, sorting the nodes costs more than a search per task. */
const MIN_NODES_PER_TASK = 8;

/** Returns whether a search per task is cheaper than sorting all nodes. */
export function isSmallGroup({ service, requirements }: Request, tasks: number, nodes: number): boolean {
  if (tasks * MIN_NODES_PER_TASK > nodes && tasks > 1) return false;
  // The first task of a service may go to any branch of its spread preferences.
  return requirements.spread.length === 0 || (tasks === 1 && service.active === 0);
}

/**
 * Chooses nodes for a small group without sorting them.
 *
 * The best node in SwarmKit's order is the least loaded one that has no task of the service and is below the failure
 * threshold. If the first nodes probed include no such node, the chooser sorts all nodes.
 */
export class SmallGroupChooser implements Chooser {
  readonly #nodeSet: NodeSet;
  readonly #request: Request;
  readonly #now: Instant;
  #fallback: Chooser | undefined;

  constructor(nodeSet: NodeSet, request: Request, now: Instant) {
    this.#nodeSet = nodeSet;
    this.#request = request;
    this.#now = now;
  }

  best(): Candidate | undefined {
    if (this.#fallback === undefined) {
      const eligible = this.#nodeSet.eligible(this.#request);
      const best = eligible.first(this, MAX_PROBED_NODES);
      if (best !== undefined) return best;
      this.#fallback = createChooser(eligible.all(), this.#request, requestKey(this.#request), this.#now);
    }
    return this.#fallback.best();
  }

  placed(): void {
    this.#fallback?.placed();
  }

  /** Returns whether the node is optimal, meaning that no node with more tasks can rank higher. */
  accepts(candidate: Candidate): boolean {
    const { service } = this.#request;
    return (
      (service.active === 0 || service.activeOn(candidate) === 0) &&
      hasCapacity(candidate, this.#request) &&
      (!candidate.hasFailures || candidate.recentFailures(requestKey(this.#request), this.#now) < FAILURE_THRESHOLD)
    );
  }
}
