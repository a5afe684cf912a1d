// Runs the commands in the READMEs of the examples. The other examples need the registry of the first one.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { succeed } from '../../support/command.ts';
import { installFromConda, requiresMicromamba } from '../../support/conda.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresPostgres } from '../../support/postgres.ts';

/** A block of commands, and optionally a part of the last command's output. */
const STEP = /```sh\n(.*?)\n```(?:\n\n```text\n(.*?)\n```)?/gs;

// Debian's docker CLI is too old for `stack deploy --detach` and for jobs in stack files.
describe('the README of the example', requiresMicromamba, () => {
  let swarm: LabSwarm;
  let directory: string;
  let searchPath: string;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-examples-'));
    const launcher = `#!/bin/sh\nexec "${process.execPath}" "${resolve('dist/ruche.mjs')}" "$@"\n`;
    await writeFile(join(directory, 'ruche'), launcher, { mode: 0o755 });
    const prefixes = [await installFromConda('docker-cli=29'), await installFromConda('traefik=3')];
    searchPath = [directory, ...prefixes.map((prefix) => join(prefix, 'bin')), process.env.PATH].join(':');
    swarm = await LabSwarm.up(
      `examples-${process.pid}`,
      { managers: 1, workers: 1 },
      '--separate-images',
      '--daemon-config=examples/monitoring/daemon.json',
    );
  });

  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true });
  });

  async function follow(example: string, afterFirstStep?: (shell: Shell) => Promise<void>): Promise<void> {
    const env = {
      DOCKER_BUILDKIT: '0',
      DOCKER_CONFIG: directory,
      DOCKER_CONTEXT: '',
      DOCKER_HOST: `unix://${swarm.socketOf('node1')}`,
      PATH: searchPath,
      TMPDIR: directory,
      no_proxy: '*',
    };
    const command = [`--chdir=examples/${example}`, ...swarm.nsenterPrefix('node1'), 'sh', '-ec'];
    const shell = (script: string) => succeed('env', [...command, script], { env, timeoutMs: 300_000 });
    const steps = [...(await readFile(`examples/${example}/README.md`, 'utf8')).matchAll(STEP)];
    expect(steps.filter(([, , output]) => output !== undefined)).not.toEqual([]);
    for (const [index, [, script = '', output]] of steps.entries()) {
      const lines = script.replaceAll(/^ruche lab \w+/gm, `$& --lab ${swarm.lab.name}`).split('\n');
      const query = output === undefined ? undefined : lines.pop();
      await shell(lines.join('\n'));
      if (query !== undefined) await expect.poll(() => shell(query), { interval: 500 }).toContain(output);
      if (index === 0) await afterFirstStep?.(shell);
    }
  }

  test('registry builds, pushes and deploys an image', () => follow('registry'));
  test('dockercoins scales, updates and rolls back', () => follow('dockercoins'));
  test('logging collects the logs of all nodes, also after an outage', async ({ onTestFinished }) => {
    // This example needs its own lab, because it changes the log driver of every container.
    const shared = swarm;
    const own = await LabSwarm.up(
      `logging-${process.pid}`,
      { managers: 1, workers: 1 },
      '--separate-images',
      '--daemon-config=examples/logging/daemon.json',
    );
    swarm = own;
    onTestFinished(() => {
      swarm = shared;
      return own.down();
    });
    await follow('logging');
  });
  test('traefik routes by host name', () => follow('traefik'));
  test('postgres keeps its data and restores a backup', requiresPostgres, () => follow('postgres'));
  test('monitoring has data for every panel, and alerts when a node dies', () => follow('monitoring', checkQueries));
});

type Shell = (script: string) => Promise<string>;

/** Runs the queries of the Grafana dashboard, and checks that Prometheus evaluates the rules of the monitoring guide. */
async function checkQueries(shell: Shell): Promise<void> {
  const get = async (path: string) => JSON.parse(await shell(`curl -fsS '127.0.0.1:9090/api/v1/${path}'`)).data;
  const series = (query: string) =>
    expect.poll(async () => (await get(`query?${new URLSearchParams({ query })}`)).result, {
      message: query,
      interval: 500,
    });
  const dashboard: { panels: Array<{ targets: Array<{ expr: string }> }> } = JSON.parse(
    await shell('cat grafana.json'),
  );
  await series('up == 1').toHaveLength(2);
  for (const { expr } of dashboard.panels.flatMap(({ targets }) => targets))
    await series(expr.replaceAll('$service', '.+').replaceAll('$__rate_interval', '1m')).not.toEqual([]);

  const rules = (await shell('cat alerts.yml')).match(/(?<=expr: ).+/g) ?? expect.unreachable();
  await expect
    .poll(async () => (await get('rules')).groups[0].rules)
    .toMatchObject(rules.map(() => ({ health: 'ok' })));
}
