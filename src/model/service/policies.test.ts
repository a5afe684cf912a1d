import { describe, expect, test } from 'vitest';
import {
  desiredReplicas,
  drainPolicy,
  heartbeatPeriodMs,
  limits,
  maxConcurrent,
  reservations,
  restartPolicy,
  rollbackPolicy,
  serviceModeKind,
  stopGraceMs,
  taskHistoryLimit,
  taskNetworks,
  updatePolicy,
} from '../index.ts';

describe('default values', () => {
  test('apply to an absent restart policy', () => {
    expect(restartPolicy({})).toEqual({ condition: 'any', delayMs: 5000, maxAttempts: 0, windowMs: 0 });
    expect(restartPolicy({ RestartPolicy: { Delay: 0 } }).delayMs).toBe(0);
  });

  test('differ only in parallelism between an absent and an empty update config', () => {
    const rules = { delayMs: 0, failureAction: 'pause', monitorMs: 5000, maxFailureRatio: 0, order: 'stop-first' };
    expect(updatePolicy({})).toEqual({ parallelism: 1, ...rules });
    expect(rollbackPolicy({ RollbackConfig: {} })).toEqual({ parallelism: 0, ...rules });
  });

  test('apply to service modes', () => {
    expect(desiredReplicas({})).toBe(1);
    expect(desiredReplicas({ Mode: { Replicated: { Replicas: 0 } } })).toBe(0);
    expect(desiredReplicas({ Mode: { Global: {} } })).toBe(0);
    const job = { Mode: { ReplicatedJob: { MaxConcurrent: 3 } } };
    expect([serviceModeKind(job), desiredReplicas(job), maxConcurrent(job)]).toEqual(['replicated-job', 3, 3]);
    expect(serviceModeKind({ Mode: { GlobalJob: {} } })).toBe('global-job');
  });

  test('apply to the stop grace period, resources and networks', () => {
    expect(stopGraceMs({})).toBe(10_000);
    expect(stopGraceMs({ StopGracePeriod: 0 })).toBe(0);
    expect(stopGraceMs({ StopGracePeriod: -1 })).toBe(0);
    expect(reservations({})).toEqual({ nanoCpus: 0, memoryBytes: 0, generic: [] });
    expect(limits({ Resources: { Limits: { Pids: 5 } } })).toEqual({ nanoCpus: 0, memoryBytes: 0, pids: 5 });
    expect(taskNetworks({ Networks: [{ Target: 'a' }] })).toEqual([{ Target: 'a' }]);
  });

  test('apply to swarm settings', () => {
    expect(taskHistoryLimit({})).toBe(0);
    expect(heartbeatPeriodMs({})).toBe(1000);
    expect(heartbeatPeriodMs({ Dispatcher: { HeartbeatPeriod: 1_000_000 } })).toBe(1);
    // Agent messages carry whole milliseconds.
    expect(heartbeatPeriodMs({ Dispatcher: { HeartbeatPeriod: 1_500_400_000 } })).toBe(1501);
  });
});

describe('drain policy', () => {
  test('defaults to the update order and a timeout of ten minutes', () => {
    expect(drainPolicy({})).toEqual({ order: 'stop-first', timeoutMs: 600_000 });
    expect(drainPolicy({ UpdateConfig: { Order: 'start-first' } }).order).toBe('start-first');
  });

  test('can be overridden with labels', () => {
    const Labels = { 'ruche.drain.order': 'start-first', 'ruche.drain.timeout': '1m30s' };
    expect(drainPolicy({ Labels })).toEqual({ order: 'start-first', timeoutMs: 90_000 });
    const other = { Labels: { 'ruche.drain.order': 'stop-first' }, UpdateConfig: { Order: 'start-first' as const } };
    expect(drainPolicy(other).order).toBe('stop-first');
  });
});
