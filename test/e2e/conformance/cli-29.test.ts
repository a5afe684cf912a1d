import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { run, succeed } from '../../support/command.ts';
import { installFromConda, requiresMicromamba } from '../../support/conda.ts';
import type { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, engineKinds, runUntilStopped } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';

/** Runs a command line that is split at spaces, followed by arguments that are not split. */
type Cli = (line: string, ...args: string[]) => Promise<string>;

async function checkContainers(docker: Cli, { directory }: Daemon): Promise<void> {
  expect(await docker('run --rm --network none busybox echo hello')).toBe('hello');
  await docker('run -d --name box --network none -v data:/data busybox', ...runUntilStopped());
  expect(await docker('ps --filter is-task=false')).toMatch(/busybox .* Up .* box$/);
  expect(await docker('ps --filter is-task=true -q')).toBe('');
  expect(await docker('inspect box --format {{.State.Status}}')).toBe('running');
  await expect.poll(() => docker('logs box')).toBe('started');
  await writeFile(join(directory, 'in'), 'copied');
  await docker('cp', join(directory, 'in'), 'box:/data/file');
  expect(await docker('exec box cat /data/file')).toBe('copied');
  await docker('cp box:/data/file', join(directory, 'out'));
  expect(await readFile(join(directory, 'out'), 'utf8')).toBe('copied');
  expect(await docker('top box')).toContain('sleep 86400');
  expect(await docker('stats --no-stream box')).toMatch(/box +\d/);
  for (const verb of ['pause', 'unpause', 'stop']) expect(await docker(`${verb} box`)).toBe('box');
  expect(await docker('wait box')).toBe('0');
  expect(await docker('system df -v')).toContain('box');
  expect(await docker('container prune -f')).toContain('Deleted Containers');
}

async function checkVolumesAndImages(docker: Cli, { directory }: Daemon): Promise<void> {
  expect(await docker('volume ls')).toMatch(/local +data/);
  expect(await docker('volume inspect data --format {{.Driver}}')).toBe('local');
  expect(await docker('volume rm data')).toBe('data');
  await docker('tag busybox copy:1');
  expect(await docker('images')).toMatch(/copy:1 +[0-9a-f]{12}/);
  expect(await docker('image inspect copy:1 --format {{.Os}}')).toBe('linux');
  expect(await docker('history copy:1')).toContain('Imported from');
  await docker('save copy:1 -o', join(directory, 'copy.tar'));
  expect(await docker('rmi copy:1')).toBe('Untagged: copy:1');
  expect(await docker('load -i', join(directory, 'copy.tar'))).toBe('Loaded image: copy:1');
  expect(await docker('system prune -f')).toContain('Total reclaimed space');
}

/** The groups of `cli-walk.sh` that decode most kinds of swarm objects and wait for no rollout. */
const SWARM_GROUPS = ['node', 'secret', 'config', 'network', 'logs', 'stack'];

describe.concurrent('Docker CLI 29', requiresMicromamba, () => {
  test.each(engineKinds)('runs everyday commands on the %s engine', async (engine) => {
    const cli = join(await installFromConda('docker-cli=29'), 'bin/docker');
    const { daemon, dispose } = await createDaemonFixture(engine, { network: await NetworkNamespace.create() });
    try {
      const env = { DOCKER_HOST: `unix://${daemon.socket}`, DOCKER_CONTEXT: '' };
      const docker: Cli = (line, ...args) => succeed(cli, [...line.split(' '), ...args], { env });
      expect(await docker('version --format {{.Client.Version}}/{{.Server.APIVersion}}')).toMatch(/^29\..*\/1\.51$/);
      expect(await docker('info')).toContain('Swarm: inactive');
      await checkContainers(docker, daemon);
      await checkVolumesAndImages(docker, daemon);
      // Ruche serves the swarm endpoints itself, so one engine is enough.
      if (engine !== 'embedded') return;
      const script = join(import.meta.dirname, '../../conformance/cli-walk.sh');
      const { status, stdout } = await run('bash', [script, ...SWARM_GROUPS], {
        env: { ...env, DOCKER: cli },
        timeoutMs: 400_000,
      });
      expect(status, stdout.replace(/^ok .*\n/gm, '')).toBe(0);
    } finally {
      await dispose();
    }
  });
});
