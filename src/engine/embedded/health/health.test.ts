import { describe, expect, test } from 'vitest';
import { UNLIMITED_START_MS } from '../../../model/index.ts';
import {
  applyProbeResult,
  effectiveHealthcheck,
  type HealthPlan,
  healthPlan,
  initialHealth,
  nextDelay,
  type ProbeResult,
} from './health.ts';

const SECOND_NS = 1_000_000_000;
const plan: HealthPlan = {
  command: ['c'],
  intervalMs: 10_000,
  timeoutMs: 1,
  startPeriodMs: 1,
  startIntervalMs: 2_000,
  retries: 2,
};
const result = (ExitCode: number): ProbeResult => ({ Start: '', End: '', ExitCode, Output: '' });

test('ignores a check with an unknown type or no command, as Docker does', () => {
  for (const Test of [['FOO', 'x'], ['CMD'], ['CMD-SHELL'], [], ['']])
    expect(healthPlan({ Image: 'i', Healthcheck: { Test } }, {})).toBeUndefined();
});

test('fills unset health check fields from the image', () => {
  const image = { Healthcheck: { Test: ['CMD', 'a'], Interval: SECOND_NS, Retries: 2 } };
  expect(effectiveHealthcheck({ Image: 'i' }, {})).toBeUndefined();
  expect(effectiveHealthcheck({ Image: 'i' }, image)).toEqual(image.Healthcheck);
  expect(effectiveHealthcheck({ Image: 'i', Healthcheck: { Retries: 5, Interval: 0 } }, image)).toEqual({
    Test: ['CMD', 'a'],
    Interval: SECOND_NS,
    Retries: 5,
  });
  expect(effectiveHealthcheck({ Image: 'i', Healthcheck: { Test: ['NONE'] } }, image)?.Test).toEqual(['NONE']);
});

test("prefers container settings, then image settings, then Docker's defaults, and disables the check for NONE", () => {
  const image = { Healthcheck: { Test: ['CMD-SHELL', 'true'], Interval: 7 * SECOND_NS, Retries: 9 } };
  expect(healthPlan({ Image: 'i' }, {})).toBeUndefined();
  expect(healthPlan({ Image: 'i', Healthcheck: { Test: ['NONE'] } }, image)).toBeUndefined();
  expect(healthPlan({ Image: 'i', Healthcheck: { Interval: 2 * SECOND_NS } }, image)).toEqual({
    command: ['/bin/sh', '-c', 'true'],
    intervalMs: 2_000,
    timeoutMs: 30_000,
    startPeriodMs: 0,
    retries: 9,
  });
  expect(healthPlan({ Image: 'i', Healthcheck: { StartInterval: 9 * SECOND_NS } }, image)?.startIntervalMs).toBe(9_000);
  expect(healthPlan({ Image: 'i' }, { ...image, Shell: ['/bin/ash', '-ec'] })?.command).toEqual([
    '/bin/ash',
    '-ec',
    'true',
  ]);
  expect(healthPlan({ Image: 'i', Healthcheck: { Test: ['CMD', 'a', 'b'] } }, image)?.command).toEqual(['a', 'b']);
});

describe('applying a probe result', () => {
  test('becomes unhealthy after the configured consecutive failures and healthy after one success', () => {
    const first = applyProbeResult(initialHealth, result(1), plan, false);
    expect(first).toMatchObject({ Status: 'starting', FailingStreak: 1 });
    const second = applyProbeResult(first, result(1), plan, false);
    expect(second).toMatchObject({ Status: 'unhealthy', FailingStreak: 2 });
    expect(applyProbeResult(second, result(0), plan, false)).toMatchObject({ Status: 'healthy', FailingStreak: 0 });
  });

  test('ignores failures in the start period until the container has been healthy once', () => {
    const starting = applyProbeResult(initialHealth, result(1), plan, true);
    expect(starting).toMatchObject({ Status: 'starting', FailingStreak: 0 });
    expect(applyProbeResult(applyProbeResult(starting, result(0), plan, true), result(1), plan, true)).toMatchObject({
      Status: 'healthy',
      FailingStreak: 1,
    });
  });

  test('keeps the last five results', () => {
    const codes = [1, 2, 3, 4, 5, 6, 7];
    const health = codes.reduce((before, code) => applyProbeResult(before, result(code), plan, false), initialHealth);
    expect(health.Log.map(({ ExitCode }) => ExitCode)).toEqual([3, 4, 5, 6, 7]);
  });
});

test('uses the start interval while the container is starting', () => {
  expect(nextDelay(initialHealth, plan, 0)).toBe(2_000);
  expect(nextDelay(initialHealth, plan, 1)).toBe(10_000);
  expect(nextDelay({ ...initialHealth, Status: 'healthy' }, plan, 0)).toBe(10_000);
});

describe('without a start interval', () => {
  const unlimited = { ...plan, startIntervalMs: undefined, startPeriodMs: UNLIMITED_START_MS };

  test('checks early and backs off if the start period is unlimited', () => {
    const delays = [0, 1_000, 60_000].map((ageMs) => nextDelay(initialHealth, unlimited, ageMs));
    expect(delays).toEqual([100, 500, 2_000]);
    expect(nextDelay(initialHealth, { ...unlimited, intervalMs: 300 }, 60_000)).toBe(300);
    expect(nextDelay({ ...initialHealth, Status: 'healthy' }, unlimited, 0)).toBe(10_000);
  });

  test("keeps Docker's schedule if failures can make a starting container unhealthy", () => {
    expect(nextDelay(initialHealth, { ...unlimited, startPeriodMs: 0 }, 0)).toBe(10_000);
    expect(nextDelay(initialHealth, { ...unlimited, startPeriodMs: 60_000 }, 0)).toBe(5_000);
    expect(nextDelay(initialHealth, { ...unlimited, startPeriodMs: 60_000, intervalMs: 300 }, 0)).toBe(300);
  });
});
