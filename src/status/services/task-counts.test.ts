import { expect, test, vi } from 'vitest';
import { settledWorld } from '../../../test/support/control/settled.ts';
import type { NodeId, Service, ServiceId, ServiceMode, Task, TaskId } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { serviceStatus } from './task-counts.ts';

const at = '2026-01-01T00:00:00Z';

const createService = (Mode: ServiceMode, iteration?: number): Service => ({
  ID: 's' as ServiceId,
  Version: { Index: 1 },
  CreatedAt: at,
  UpdatedAt: at,
  Spec: { Name: 's', Mode },
  ...(iteration === undefined ? {} : { JobStatus: { JobIteration: { Index: iteration } } }),
  Internal: { Revision: 1, SpecVersion: 1 },
});

let count = 0;
const createTask = (
  State: Task['Status']['State'],
  DesiredState: Task['DesiredState'],
  overrides: Partial<Task> = {},
): Task => ({
  ID: `t${++count}` as TaskId,
  Version: { Index: 1 },
  CreatedAt: at,
  UpdatedAt: at,
  ServiceID: 's' as ServiceId,
  Slot: 0,
  Status: { Timestamp: at, State, Message: 'm' },
  DesiredState,
  Internal: { Revision: 1, SpecVersion: 1, AppliedAt: 0, ...(overrides.NodeID === undefined ? { HasSlot: true } : {}) },
  ...overrides,
});

/** The view has only the service's tasks, and every node in it is up. */
const statusOf = (service: Service, ...tasks: readonly Task[]) =>
  serviceStatus(
    { tasksOfService: () => tasks, get: () => ({ Status: { State: 'ready' } }) } as unknown as View,
    service,
  );

test('counts the current iteration of a replicated job, once per slot', () => {
  const service = createService({ ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 5 } }, 1);
  const [before, now] = [{ JobIteration: { Index: 0 } }, { JobIteration: { Index: 1 } }];
  const tasks = [
    createTask('complete', 'complete', before),
    createTask('running', 'remove', { ...before, Slot: 1 }),
    createTask('complete', 'shutdown', now),
    createTask('complete', 'complete', now),
    createTask('complete', 'complete', { ...now, Slot: 1 }),
    createTask('running', 'complete', { ...now, Slot: 2 }),
    createTask('failed', 'shutdown', { ...now, Slot: 3 }),
  ];
  expect(statusOf(service, ...tasks)).toEqual({ RunningTasks: 1, DesiredTasks: 2, CompletedTasks: 2 });
});

test('counts the incomplete tasks of a global job as desired', () => {
  const on = (node: string) => ({ JobIteration: { Index: 0 }, NodeID: node as NodeId });
  const tasks = [
    createTask('complete', 'complete', on('a')),
    createTask('running', 'complete', on('b')),
    createTask('preparing', 'complete', on('c')),
    createTask('failed', 'shutdown', on('d')),
  ];
  expect(statusOf(createService({ GlobalJob: {} }, 0), ...tasks)).toEqual({
    RunningTasks: 1,
    DesiredTasks: 2,
    CompletedTasks: 1,
  });
});

test('counts the tasks of a service that is not a job without reading them', () => {
  const { world, ID } = settledWorld(3);
  world.agents.exit(world.assignedTask(ID), 0);
  world.run(1);
  const scans = vi.spyOn(world.store, 'tasksOfService');
  expect(serviceStatus(world.view, world.service(ID))).toEqual({ RunningTasks: 2, DesiredTasks: 3, CompletedTasks: 1 });
  expect(scans).not.toHaveBeenCalled();
});

test('does not count a task on a down node as running', () => {
  const { world, ID } = settledWorld(1, 1);
  const status = () => serviceStatus(world.view, world.service(ID));
  expect(status()).toMatchObject({ RunningTasks: 1, DesiredTasks: 1 });
  world.loseNode(world.assignedTask(ID).NodeID);
  world.run(60);
  expect(world.running(ID)).toHaveLength(1);
  expect(status()).toMatchObject({ RunningTasks: 0, DesiredTasks: 1 });
  world.addNode();
  world.run(60);
  expect(status()).toMatchObject({ RunningTasks: 1, DesiredTasks: 1 });
});
