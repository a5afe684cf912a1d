import { newId, type Task, type TaskId } from '../../../src/model/index.ts';
import type { Change, Transaction } from '../../../src/store/index.ts';
import { withProbability } from '../virtual/index.ts';
import type { Bug } from './bug.ts';
import { mapTransactions, mapWrittenTasks } from './loop-wrappers.ts';

/** Probability that an intermittent bug affects a decision. */
const BUG_PROBABILITY = 1 / 10;

function createsJobTask(change: Change): change is Extract<Change, { table: 'task'; kind: 'put' }> {
  return change.kind === 'put' && change.table === 'task' && isNewJobTask(change.object);
}

function isNewJobTask({ Internal, Version }: Task): boolean {
  return Version.Index === 0 && Internal.HasSlot === true;
}

/** Bugs in the leader's job orchestration. */
export const jobBugs: readonly Bug[] = [
  {
    name: 'overrun-job',
    description: 'a job occasionally starts one more task than its concurrency limit allows',
    seed: 5,
    seams: (random) => ({
      loops: mapTransactions((transactions, _view, context) =>
        transactions.map((transaction): Transaction => {
          const created = transaction.changes.find(createsJobTask);
          if (created === undefined || !withProbability(random, BUG_PROBABILITY)) return transaction;
          // The original task may already be assigned in this change. The extra task starts in the `new` state.
          const { NetworksAttachments: _addresses, NodeID: _node, ...rest } = created.object;
          const ID = newId(context.random) as TaskId;
          const Status = { ...rest.Status, State: 'new', Message: 'created' } as const;
          const extra: Task = { ...rest, ID, Slot: rest.Slot + 1, Status };
          return { ...transaction, changes: [...transaction.changes, { ...created, object: extra }] };
        }),
      ),
    }),
  },
  {
    name: 'repeated-completion',
    description: 'a job occasionally reruns a completed slot',
    seams: (random) => ({
      loops: mapWrittenTasks((task) =>
        isNewJobTask(task) && withProbability(random, BUG_PROBABILITY) ? { ...task, Slot: 0 } : task,
      ),
    }),
  },
  {
    name: 'stale-job-iteration',
    description: "tasks of a job's previous iteration keep running after its spec changes",
    seams: () => ({
      loops: mapWrittenTasks((task, view) => {
        const iteration = view.get('service', task.ServiceID)?.JobStatus?.JobIteration.Index;
        const isFromEarlierIteration =
          iteration !== undefined && task.JobIteration !== undefined && task.JobIteration.Index < iteration;
        return isFromEarlierIteration && task.DesiredState === 'remove' ? undefined : task;
      }),
    }),
  },
];
