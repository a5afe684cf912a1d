import type { NodeState, TaskState } from '../model/index.ts';
import type { Status } from '../raft/index.ts';
import type { Store } from '../store/index.ts';
import type { Members } from './membership/raft-members.ts';

/** What operators watch of a manager. Plain data. */
export interface ManagerFigures {
  readonly log: Status;
  /** By observed state; those that no object is in may be missing. */
  readonly tasks: ReadonlyMap<TaskState, number>;
  readonly nodes: ReadonlyMap<NodeState, number>;
  readonly services: number;
  readonly networks: number;
  readonly secrets: number;
  readonly configs: number;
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
    services: store.count('service'),
    networks: store.count('network'),
    secrets: store.count('secret'),
    configs: store.count('config'),
    sessions: dispatcher.sessionCount,
  };
}
