import { expect, test } from 'vitest';
import type { ContainerInspect } from '../../engine/index.ts';
import { toHealthInfo } from './health.ts';

type Health = ContainerInspect['State']['Health'];
type Check = ContainerInspect['Config']['Healthcheck'];

const SECOND_NS = 1_000_000_000;

const healthInfoFor = (Health: Health, Healthcheck?: Check) =>
  toHealthInfo({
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

test('reports no health for a container without a health check', () => {
  expect(healthInfoFor(undefined)).toEqual({ health: 'none' });
  expect(healthInfoFor({ Status: 'none' })).toEqual({ health: 'none' });
});

test('the health timeout covers the start period and all retries', () => {
  const check = {
    Test: ['CMD', 'x'],
    Interval: SECOND_NS,
    Timeout: 2 * SECOND_NS,
    StartPeriod: 60 * SECOND_NS,
    Retries: 4,
  };
  expect(healthInfoFor({ Status: 'starting' }, check).healthTimeoutMs).toBe(60_000 + 5 * 3_000 + 30_000);
  // These are Docker's defaults.
  expect(healthInfoFor({ Status: 'starting' }).healthTimeoutMs).toBe(4 * 60_000 + 30_000);
});

test('a container is unhealthy only after it has used up its retries', () => {
  expect(healthInfoFor({ Status: 'unhealthy', FailingStreak: 3 }).health).toBe('unhealthy');
  expect(healthInfoFor({ Status: 'unhealthy' }).health).toBe('unhealthy');
  // Docker reports this for a paused container, which it does not check.
  expect(healthInfoFor({ Status: 'unhealthy', FailingStreak: 0 }).health).toBe('starting');
  expect(healthInfoFor({ Status: 'unhealthy', FailingStreak: 3 }, { Test: ['CMD', 'x'], Retries: 5 }).health).toBe(
    'starting',
  );
});

test('reports the last failed check with truncated output', () => {
  const failed = (ExitCode: number, Output: string) =>
    ({ Status: 'unhealthy', FailingStreak: 3, Log: [{ ExitCode, Output }] }) as const;
  expect(healthInfoFor(failed(1, 'no answer\n')).healthReport).toBe(
    'the health check failed 3 times in a row, most recently with exit code 1: no answer',
  );
  expect(healthInfoFor(failed(-1, 'Health check exceeded timeout (1s)')).healthReport).toBe(
    'the health check failed 3 times in a row, most recently: Health check exceeded timeout (1s)',
  );
  expect(healthInfoFor(failed(7, '')).healthReport).toBe(
    'the health check failed 3 times in a row, most recently with exit code 7',
  );
  expect(healthInfoFor(failed(1, 'x'.repeat(4096))).healthReport?.length).toBeLessThan(400);
  expect(
    healthInfoFor({ Status: 'healthy', FailingStreak: 0, Log: [{ ExitCode: 0, Output: 'ok' }] }).healthReport,
  ).toBeUndefined();
  expect(healthInfoFor({ Status: 'healthy', FailingStreak: 0, Log: null }).health).toBe('healthy');
});

test('reports no count for the failures of the start period', () => {
  const Log = [{ ExitCode: 2, Output: 'no response' }];
  expect(healthInfoFor({ Status: 'starting', FailingStreak: 0, Log }).healthReport).toBe(
    'the health check failed while the container was starting, most recently with exit code 2: no response',
  );
});

test('reports the check that made the container unhealthy, not one that its stop has killed', () => {
  const Log = [
    ...['first', 'second', 'cause'].map((Output) => ({ ExitCode: 1, Output })),
    { ExitCode: 137, Output: '' },
  ];
  expect(healthInfoFor({ Status: 'unhealthy', FailingStreak: 4, Log }).healthReport).toBe(
    'the health check failed 3 times in a row, most recently with exit code 1: cause',
  );
  // An engine keeps only the last few checks.
  expect(healthInfoFor({ Status: 'unhealthy', FailingStreak: 20, Log }).healthReport).toBe(
    'the health check failed 17 times in a row, most recently with exit code 1: first',
  );
});
