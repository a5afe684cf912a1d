import { assert } from '../../../src/base/index.ts';
import { type Candidate, FAILURE_THRESHOLD } from '../../../src/control/placement/scheduler/candidate.ts';
import { NodeSet } from '../../../src/control/placement/scheduler/node-set.ts';
import { createRequest, type Request, requestKey } from '../../../src/control/placement/scheduler/request.ts';
import type { NodeId, TaskId } from '../../../src/model/index.ts';
import { cluster } from '../store/fixtures.ts';

export const NOW = 1_000_000;

export interface NodeState {
  readonly own: number;
  readonly others: number;
  readonly failures: number;
}

/**
 * Builds scheduler state in which each node has the given number of tasks of the first service (`own`) and of a second
 * service (`others`).
 */
export function createNodeSet(nodes: readonly NodeState[]) {
  const store = cluster({ nodes: nodes.length, services: [{}, {}] });
  const [own, other] = Array.from(store.list('template'), (template) => createRequest(template));
  assert(own !== undefined && other !== undefined, 'each service must have a template');
  const nodeSet = new NodeSet();
  for (const node of store.list('node')) nodeSet.addNode(node);
  let tasks = 0;
  const assign = (candidate: Candidate, request: Request) =>
    nodeSet.assign(`t${++tasks}` as TaskId, candidate, request);
  for (const [index, state] of nodes.entries()) {
    const candidate = nodeSet.candidate(`node${index + 1}` as NodeId);
    assert(candidate !== undefined, 'each node must have a candidate');
    for (let count = 0; count < state.own; count++) assign(candidate, own);
    for (let count = 0; count < state.others; count++) assign(candidate, other);
    for (let count = 0; count < state.failures; count++) candidate.recordFailure(requestKey(own), NOW);
  }
  return { nodeSet, request: own, assign };
}

/** Returns the criteria by which the scheduler ranks a node for a service, most important first. */
export function rank(candidate: Candidate | undefined, request: Request): readonly (number | undefined)[] {
  const failures = candidate?.recentFailures(requestKey(request), NOW) ?? 0;
  return [
    failures < FAILURE_THRESHOLD ? 0 : failures,
    candidate === undefined ? undefined : request.service.activeOn(candidate),
    candidate?.activeTasks,
  ];
}
