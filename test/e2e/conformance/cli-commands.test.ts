import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { run } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, type EngineKind } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { soakOnly } from '../../support/skip.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

/**
 * The time that the script allows for a service to converge, in seconds. It is twice a monitor period plus a restart.
 */
const CONVERGE_SECONDS = 15;
/** Stops a script that hangs. The value is generous enough for a busy host. */
const SCRIPT_TIMEOUT_MS = 2 * TEST_TIMEOUT_MS;

/** Fewer checks would mean that the script skipped a group. */
const MIN_CHECKS = 290;

interface ScriptResult {
  readonly checks: readonly string[];
  /** The output of each failed check, by check name. */
  readonly failures: ReadonlyMap<string, string>;
  /** The number of checks that the script reports, or `undefined` if it did not finish. */
  readonly planned: number | undefined;
}

async function runCliScript(daemon: Daemon): Promise<ScriptResult> {
  const env = {
    DOCKER_HOST: `unix://${daemon.socket}`,
    WAIT: String(CONVERGE_SECONDS),
  };
  const script = join(import.meta.dirname, '../../conformance/cli-walk.sh');
  const { stdout } = await run('bash', [script], { env, timeoutMs: SCRIPT_TIMEOUT_MS });
  const checks: string[] = [];
  const failures = new Map<string, string>();
  let failing: string | undefined;
  let planned: number | undefined;
  for (const line of stdout.split('\n')) {
    const [, not, name] = /^(not )?ok \d+ - (.*)$/.exec(line) ?? [];
    const [, count] = /^1\.\.(\d+)$/.exec(line) ?? [];
    if (count !== undefined) planned = Number(count);
    if (name !== undefined) {
      checks.push(name);
      failing = not === undefined ? undefined : name;
      if (failing !== undefined) failures.set(failing, '');
    } else if (failing !== undefined && line.startsWith('#   ')) {
      failures.set(failing, `${failures.get(failing)}${line.slice(4)}\n`);
    }
  }
  return { checks, failures, planned };
}

async function testCliOn(engine: EngineKind): Promise<void> {
  const fixture = await createDaemonFixture(engine, { network: await NetworkNamespace.create() });
  try {
    const { checks, failures, planned } = await runCliScript(fixture.daemon);
    expect([...failures]).toEqual([]);
    expect(planned).toBe(checks.length);
    expect(checks.length).toBeGreaterThan(MIN_CHECKS);
  } finally {
    await fixture.dispose();
  }
}

// The engines run concurrently, because most of the time is spent waiting for services and rollouts to converge.
describe.concurrent('swarm mode commands of the Docker CLI', { timeout: SCRIPT_TIMEOUT_MS + 60_000 }, () => {
  test('on the embedded engine', () => testCliOn('embedded'));
  // Ruche serves the swarm endpoints itself.
  test('on the docker engine', soakOnly, () => testCliOn('docker'));
});
