import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { run } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { type EngineKind, makeBed } from '../../support/engines.ts';
import { OwnNetwork } from '../../support/network.ts';

/** How long the walk lets a service converge; a monitor period and a restart fit in twice. */
const CONVERGE_SECONDS = 15;
/** Ends a walk that hangs, also on a machine that is busy. */
const WALK_TIMEOUT_MS = 600_000;

/** Fewer would mean that the walk lost a group. */
const LEAST_CHECKS = 290;

interface Walk {
  readonly checks: readonly string[];
  /** What each failed check says, by its name. */
  readonly failures: ReadonlyMap<string, string>;
  /** As the walk itself counts them; undefined when it did not come to its end. */
  readonly planned: number | undefined;
}

async function walk(daemon: Daemon): Promise<Walk> {
  const env = {
    DOCKER_HOST: `unix://${daemon.socket}`,
    WAIT: String(CONVERGE_SECONDS),
  };
  const script = join(import.meta.dirname, '../../conformance/cli-walk.sh');
  const { stdout } = await run('bash', [script], { env, timeoutMs: WALK_TIMEOUT_MS });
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

async function walkOn(engine: EngineKind): Promise<void> {
  const bed = await makeBed(engine, { network: await OwnNetwork.make() });
  try {
    const { checks, failures, planned } = await walk(bed.daemon);
    expect([...failures]).toEqual([]);
    expect(planned).toBe(checks.length);
    expect(checks.length).toBeGreaterThan(LEAST_CHECKS);
    if (engine === 'embedded') {
      const { status, stderr } = await bed.daemon.docker(['network', 'create', 'net']);
      const refusal = 'creating networks of one machine (docker network create --driver bridge) is not implemented yet';
      expect([status, stderr]).toEqual([1, expect.stringContaining(refusal)]);
    }
  } finally {
    await bed.dispose();
  }
}

// Most of it is waiting for services to converge and roll-outs to end, so that both engines wait at once.
describe.concurrent('the docker CLI walks through swarm mode', { timeout: WALK_TIMEOUT_MS + 60_000 }, () => {
  test('on the embedded engine', () => walkOn('embedded'));
  test('on the docker engine', () => walkOn('docker'));
});
