import { expect, type TestOptions, test } from 'vitest';
import type { Bench } from './bench.ts';

const MINUTE_NS = 60_000_000_000;

/** Health checks as every engine does them. `realChecks` skips the tests that need a check to run as a process in the container. */
export function healthChecks(bench: Bench, realChecks: TestOptions): void {
  const isReal = realChecks.skip !== true;

  test('a container without a check has no health', async () => {
    const id = await bench.run('serves');
    expect((await bench.inspect(id)).State.Health?.Status ?? 'none').toBe('none');
  });

  test('one with a check is starting until the check succeeds, and each change is told', async () => {
    const id = await bench.run('becomesHealthy');
    expect((await bench.inspect(id)).State.Health?.Status).toBe('starting');
    const { State } = await bench.health(id, 'healthy');
    expect(State).toMatchObject({ Running: true });
    expect(bench.healthChanges(id)).toBe(1);
    if (!isReal) return;
    expect(State.Health?.FailingStreak).toBe(0);
    expect(State.Health?.Log?.slice(0, 3).map(({ ExitCode, Output }) => [ExitCode, Output.trim()])).toEqual([
      [1, 'check 1'],
      [1, 'check 2'],
      [0, 'check 3'],
    ]);
  });

  test('one whose check fails as often as it may is unhealthy, and runs on', async () => {
    const id = await bench.run('becomesUnhealthy');
    const { State } = await bench.health(id, 'unhealthy');
    expect(State).toMatchObject({ Status: 'running', Running: true });
    expect(bench.healthChanges(id)).toBe(2);
    if (isReal) expect(State.Health?.FailingStreak).toBeGreaterThanOrEqual(2);
  });

  test('NONE switches the check off', async () => {
    const id = await bench.run('becomesUnhealthy', { create: { Healthcheck: { Test: ['NONE'] } } });
    expect((await bench.inspect(id)).State.Health?.Status ?? 'none').toBe('none');
  });

  test('a check that takes too long has failed', realChecks, async () => {
    const id = await bench.run('hangsInCheck');
    const { State } = await bench.health(id, 'unhealthy');
    expect(State.Health?.Log?.at(-1)).toMatchObject({
      ExitCode: -1,
      Output: expect.stringContaining('Health check exceeded timeout (300ms)'),
    });
  });

  test('failures in the start period do not count', realChecks, async () => {
    const check = { Retries: 1, StartPeriod: MINUTE_NS };
    const id = await bench.run('becomesHealthy', { create: { Healthcheck: check } });
    await bench.health(id, 'healthy');
    expect(bench.healthChanges(id)).toBe(1);
  });

  test('health outlives whoever drives the engine', async () => {
    const id = await bench.run('becomesHealthy');
    await bench.health(id, 'healthy');
    await bench.reopen();
    expect((await bench.inspect(id)).State.Health?.Status).toBe('healthy');
  });

  test('what goes wrong after a new start of the driver is told as before', async () => {
    const id = await bench.run('becomesUnhealthy');
    await bench.event(id, 'healthChanged');
    await bench.reopen();
    await bench.health(id, 'unhealthy');
  });
}
