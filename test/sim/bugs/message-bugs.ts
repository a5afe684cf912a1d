import { compareStates, isTerminal } from '../../../src/model/index.ts';
import type { Assignments, ManagerMessage } from '../../../src/rpc/index.ts';
import { happens } from '../virtual/index.ts';
import type { Bug } from './bug.ts';
import { seeingTasks } from './changed-loop.ts';

/** One in so many messages is hit where a bug hits some only. */
const SOME = 1 / 25;

function changedAssignments(change: (assignments: Assignments) => Assignments | undefined) {
  return (message: ManagerMessage): ManagerMessage | undefined => {
    if (message.kind !== 'assignments' || message.assignments.kind !== 'incremental') return message;
    const assignments = change(message.assignments);
    return assignments === undefined ? undefined : { ...message, assignments };
  };
}

/** Bugs of the dispatcher's and the agent's talk. */
export const messageBugs: readonly Bug[] = [
  {
    name: 'lost-increment',
    about: 'now and then an increment is not sent, and the next ones hide it',
    turmoilMs: 30_000,
    seed: 11,
    // What was lost comes again with the next session.
    often: [],
    seams: (random) => {
      let appliesTo: Assignments['fence'] | undefined;
      return {
        toAgent: changedAssignments((assignments) => {
          const base = appliesTo ?? assignments.appliesTo;
          if (happens(random, SOME)) {
            appliesTo ??= assignments.appliesTo;
            return undefined;
          }
          appliesTo = undefined;
          return base === undefined ? assignments : { ...assignments, appliesTo: base };
        }),
      };
    },
  },
  {
    name: 'withheld-secret',
    about: 'increments come without the secrets of their tasks',
    seams: () => ({ toAgent: changedAssignments((assignments) => ({ ...assignments, payloads: [] })) }),
  },
  {
    name: 'unwritten-secret',
    about: 'the files of a task are taken to be there',
    seams: () => ({ taskFiles: (files) => Object.assign(files, { isWhole: async () => true }) }),
  },
  {
    name: 'lingering-secret',
    about: 'the secrets of a task that has ended stay on its node',
    seed: 2,
    often: [],
    seams: () => ({ taskFiles: (files) => Object.assign(files, { empty: async () => undefined }) }),
  },
  {
    name: 'emptied-increment',
    about: 'now and then an increment comes without its tasks',
    turmoilMs: 60_000,
    often: [],
    seams: (random) => ({
      toAgent: changedAssignments((assignments) =>
        happens(random, SOME) ? { ...assignments, tasks: [] } : assignments,
      ),
    }),
  },
  {
    name: 'lost-removal',
    about: 'increments do not say which tasks are gone',
    turmoilMs: 30_000,
    seed: 3,
    seams: () => ({ toAgent: changedAssignments((assignments) => ({ ...assignments, removedTasks: [] })) }),
  },
  {
    name: 'lingering-names',
    about: 'increments do not say which tasks take no connections any more',
    often: [],
    seams: () => ({
      toAgent: changedAssignments(({ facts = [], removedFacts: _, ...assignments }) => ({
        ...assignments,
        facts: facts.filter((fact) => fact.Kind !== 'task' || fact.IsServing),
      })),
    }),
  },
  {
    name: 'named-when-dead',
    about: 'increments say which tasks take no connections any more only of those that are told to stop',
    often: [],
    seams: () => {
      const stopped = new Set<string>();
      return {
        loops: seeingTasks((task) => {
          if (compareStates(task.DesiredState, 'running') > 0 && !isTerminal(task.Status.State)) stopped.add(task.ID);
          return task;
        }),
        toAgent: changedAssignments(({ facts = [], removedFacts = [], ...assignments }) => ({
          ...assignments,
          facts: facts.filter((fact) => fact.Kind !== 'task' || fact.IsServing || stopped.has(fact.ID)),
          removedFacts: removedFacts.filter((key) => [...stopped].some((id) => key.includes(id))),
        })),
      };
    },
  },
  {
    name: 'lost-part',
    about: 'many a part of what a node shall run is not sent',
    often: ['cut'],
    seams: (random) => ({
      toAgent: (message) =>
        message.kind === 'assignments' && (message.assignments.part?.number ?? 1) > 1 && happens(random, 1 / 2)
          ? undefined
          : message,
    }),
  },
  {
    name: 'part-for-all',
    about: 'the first part of what a node shall run is told as if it were all',
    turmoilMs: 30_000,
    seams: () => ({
      toAgent: (message) => {
        if (message.kind !== 'assignments' || message.assignments.part === undefined) return message;
        const { part, ...assignments } = message.assignments;
        return part.number === 1 ? { ...message, assignments } : undefined;
      },
    }),
  },
  {
    name: 'early-confirmation',
    about: 'nodes say that their kernels hold what they were only told',
    often: [],
    seams: () => ({
      toManager: (message) =>
        message.kind === 'applied' ? { ...message, fence: { ...message.fence, index: 1e9 } } : message,
    }),
  },
  {
    name: 'lost-withdrawals',
    about: 'agents do not hear that balancers leave out what they are to stop',
    often: [],
    seams: () => ({ toAgent: (message) => (message.kind === 'withdrawn' ? undefined : message) }),
  },
  {
    name: 'old-description',
    about: 'that a machine has changed is not told while its session lasts',
    seed: 3,
    often: ['shrink'],
    seams: () => ({ toManager: (message) => (message.kind === 'description' ? undefined : message) }),
  },
  {
    name: 'mistaken-removal',
    about: 'now and then a node whose session ends takes that for its removal',
    turmoilMs: 40_000,
    seed: 13,
    seams: (random) => ({
      toAgent: (message) =>
        message.kind === 'sessionEnded' && happens(random, 1 / 2) ? { ...message, removed: true } : message,
    }),
  },
  {
    name: 'lost-template',
    about: 'tasks come without the templates that they name',
    seams: () => ({
      toAgent: (message) =>
        message.kind === 'assignments'
          ? { ...message, assignments: { ...message.assignments, templates: [] } }
          : message,
    }),
  },
  {
    name: 'forgotten-beats',
    about: 'agents do not send heartbeats',
    turmoilMs: 60_000,
    seams: () => ({ toManager: (message) => (message.kind === 'heartbeat' ? undefined : message) }),
  },
  {
    name: 'lost-statuses',
    about: 'some batches of statuses are acknowledged and not looked at',
    turmoilMs: 30_000,
    often: [],
    seams: (random) => ({
      toManager: (message) =>
        message.kind === 'statuses' && happens(random, SOME) ? { ...message, statuses: [] } : message,
    }),
  },
];
