import { expect, type TestOptions, test } from 'vitest';
import type { EngineHarness } from './harness.ts';

const MINUTE_NS = 60_000_000_000;

/**
 * Defines the health check tests that every engine must pass. `realChecks` skips the tests that need the check to run
 * as a process in the container.
 */
export function healthCheckTests(harness: EngineHarness, realChecks: TestOptions): void {
  const runsRealChecks = realChecks.skip !== true;

  test('reports no health status for a container without a health check', async () => {
    const id = await harness.run('serves');
    expect((await harness.inspect(id)).State.Health?.Status ?? 'none').toBe('none');
  });

  test('reports starting until the check succeeds, and emits an event for the change', async () => {
    const id = await harness.run('becomesHealthy');
    expect((await harness.inspect(id)).State.Health?.Status).toBe('starting');
    const { State } = await harness.waitForHealth(id, 'healthy');
    expect(State).toMatchObject({ Running: true });
    expect(harness.healthChangeCount(id)).toBe(1);
    if (!runsRealChecks) return;
    expect(State.Health?.FailingStreak).toBe(0);
    expect(State.Health?.Log?.slice(0, 3).map(({ ExitCode, Output }) => [ExitCode, Output.trim()])).toEqual([
      [1, 'check 1'],
      [1, 'check 2'],
      [0, 'check 3'],
    ]);
  });

  test('marks a container unhealthy at the retry limit and leaves it running', async () => {
    const id = await harness.run('becomesUnhealthy');
    const { State } = await harness.waitForHealth(id, 'unhealthy');
    expect(State).toMatchObject({ Status: 'running', Running: true });
    expect(harness.healthChangeCount(id)).toBe(2);
    if (runsRealChecks) expect(State.Health?.FailingStreak).toBeGreaterThanOrEqual(2);
  });

  test('disables the health check when its test is NONE', async () => {
    const id = await harness.run('becomesUnhealthy', { create: { Healthcheck: { Test: ['NONE'] } } });
    expect((await harness.inspect(id)).State.Health?.Status ?? 'none').toBe('none');
  });

  test('counts a check that times out as failed', realChecks, async () => {
    const id = await harness.run('hangsInCheck');
    const { State } = await harness.waitForHealth(id, 'unhealthy');
    expect(State.Health?.Log?.at(-1)).toMatchObject({
      ExitCode: -1,
      Output: expect.stringContaining('Health check exceeded timeout (300ms)'),
    });
  });

  test('ignores failed checks during the start period', realChecks, async () => {
    const check = { Retries: 1, StartPeriod: MINUTE_NS };
    const id = await harness.run('becomesHealthy', { create: { Healthcheck: check } });
    await harness.waitForHealth(id, 'healthy');
    expect(harness.healthChangeCount(id)).toBe(1);
  });

  test('preserves the health status when the adapter is reopened', async () => {
    const id = await harness.run('becomesHealthy');
    await harness.waitForHealth(id, 'healthy');
    await harness.reopen();
    expect((await harness.inspect(id)).State.Health?.Status).toBe('healthy');
  });

  test('reports a container that becomes unhealthy after the adapter is reopened', async () => {
    const id = await harness.run('becomesUnhealthy');
    await harness.waitForEvent(id, 'healthChanged');
    await harness.reopen();
    await harness.waitForHealth(id, 'unhealthy');
  });
}
