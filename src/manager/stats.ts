import { type KindName, kindNames, kinds, type NodeState, type TaskState } from '../model/index.ts';
import type { Status } from '../raft/index.ts';
import type { Store } from '../store/index.ts';
import type { Members } from './membership/raft-members.ts';

/** What operators watch of a manager. Plain data. */
export interface ManagerFigures {
  readonly log: Status;
  /** By observed state; those that no object is in may be missing. */
  readonly tasks: ReadonlyMap<TaskState, number>;
  readonly nodes: ReadonlyMap<NodeState, number>;
  /** The number of objects of each kind that sets `countInMetrics`. */
  readonly objects: ReadonlyMap<KindName, number>;
  /** Agents whose session this manager holds. */
  readonly sessions: number;
}

export function figuresOf(
  store: Store,
  members: Pick<Members, 'status'>,
  dispatcher: { readonly sessionCount: number },
): ManagerFigures {
  const { task: tasks, node: nodes } = store.states;
  return {
    log: members.status(),
    tasks,
    nodes,
    objects: new Map(kindNames.filter((kind) => kinds[kind].countInMetrics).map((kind) => [kind, store.count(kind)])),
    sessions: dispatcher.sessionCount,
  };
}
