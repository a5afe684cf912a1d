// Keeps the whole output of the commands that people read most. The real commands run against the real API.
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { formatStatus } from '../../src/cli/everyday/status.ts';
import { createProgram } from '../../src/cli/program.ts';
import { putIfUnchanged } from '../../src/control/index.ts';
import { runToCompletion } from '../../src/control/runtime/steps.ts';
import { assessCluster } from '../../src/status/cluster-status.ts';
import { type AccessApi, startAccessApi } from '../support/access.ts';
import { FailoverWorld } from '../support/control/failover-world.ts';
import { expectGoldenText } from './golden.ts';

/** A third of a screen. A prompt and the line of a build come on top of the recorded output. */
const MAX_ROUTINE_LINES = 15 - 2;

/** Returns what stays on a terminal. The progress is redrawn after moving the cursor up. */
function finalScreen(writes: readonly string[]): string {
  const lines: string[] = [];
  for (const text of writes) {
    lines.length -= Number(/\[(\d+)A/.exec(text)?.[1] ?? 0);
    lines.push(...stripVTControlCharacters(text).replaceAll('\r', '').split('\n').slice(0, -1));
  }
  return `${lines.join('\n')}\n`;
}

describe('a deployment of four services from one image', () => {
  let api: AccessApi;
  const { isTTY, columns } = process.stdout;
  beforeEach(async () => {
    api = await startAccessApi();
    Object.assign(process.stdout, { isTTY: true, columns: 160 });
    vi.stubEnv('CI', '').stubEnv('TERM', 'xterm');
  });
  afterEach(async () => {
    Object.assign(process.stdout, { isTTY, columns });
    vi.unstubAllEnvs();
    process.exitCode = undefined;
    await api.stop();
  });

  async function deploy(image: string, { worker = 'sleep 1000' } = {}): Promise<string> {
    await using directory = await mkdtempDisposable(join(tmpdir(), 'ruche-output-'));
    const depends_on = { migrate: { condition: 'service_completed_successfully' } };
    const server = { image, restart: 'always', depends_on, entrypoint: 'sleep 1000' };
    const services = {
      migrate: { image, entrypoint: 'true' },
      web: { ...server, deploy: { replicas: 2 } },
      worker: { ...server, entrypoint: worker },
      scheduler: server,
    };
    const file = join(directory.path, 'compose.yaml');
    await writeFile(file, JSON.stringify({ name: 'notes', services }));
    const writes: string[] = [];
    using _output = vi.spyOn(process.stdout, 'write').mockImplementation((text) => writes.push(String(text)) > 0);
    // The steps before the rollout wait for other programs, so a busy machine would use up their deadlines.
    using _clock = setInterval(() => {
      if (writes.some((text) => text.includes('Deploying revision'))) api.clock.advance(250);
    }, 5);
    await createProgram().parseAsync(['deploy', '-f', file, '--socket', api.socket, '--yes'], { from: 'user' });
    return finalScreen(writes)
      .replace(api.socket, 'production')
      .replace(/(?<=Files: )\S*compose/, 'compose')
      .replace(/(?<=took )[\d.]+ (ms|s|min)/, '12.3 s');
  }

  test('the first one, a routine release and a failed one', async () => {
    expectGoldenText('output-first-deployment', await deploy('busybox'));
    await deploy('alpine');
    const routine = await deploy('busybox');
    expectGoldenText('output-routine-release', routine);
    expect(routine.trimEnd().split('\n').length).toBeLessThanOrEqual(MAX_ROUTINE_LINES);
    expectGoldenText('output-failed-release', await deploy('busybox', { worker: "sh -c 'exit 3'" }));
  }, 60_000);
});

test('the status during and after a failover', () => {
  const world = new FailoverWorld();
  const status = () => {
    const manager = { view: () => world.view, storeNow: () => world.now, leader: () => undefined };
    const standbyResponses = new Map([
      [world.standby, { kind: 'inventory', inventory: world.inventory(1_000) } as const],
    ]);
    const environment = { now: 0, sha256: (text: string) => text };
    const options = { probes: undefined, own: undefined, permissions: undefined, accessWarnings: [] };
    return formatStatus(runToCompletion(assessCluster(manager, { ...options, standbyResponses, environment })));
  };
  const CopiedAt = world.now - 8_000;
  world.losePrimary();
  world.work(5);
  const screens = [status()];
  world.work(40);
  // The operations of this world copy nothing.
  const { Status, ...operation } = world.newestOperation;
  world.commit(putIfUnchanged('volumeOperation', { ...operation, Status: { ...Status, CopiedAt } }));
  screens.push(status());
  world.setState(world.primary, 'ready');
  world.work(5);
  expectGoldenText('output-failover', `${[...screens, status()].join('\n\n---\n\n')}\n`);
});
