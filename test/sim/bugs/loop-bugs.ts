import type { Loop } from '../../../src/control/index.ts';
import { newId, type Task, type TaskId } from '../../../src/model/index.ts';
import type { Change, Transaction } from '../../../src/store/index.ts';
import { happens } from '../virtual/index.ts';
import type { Bug } from './bug.ts';
import { deciding, seeingNodes, writingTasks } from './changed-loop.ts';

/** One in so many decisions is hit where a bug hits some only. */
const SOME = 1 / 25;

/** How far ahead a leader's idea of store time is, ms, where it is. */
const AHEAD_MS = 30_000;

function createsTask(change: Change): change is Extract<Change, { table: 'task' }> & { kind: 'put' } {
  return change.kind === 'put' && change.table === 'task' && change.object.Version.Index === 0;
}

function withTimes(loops: readonly Loop[], more: (loop: Loop) => Partial<Loop>): readonly Loop[] {
  return loops.map((loop) => ({
    name: loop.name,
    start: (view) => loop.start(view),
    mark: (commit) => loop.mark(commit),
    act: (view, context) => loop.act(view, context),
    nextDeadline: () => loop.nextDeadline(),
    ...more(loop),
  }));
}

/** The loop goes on a second after it wanted to tell of a late task. */
function silentOnLateTasks(loop: Loop): Partial<Loop> {
  let wakeAt: number | undefined;
  return {
    act(view, context) {
      const decided = loop.act(view, context);
      const written = decided.filter(({ changes }) => !changes.some(tellsOfLateTask));
      wakeAt = written.length < decided.length ? context.now + 1_000 : undefined;
      return written;
    },
    nextDeadline: () => wakeAt ?? loop.nextDeadline(),
  };
}

function tellsOfLateTask(change: Change): boolean {
  const isService = change.kind === 'put' && change.table === 'service';
  return isService && change.object.UpdateStatus?.Message.includes('did not run within') === true;
}

/** Bugs of the leader's decisions. */
export const loopBugs: readonly Bug[] = [
  {
    name: 'double-replacement',
    about: 'now and then a task is created twice',
    seed: 6,
    seams: (random) => ({
      loops: deciding((transactions, _view, context) =>
        transactions.map((transaction): Transaction => {
          const created = transaction.changes.find(createsTask);
          if (created === undefined || !happens(random, SOME)) return transaction;
          // Two with the same addresses would be found for those.
          if (created.object.NetworksAttachments !== undefined) return transaction;
          const twin: Task = { ...created.object, ID: newId(context.random) as TaskId };
          return { ...transaction, changes: [...transaction.changes, { ...created, object: twin }] };
        }),
      ),
    }),
  },
  {
    name: 'unstopped-predecessor',
    about: 'a replacement is created and its predecessor not told to stop',
    seed: 5,
    seams: (random) => ({
      loops: deciding((transactions) =>
        transactions.map((transaction): Transaction => {
          if (!transaction.changes.some(createsTask) || !happens(random, SOME)) return transaction;
          return { ...transaction, changes: transaction.changes.filter(createsTask) };
        }),
      ),
    }),
  },
  {
    name: 'missed-deadline',
    about: 'a loop does not wake by itself: what waits for time alone waits for ever',
    seams: () => ({ loops: (loops) => withTimes(loops, () => ({ nextDeadline: () => undefined })) }),
  },
  {
    name: 'early-deadline',
    about: 'deadlines pass half a minute before their time',
    seams: () => ({
      loops: (loops) =>
        withTimes(loops, (loop) => ({
          act: (view, context) => loop.act(view, { ...context, now: context.now + AHEAD_MS }),
        })),
    }),
  },
  {
    name: 'forgotten-preconditions',
    about: 'decisions are written though what they were decided on has changed',
    seed: 5,
    seams: () => ({
      loops: deciding((transactions) => transactions.map((transaction) => ({ ...transaction, preconditions: [] }))),
    }),
  },
  {
    name: 'overbooked-nodes',
    about: 'the scheduler takes nodes for larger than they are',
    seams: () => ({
      loops: seeingNodes((node) => ({
        ...node,
        ...(node.Description === undefined
          ? {}
          : { Description: { ...node.Description, Resources: { NanoCPUs: 1e12, MemoryBytes: 1e12 } } }),
      })),
    }),
  },
  {
    name: 'drained-node-chosen',
    about: 'the loops take every node for active',
    seams: () => ({ loops: seeingNodes((node) => ({ ...node, Spec: { ...node.Spec, Availability: 'active' } })) }),
  },
  {
    name: 'reaper-asleep',
    about: 'no task is ever deleted',
    seams: () => ({
      loops: deciding((transactions) =>
        transactions.filter(({ changes }) => !changes.some(({ kind, table }) => kind === 'remove' && table === 'task')),
      ),
    }),
  },
  {
    name: 'silent-states',
    about: 'now and then a task does not say why it is where it is',
    seams: (random) => ({
      loops: writingTasks((task) =>
        happens(random, SOME) ? { ...task, Status: { ...task.Status, Message: '' } } : task,
      ),
    }),
  },
  {
    name: 'resurrected-tasks',
    about: 'a task that was told to stop is told to run again',
    seed: 21,
    seams: (random) => ({
      loops: writingTasks((task, view) => {
        const before = view.get('task', task.ID);
        return before !== undefined && before.DesiredState === 'shutdown' && happens(random, SOME)
          ? { ...task, DesiredState: 'running' }
          : task;
      }),
    }),
  },
  {
    name: 'endless-update',
    about: 'that a new task of an update is late is never written',
    seed: 4,
    often: ['registryDown', 'registryHangs', 'engineHangs'],
    seams: () => ({ loops: (loops) => withTimes(loops, silentOnLateTasks) }),
  },
  {
    name: 'impatient-drain',
    about: 'a task that shall leave its drained node once it is replaced stops at once',
    seed: 4,
    seams: () => ({
      loops: writingTasks((task) =>
        task.Internal.LeaveBy === undefined ? task : { ...task, DesiredState: 'shutdown' },
      ),
    }),
  },
  {
    name: 'lost-orders-to-stop',
    about: 'now and then a task that shall stop is not told',
    seed: 2,
    seams: (random) => ({
      loops: writingTasks((task) => (task.DesiredState === 'shutdown' && happens(random, SOME) ? undefined : task)),
    }),
  },
];
