import { expect, test } from 'vitest';
import type { ContainerInspect } from '../../engine/index.ts';
import { healthFacts } from './health.ts';

type Health = ContainerInspect['State']['Health'];
type Check = ContainerInspect['Config']['Healthcheck'];

const SECOND_NS = 1_000_000_000;

const factsOf = (Health: Health, Healthcheck?: Check) =>
  healthFacts({
    Config: Healthcheck === undefined ? {} : { Healthcheck },
    State: {
      Status: 'running',
      Running: true,
      Paused: false,
      OOMKilled: false,
      Dead: false,
      Pid: 1,
      ExitCode: 0,
      Error: '',
      StartedAt: '',
      FinishedAt: '',
      ...(Health === undefined ? {} : { Health }),
    },
  });

test('without a check there is no health', () => {
  expect(factsOf(undefined)).toEqual({ health: 'none' });
  expect(factsOf({ Status: 'none' })).toEqual({ health: 'none' });
});

test('the engine has judged after its start period and all retries', () => {
  const check = {
    Test: ['CMD', 'x'],
    Interval: SECOND_NS,
    Timeout: 2 * SECOND_NS,
    StartPeriod: 60 * SECOND_NS,
    Retries: 4,
  };
  expect(factsOf({ Status: 'starting' }, check).verdictMs).toBe(60_000 + 5 * 3_000 + 30_000);
  // Docker's defaults.
  expect(factsOf({ Status: 'starting' }).verdictMs).toBe(4 * 60_000 + 30_000);
});

test('unhealthy is one whose checks have failed as often as they may', () => {
  expect(factsOf({ Status: 'unhealthy', FailingStreak: 3 }).health).toBe('unhealthy');
  expect(factsOf({ Status: 'unhealthy' }).health).toBe('unhealthy');
  // Docker says so of a container that it does not check, for it is paused.
  expect(factsOf({ Status: 'unhealthy', FailingStreak: 0 }).health).toBe('starting');
  expect(factsOf({ Status: 'unhealthy', FailingStreak: 3 }, { Test: ['CMD', 'x'], Retries: 5 }).health).toBe(
    'starting',
  );
});

test('the last failure is told with its output, cut to what a person reads', () => {
  const failed = (ExitCode: number, Output: string) =>
    ({ Status: 'unhealthy', FailingStreak: 3, Log: [{ ExitCode, Output }] }) as const;
  expect(factsOf(failed(1, 'no answer\n')).healthReport).toBe(
    'the health check failed 3 times in a row, at last with exit code 1: no answer',
  );
  expect(factsOf(failed(-1, 'Health check exceeded timeout (1s)')).healthReport).toBe(
    'the health check failed 3 times in a row, at last: Health check exceeded timeout (1s)',
  );
  expect(factsOf(failed(7, '')).healthReport).toBe(
    'the health check failed 3 times in a row, at last with exit code 7',
  );
  expect(factsOf(failed(1, 'x'.repeat(4096))).healthReport?.length).toBeLessThan(400);
  expect(
    factsOf({ Status: 'healthy', FailingStreak: 0, Log: [{ ExitCode: 0, Output: 'ok' }] }).healthReport,
  ).toBeUndefined();
  expect(factsOf({ Status: 'healthy', FailingStreak: 0, Log: null }).health).toBe('healthy');
});
