import type { Loop } from '../../../src/control/index.ts';
import { newId, type Task, type TaskId } from '../../../src/model/index.ts';
import type { Change, Transaction } from '../../../src/store/index.ts';
import { withProbability } from '../virtual/index.ts';
import type { Bug } from './bug.ts';
import { mapReadNodes, mapTransactions, mapWrittenTasks } from './loop-wrappers.ts';

/** Probability that an intermittent bug affects a decision. */
const BUG_PROBABILITY = 1 / 25;

/** How far the `early-deadline` bug moves the loops' time ahead, in milliseconds. */
const AHEAD_MS = 30_000;

function createsTask(change: Change): change is Extract<Change, { table: 'task' }> & { kind: 'put' } {
  return change.kind === 'put' && change.table === 'task' && change.object.Version.Index === 0;
}

function withOverrides(loops: readonly Loop[], overrides: (loop: Loop) => Partial<Loop>): readonly Loop[] {
  return loops.map((loop) => ({
    name: loop.name,
    start: (view) => loop.start(view),
    mark: (commit) => loop.mark(commit),
    reconcile: (view, context) => loop.reconcile(view, context),
    nextDeadline: () => loop.nextDeadline(),
    ...overrides(loop),
  }));
}

/** Drops transactions that report a missed update deadline, and runs the loop again a second later. */
function dropDeadlineReports(loop: Loop): Partial<Loop> {
  let wakeAt: number | undefined;
  return {
    reconcile(view, context) {
      const decided = loop.reconcile(view, context);
      const written = decided.filter(({ changes }) => !changes.some(reportsMissedDeadline));
      wakeAt = written.length < decided.length ? context.now + 1_000 : undefined;
      return written;
    },
    nextDeadline: () => wakeAt ?? loop.nextDeadline(),
  };
}

function reportsMissedDeadline(change: Change): boolean {
  const isService = change.kind === 'put' && change.table === 'service';
  return isService && change.object.UpdateStatus?.Message.includes('did not start within') === true;
}

/** Bugs in the leader's control loops. */
export const loopBugs: readonly Bug[] = [
  {
    name: 'double-replacement',
    description: 'a task is occasionally created twice',
    seed: 6,
    seams: (random) => ({
      loops: mapTransactions((transactions, _view, context) =>
        transactions.map((transaction): Transaction => {
          const created = transaction.changes.find(createsTask);
          if (created === undefined || !withProbability(random, BUG_PROBABILITY)) return transaction;
          // Skip tasks with addresses. The duplicate would violate the allocation invariant instead of the one under
          // test.
          if (created.object.NetworksAttachments !== undefined) return transaction;
          const duplicate: Task = { ...created.object, ID: newId(context.random) as TaskId };
          return { ...transaction, changes: [...transaction.changes, { ...created, object: duplicate }] };
        }),
      ),
    }),
  },
  {
    name: 'unstopped-predecessor',
    description: 'a replacement is created without shutting down its predecessor',
    seed: 5,
    seams: (random) => ({
      loops: mapTransactions((transactions) =>
        transactions.map((transaction): Transaction => {
          if (!transaction.changes.some(createsTask) || !withProbability(random, BUG_PROBABILITY)) return transaction;
          return { ...transaction, changes: transaction.changes.filter(createsTask) };
        }),
      ),
    }),
  },
  {
    name: 'missed-deadline',
    description: 'loops never wake for their deadlines',
    seams: () => ({ loops: (loops) => withOverrides(loops, () => ({ nextDeadline: () => undefined })) }),
  },
  {
    name: 'early-deadline',
    description: 'deadlines expire 30 s early',
    seams: () => ({
      loops: (loops) =>
        withOverrides(loops, (loop) => ({
          reconcile: (view, context) => loop.reconcile(view, { ...context, now: context.now + AHEAD_MS }),
        })),
    }),
  },
  {
    name: 'forgotten-preconditions',
    description: 'transactions are committed even though their preconditions no longer hold',
    seed: 1,
    seams: () => ({
      loops: mapTransactions((transactions) =>
        transactions.map((transaction) => ({ ...transaction, preconditions: [] })),
      ),
    }),
  },
  {
    name: 'overbooked-nodes',
    description: 'the scheduler overestimates node resources',
    seams: () => ({
      loops: mapReadNodes((node) => ({
        ...node,
        ...(node.Description === undefined
          ? {}
          : { Description: { ...node.Description, Resources: { NanoCPUs: 1e12, MemoryBytes: 1e12 } } }),
      })),
    }),
  },
  {
    name: 'drained-node-chosen',
    description: 'the loops treat every node as active',
    seams: () => ({ loops: mapReadNodes((node) => ({ ...node, Spec: { ...node.Spec, Availability: 'active' } })) }),
  },
  {
    name: 'disabled-reaper',
    description: 'no task is ever deleted',
    seams: () => ({
      loops: mapTransactions((transactions) =>
        transactions.filter(({ changes }) => !changes.some(({ kind, table }) => kind === 'remove' && table === 'task')),
      ),
    }),
  },
  {
    name: 'missing-status-message',
    description: 'a task is occasionally written without a status message',
    seams: (random) => ({
      loops: mapWrittenTasks((task) =>
        withProbability(random, BUG_PROBABILITY) ? { ...task, Status: { ...task.Status, Message: '' } } : task,
      ),
    }),
  },
  {
    name: 'resurrected-tasks',
    description: 'a task with desired state shutdown is occasionally set back to running',
    seed: 10,
    seams: (random) => ({
      loops: mapWrittenTasks((task, view) => {
        const before = view.get('task', task.ID);
        return before !== undefined && before.DesiredState === 'shutdown' && withProbability(random, BUG_PROBABILITY)
          ? { ...task, DesiredState: 'running' }
          : task;
      }),
    }),
  },
  {
    name: 'endless-update',
    description: 'a missed update deadline is never recorded',
    seed: 6,
    emphasizedFaults: ['registryDown', 'registryHangs', 'engineHangs'],
    seams: () => ({ loops: (loops) => withOverrides(loops, dropDeadlineReports) }),
  },
  {
    name: 'premature-drain-stop',
    description: 'a task on a drained node is stopped without waiting for its replacement',
    seed: 4,
    seams: () => ({
      loops: mapWrittenTasks((task) =>
        task.Internal.LeaveBy === undefined ? task : { ...task, DesiredState: 'shutdown' },
      ),
    }),
  },
  {
    name: 'dropped-shutdown',
    description: "a change of a task's desired state to shutdown is occasionally dropped",
    seed: 2,
    seams: (random) => ({
      loops: mapWrittenTasks((task) =>
        task.DesiredState === 'shutdown' && withProbability(random, BUG_PROBABILITY) ? undefined : task,
      ),
    }),
  },
];
