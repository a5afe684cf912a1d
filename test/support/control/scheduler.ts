import { assert } from '../../../src/base/index.ts';
import { type Candidate, FAILURES_TO_AVOID } from '../../../src/control/scheduler/candidate.ts';
import { Books } from '../../../src/control/scheduler/node-set.ts';
import { type Request, requestKey, requestOf } from '../../../src/control/scheduler/request.ts';
import type { NodeId, TaskId } from '../../../src/model/index.ts';
import { cluster } from '../store/fixtures.ts';

export const NOW = 1_000_000;

export interface NodeState {
  readonly own: number;
  readonly others: number;
  readonly failures: number;
}

/** Books of a cluster whose nodes hold so many tasks of the first service and of a second one. */
export function booksOf(nodes: readonly NodeState[]) {
  const store = cluster({ nodes: nodes.length, services: [{}, {}] });
  const [own, other] = Array.from(store.list('template'), (template) => requestOf(template));
  assert(own !== undefined && other !== undefined, 'a template a service');
  const books = new Books();
  for (const node of store.list('node')) books.addNode(node);
  let tasks = 0;
  const place = (candidate: Candidate, request: Request) => books.place(`t${++tasks}` as TaskId, candidate, request);
  for (const [at, state] of nodes.entries()) {
    const candidate = books.candidate(`node${at + 1}` as NodeId);
    assert(candidate !== undefined, 'a candidate a node');
    for (let count = 0; count < state.own; count++) place(candidate, own);
    for (let count = 0; count < state.others; count++) place(candidate, other);
    for (let count = 0; count < state.failures; count++) candidate.noteFailure(requestKey(own), NOW);
  }
  return { books, request: own, place };
}

/** What a node is chosen by for a service, the most important first. */
export function rank(candidate: Candidate | undefined, request: Request): readonly (number | undefined)[] {
  const failures = candidate?.failuresOf(requestKey(request), NOW) ?? 0;
  return [
    failures < FAILURES_TO_AVOID ? 0 : failures,
    candidate === undefined ? undefined : request.service.activeOn(candidate),
    candidate?.activeTasks,
  ];
}
