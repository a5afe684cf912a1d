import { newId, type Task, type TaskId } from '../../../src/model/index.ts';
import type { Change, Transaction } from '../../../src/store/index.ts';
import { happens } from '../virtual/index.ts';
import type { Bug } from './bug.ts';
import { deciding, writingTasks } from './changed-loop.ts';

/** One in so many decisions is hit where a bug hits some only. */
const SOME = 1 / 10;

function beginsCompletion(change: Change): change is Extract<Change, { table: 'task'; kind: 'put' }> {
  return change.kind === 'put' && change.table === 'task' && isNewOfJob(change.object);
}

function isNewOfJob({ Internal, Version }: Task): boolean {
  return Version.Index === 0 && Internal.HasSlot === true;
}

/** Bugs of the leader's decisions about jobs. */
export const jobBugs: readonly Bug[] = [
  {
    name: 'overrun-job',
    about: 'now and then a job begins one completion more than it may at once',
    seed: 5,
    seams: (random) => ({
      loops: deciding((transactions, _view, context) =>
        transactions.map((transaction): Transaction => {
          const begun = transaction.changes.find(beginsCompletion);
          if (begun === undefined || !happens(random, SOME)) return transaction;
          // It may be placed already in the same change; one more comes as it is created.
          const { NetworksAttachments: _addresses, NodeID: _node, ...rest } = begun.object;
          const ID = newId(context.random) as TaskId;
          const Status = { ...rest.Status, State: 'new', Message: 'created' } as const;
          const more: Task = { ...rest, ID, Slot: rest.Slot + 1, Status };
          return { ...transaction, changes: [...transaction.changes, { ...begun, object: more }] };
        }),
      ),
    }),
  },
  {
    name: 'repeated-completion',
    about: 'now and then a job begins a slot again that is done',
    seams: (random) => ({
      loops: writingTasks((task) => (isNewOfJob(task) && happens(random, SOME) ? { ...task, Slot: 0 } : task)),
    }),
  },
  {
    name: 'kept-earlier-run',
    about: 'the tasks of a job that its spec has changed are left to run on',
    seams: () => ({
      loops: writingTasks((task, view) => {
        const run = view.get('service', task.ServiceID)?.JobStatus?.JobIteration.Index;
        const isOfEarlier = run !== undefined && task.JobIteration !== undefined && task.JobIteration.Index < run;
        return isOfEarlier && task.DesiredState === 'remove' ? undefined : task;
      }),
    }),
  },
];
