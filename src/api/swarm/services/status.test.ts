import { expect, test } from 'vitest';
import type { NodeId, Service, ServiceId, ServiceMode, Task, TaskId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { serviceStatus } from './status.ts';

const at = '2026-01-01T00:00:00Z';

const serviceOf = (Mode: ServiceMode, run?: number): Service => ({
  ID: 's' as ServiceId,
  Version: { Index: 1 },
  CreatedAt: at,
  UpdatedAt: at,
  Spec: { Name: 's', Mode },
  ...(run === undefined ? {} : { JobStatus: { JobIteration: { Index: run } } }),
  Internal: { Revision: 1, SpecVersion: 1 },
});

let count = 0;
const taskOf = (
  State: Task['Status']['State'],
  DesiredState: Task['DesiredState'],
  more: Partial<Task> = {},
): Task => ({
  ID: `t${++count}` as TaskId,
  Version: { Index: 1 },
  CreatedAt: at,
  UpdatedAt: at,
  ServiceID: 's' as ServiceId,
  Slot: 0,
  Status: { Timestamp: at, State, Message: 'm' },
  DesiredState,
  Internal: { Revision: 1, SpecVersion: 1, AppliedAt: 0, ...(more.NodeID === undefined ? { HasSlot: true } : {}) },
  ...more,
});

/** Nothing else of a view is asked for. */
const statusOf = (service: Service, ...tasks: readonly Task[]) =>
  serviceStatus({ tasksOfService: () => tasks } as unknown as View, service);

test('a replicated job counts the tasks of its present run, a slot once', () => {
  const service = serviceOf({ ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 5 } }, 1);
  const [before, now] = [{ JobIteration: { Index: 0 } }, { JobIteration: { Index: 1 } }];
  const tasks = [
    taskOf('complete', 'complete', before),
    taskOf('running', 'remove', { ...before, Slot: 1 }),
    taskOf('complete', 'shutdown', now),
    taskOf('complete', 'complete', now),
    taskOf('complete', 'complete', { ...now, Slot: 1 }),
    taskOf('running', 'complete', { ...now, Slot: 2 }),
    taskOf('failed', 'shutdown', { ...now, Slot: 3 }),
  ];
  expect(statusOf(service, ...tasks)).toEqual({ RunningTasks: 1, DesiredTasks: 2, CompletedTasks: 2 });
});

test('a global job wants what is not complete yet', () => {
  const on = (node: string) => ({ JobIteration: { Index: 0 }, NodeID: node as NodeId });
  const tasks = [
    taskOf('complete', 'complete', on('a')),
    taskOf('running', 'complete', on('b')),
    taskOf('preparing', 'complete', on('c')),
    taskOf('failed', 'shutdown', on('d')),
  ];
  expect(statusOf(serviceOf({ GlobalJob: {} }, 0), ...tasks)).toEqual({
    RunningTasks: 1,
    DesiredTasks: 2,
    CompletedTasks: 1,
  });
});

test('other services count every task', () => {
  const tasks = [taskOf('running', 'running', { Slot: 1 }), taskOf('complete', 'shutdown', { Slot: 1 })];
  expect(statusOf(serviceOf({ Replicated: { Replicas: 3 } }), ...tasks)).toEqual({
    RunningTasks: 1,
    DesiredTasks: 3,
    CompletedTasks: 1,
  });
});
