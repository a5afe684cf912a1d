import { compareStates, isTerminal } from '../../../src/model/index.ts';
import type { Assignments, ManagerMessage } from '../../../src/rpc/index.ts';
import { singleWriterPlan } from '../plan/named-plans.ts';
import { withProbability } from '../virtual/index.ts';
import type { Bug } from './bug.ts';
import { mapReadTasks } from './loop-wrappers.ts';

/** Probability that an intermittent bug affects a message. */
const BUG_PROBABILITY = 1 / 25;

function mapIncrementalAssignments(transform: (assignments: Assignments) => Assignments | undefined) {
  return (message: ManagerMessage): ManagerMessage | undefined => {
    if (message.kind !== 'assignments' || message.assignments.kind !== 'incremental') return message;
    const assignments = transform(message.assignments);
    return assignments === undefined ? undefined : { ...message, assignments };
  };
}

/** Bugs in the protocol between the dispatcher and the agent. */
export const messageBugs: readonly Bug[] = [
  {
    name: 'lost-increment',
    description: 'an incremental update is occasionally dropped, and later updates hide the gap',
    faultPhaseMs: 30_000,
    seed: 1,
    // Keep faults rare, because a new session resends the lost assignments.
    emphasizedFaults: [],
    seams: (random) => {
      let appliesTo: Assignments['fence'] | undefined;
      return {
        toAgent: mapIncrementalAssignments((assignments) => {
          const base = appliesTo ?? assignments.appliesTo;
          if (withProbability(random, BUG_PROBABILITY)) {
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
    name: 'missing-lease',
    description: 'nodes are not told that a task is exclusive, so it keeps running during a partition',
    plan: singleWriterPlan,
    seams: () => ({
      toAgent: (message) => {
        if (message.kind !== 'assignments') return message;
        const templates = message.assignments.templates.map((template) => ({ ...template, ServiceLabels: {} }));
        return { ...message, assignments: { ...message.assignments, templates } };
      },
    }),
  },
  {
    name: 'withheld-secret',
    description: 'incremental updates omit the secrets of their tasks',
    seams: () => ({ toAgent: mapIncrementalAssignments((assignments) => ({ ...assignments, payloads: [] })) }),
  },
  {
    name: 'unwritten-secret',
    description: "the agent assumes that a task's secret and config files are already written",
    seams: () => ({ taskFiles: (files) => Object.assign(files, { isComplete: async () => true }) }),
  },
  {
    name: 'lingering-secret',
    description: 'the secrets of a terminated task stay on its node',
    seed: 2,
    emphasizedFaults: [],
    seams: () => ({ taskFiles: (files) => Object.assign(files, { empty: async () => undefined }) }),
  },
  {
    name: 'emptied-increment',
    description: 'an incremental update occasionally omits its tasks',
    faultPhaseMs: 60_000,
    emphasizedFaults: [],
    seams: (random) => ({
      toAgent: mapIncrementalAssignments((assignments) =>
        withProbability(random, BUG_PROBABILITY) ? { ...assignments, tasks: [] } : assignments,
      ),
    }),
  },
  {
    name: 'lost-removal',
    description: 'incremental updates omit removed tasks',
    faultPhaseMs: 30_000,
    seed: 3,
    seams: () => ({ toAgent: mapIncrementalAssignments((assignments) => ({ ...assignments, removedTasks: [] })) }),
  },
  {
    name: 'stale-endpoints',
    description: 'incremental updates omit endpoints that have stopped serving',
    emphasizedFaults: [],
    seams: () => ({
      toAgent: mapIncrementalAssignments(({ records = [], removedRecords: _, ...assignments }) => ({
        ...assignments,
        records: records.filter((record) => record.Kind !== 'task' || record.IsServing),
      })),
    }),
  },
  {
    name: 'stale-endpoints-after-exit',
    description:
      'incremental updates remove the endpoints of tasks that are shut down, but not of tasks that exit on their own',
    emphasizedFaults: [],
    seams: () => {
      const stopped = new Set<string>();
      return {
        loops: mapReadTasks((task) => {
          if (compareStates(task.DesiredState, 'running') > 0 && !isTerminal(task.Status.State)) stopped.add(task.ID);
          return task;
        }),
        toAgent: mapIncrementalAssignments(({ records = [], removedRecords = [], ...assignments }) => ({
          ...assignments,
          records: records.filter((record) => record.Kind !== 'task' || record.IsServing || stopped.has(record.ID)),
          removedRecords: removedRecords.filter((key) => [...stopped].some((id) => key.includes(id))),
        })),
      };
    },
  },
  {
    name: 'lost-chunk',
    description: 'half of the chunks after the first in an assignment set are dropped',
    emphasizedFaults: ['disconnect'],
    seams: (random) => ({
      toAgent: (message) =>
        message.kind === 'assignments' && (message.assignments.chunk?.number ?? 1) > 1 && withProbability(random, 1 / 2)
          ? undefined
          : message,
    }),
  },
  {
    name: 'first-chunk-as-complete',
    description: 'the first chunk of an assignment set is sent as if it were the complete set',
    faultPhaseMs: 30_000,
    seams: () => ({
      toAgent: (message) => {
        if (message.kind !== 'assignments' || message.assignments.chunk === undefined) return message;
        const { chunk, ...assignments } = message.assignments;
        return chunk.number === 1 ? { ...message, assignments } : undefined;
      },
    }),
  },
  {
    name: 'early-endpoint-ack',
    description: 'nodes acknowledge endpoint changes before applying them to the kernel',
    emphasizedFaults: [],
    seams: () => ({
      toManager: (message) =>
        message.kind === 'applied' ? { ...message, fence: { ...message.fence, index: 1e9 } } : message,
    }),
  },
  {
    name: 'lost-drain-notifications',
    description: "agents are not notified when a task's endpoint has been drained",
    emphasizedFaults: [],
    seams: () => ({ toAgent: (message) => (message.kind === 'drained' ? undefined : message) }),
  },
  {
    name: 'stale-description',
    description: "changes to a node's description are not reported during a session",
    seed: 3,
    emphasizedFaults: ['reduceResources'],
    seams: () => ({ toManager: (message) => (message.kind === 'description' ? undefined : message) }),
  },
  {
    name: 'mistaken-removal',
    description: 'an agent occasionally treats the end of its session as removal from the cluster',
    faultPhaseMs: 40_000,
    seed: 13,
    seams: (random) => ({
      toAgent: (message) =>
        message.kind === 'sessionEnded' && withProbability(random, 1 / 2) ? { ...message, removed: true } : message,
    }),
  },
  {
    name: 'lost-template',
    description: 'assignments omit the templates that their tasks reference',
    seams: () => ({
      toAgent: (message) =>
        message.kind === 'assignments'
          ? { ...message, assignments: { ...message.assignments, templates: [] } }
          : message,
    }),
  },
  {
    name: 'missing-heartbeats',
    description: 'agents do not send heartbeats',
    faultPhaseMs: 60_000,
    seams: () => ({ toManager: (message) => (message.kind === 'heartbeat' ? undefined : message) }),
  },
  {
    name: 'lost-statuses',
    description: 'some status batches are acknowledged but not processed',
    faultPhaseMs: 30_000,
    emphasizedFaults: [],
    seams: (random) => ({
      toManager: (message) =>
        message.kind === 'statuses' && withProbability(random, BUG_PROBABILITY)
          ? { ...message, statuses: [] }
          : message,
    }),
  },
];
