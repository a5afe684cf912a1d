import { spawn } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { FoundLine } from '../../../src/contract/index.ts';
import { hostPaths } from '../../../src/lab/index.ts';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import { findByArgument } from '../../../src/os/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { readIfExists } from '../../support/leftovers.ts';

const WAIT_MS = 90_000;

describe('ruche logs on a manager, a worker, and a worker with a Docker Engine', requiresDockerd, () => {
  let swarm: LabSwarm;
  const connection = () => ['--socket', swarm.socketOf('node1')];
  const docker = (...args: string[]) => succeed('docker', ['-H', `unix://${swarm.socketOf('node1')}`, ...args]);
  const logs = (...args: string[]) => run(process.execPath, ['dist/ruche.mjs', 'logs', ...args, ...connection()]);
  /** Returns `NODE TEXT` for each line of a complete search. */
  const found = async (...args: string[]) => {
    const { status, stdout, stderr } = await logs('--json', ...args);
    expect(status, stderr).toBe(0);
    const lines = stdout.split('\n').flatMap((line): FoundLine[] => (line === '' ? [] : [JSON.parse(line)]));
    expect(lines.map(({ Time }) => Time)).toEqual(lines.map(({ Time }) => Time).sort());
    return lines.map(({ Node, Text }) => `${Node} ${Text}`);
  };
  const create = (name: string, script: string, ...flags: string[]) =>
    docker(
      ...['service', 'create', '-d', '--no-resolve-image', '--stop-signal', 'KILL', '--name', name, ...flags],
      ...['--update-monitor', '1ms', '--update-parallelism', '0', 'busybox', 'sh', '-c', script],
    );
  const waitForLines = (count: number, ...args: string[]) =>
    waitFor(
      `${args.join(' ')} has ${count} lines`,
      async () => (await logs(...args)).stdout.split('\n').length > count,
      WAIT_MS,
    );
  const remove = async (name: string) => {
    await docker('service', 'rm', name);
    const filters = encodeURIComponent(JSON.stringify({ label: [`com.docker.swarm.service.name=${name}`] }));
    const isGone = async (host: string) =>
      ((await apiCallOk(swarm.socketOf(host), 'GET', `/containers/json?all=1&filters=${filters}`)) as []).length === 0;
    for (const host of swarm.hosts) await waitFor(`${host} has removed ${name}`, () => isGone(host), WAIT_MS);
  };
  const onAllNodes = (text: string) => swarm.hosts.map((host) => `${host} ${text}`);

  beforeAll(async () => {
    swarm = await LabSwarm.up('pastlogs', { managers: 1, workers: 2 });
    await swarm.switchToDockerEngine('node3');
    await docker('swarm', 'update', '--task-history-limit', '0');
  });
  afterAll(() => swarm?.down());

  test('finds the lines of tasks that updates have replaced', async () => {
    // The long line is split into fragments on both engines.
    const script = 'echo "version $V"; (head -c 16380 /dev/zero | tr "\\0" x; echo "needle é $V") >&2; sleep 999';
    await create('web', script, '--mode', 'global', '-e', 'V=1');
    await waitForLines(6, 'web');
    const between = new Date().toISOString();
    for (const version of [2, 3]) {
      await docker('service', 'update', '-d', '--env-add', `V=${version}`, 'web');
      await waitForLines(6 * version, 'web');
    }
    const versions = async (...args: string[]) => (await found('web', '--grep', '^version', ...args)).sort();
    expect(await versions()).toHaveLength(9);
    expect(await versions('--previous')).toEqual(onAllNodes('version 2'));
    expect(await versions('--until', between)).toEqual(onAllNodes('version 1'));
    expect(await versions('--since', between)).toHaveLength(6);
    expect(await versions('--tail', '3')).toEqual(onAllNodes('version 3'));
    const long = await found('web', '-i', '--grep', 'XNEEDLE É [13]$');
    expect(long.sort()).toEqual(
      [1, 3].flatMap((version) => onAllNodes(`${'x'.repeat(16_380)}needle é ${version}`)).sort(),
    );
    expect((await logs('web', '-g', 'version', '-n', '1')).stdout).toMatch(/^\S{24} web\.\w{8}@node\d \| version 3\n$/);
  });

  test('keeps them after the service is removed and the daemons restart', async () => {
    const before = await found('web');
    await remove('web');
    for (const host of ['node1', 'node2']) await swarm.kill(host);
    await swarm.start('node1', 'node2');
    await waitFor('all nodes answer', async () => (await logs('web')).status === 0, WAIT_MS);
    expect(await found('web')).toEqual(before);
    expect(await logs('absent')).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('service absent not found'),
    });
  });

  test('follows new tasks and a restarting node without losing or repeating a line', async () => {
    await create(
      'counter',
      'i=0; while :; do i=$((i+1)); echo "n $i"; echo noise; sleep 0.1; done',
      '--mode',
      'global',
    );
    await waitForLines(10, 'counter');
    const args = ['dist/ruche.mjs', 'logs', 'counter', '-f', '--json', '--grep', '^n \\d', ...connection()];
    const child = spawn(process.execPath, args);
    onTestFinished(() => void child.kill());
    const output = { stdout: '', stderr: '' };
    child.stdout.on('data', (chunk) => (output.stdout += chunk));
    child.stderr.on('data', (chunk) => (output.stderr += chunk));
    const parse = (text: string) =>
      text
        .split('\n')
        .slice(0, -1)
        .map((line): FoundLine => JSON.parse(line));
    const byTask = (text: string) => Map.groupBy(parse(text), ({ TaskID }) => TaskID);
    await waitFor('three tasks are followed', async () => byTask(output.stdout).size === 3, WAIT_MS);
    await docker('service', 'update', '-d', '--force', 'counter');
    await waitFor('their replacements are followed', async () => byTask(output.stdout).size === 6, WAIT_MS);

    await swarm.kill('node2');
    await waitFor('the node is reported', async () => output.stderr.includes('node node2 may be missing'), WAIT_MS);
    const partial = await logs('counter', '-n', '50');
    expect(partial).toMatchObject({
      status: 2,
      stderr: expect.stringContaining('lines from node node2 may be missing'),
    });
    expect(partial.stdout).toContain('@node3');
    await swarm.start('node2');
    await waitFor('the node is back', async () => output.stderr.includes('node2 is responding again'), WAIT_MS);

    // The command continues by itself when its manager is back.
    await swarm.kill('node1');
    await waitFor('the command waits', async () => output.stderr.includes('Waiting for the manager'), WAIT_MS);
    await swarm.start('node1');
    await waitFor('all nodes answer', async () => (await logs('counter', '-n', '1')).status === 0, WAIT_MS);

    await remove('counter');
    const complete = byTask((await logs('counter', '--json', '--grep', '^n \\d')).stdout);
    await expect.poll(() => byTask(output.stdout)).toEqual(complete);
  });

  test('says when the start of a log is gone', async () => {
    const script = 'for i in $(seq 0 11); do seq $((i * 1000 + 1)) $((i * 1000 + 1000)); sleep 0.1; done; sleep 999';
    const rotation = ['--log-driver', 'json-file', '--log-opt', 'max-size=100k', '--log-opt', 'max-file=2'];
    await create('rotated', script, '--constraint', 'node.hostname==node2', ...rotation);
    await create('copied', script, '--constraint', 'node.hostname==node3');
    for (const name of ['rotated', 'copied']) {
      await waitForLines(1, name, '--grep', '^12000$');
      await remove(name);
      const { status, stdout, stderr } = await logs(name, '--grep', '^1$');
      expect({ status, stdout }).toEqual({ status: 2, stdout: '' });
      const [, before = ''] = /its lines before (\S+) were deleted/.exec(stderr) ?? [];
      expect((await found(name, '--since', before)).at(-1)).toMatch(/ 12000$/);
      expect(await found(name, '--tail', '2')).toHaveLength(2);
    }
  });

  test('reports a log that a node fails to keep, in the search and in the status', async () => {
    const directory = join(hostPaths(swarm.lab, { name: 'node2' }).state, 'task-logs');
    await create('unlucky', 'echo line; sleep 999', '--constraint', 'node.hostname==node2');
    await waitForLines(1, 'unlucky');
    mkdirSync(directory, { recursive: true });
    renameSync(directory, `${directory}.away`);
    writeFileSync(directory, '');
    await remove('unlucky');
    rmSync(directory);
    renameSync(`${directory}.away`, directory);
    expect(await logs('unlucky')).toMatchObject({ status: 2, stderr: expect.stringContaining('could not be kept') });
    const status = async () => (await run(process.execPath, ['dist/ruche.mjs', 'status', ...connection()])).stdout;
    await expect.poll(status, { timeout: WAIT_MS, interval: 2_000 }).toContain('were not kept on node2 (EEXIST');
  });

  test('ends a search whose pattern never finishes, and serves other requests meanwhile', async () => {
    await create('slow', `echo ${'a'.repeat(80)}!; sleep 999`, '--constraint', 'node.hostname==node1');
    await waitForLines(1, 'slow');
    let hasEnded = false;
    const search = logs('slow', '--grep', '^(a+)+$').finally(() => (hasEnded = true));
    const hasHelper = async () => (await findByArgument('ruche-log-search')).length > 0;
    await waitFor('the OOM killer would pick the helper first', async () => {
      const scoreOf = (pid: number) => readIfExists(() => readFileSync(`/proc/${pid}/oom_score_adj`, 'utf8'));
      return (await findByArgument('ruche-log-search')).some((pid) => scoreOf(pid) === '1000\n');
    });
    expect(await docker('service', 'ls', '--format', '{{.Name}}')).toContain('slow');
    expect(hasEnded).toBe(false);
    expect(await search).toMatchObject({ status: 2, stderr: expect.stringContaining('the pattern takes too long') });
    await waitFor('the helper is gone', async () => !(await hasHelper()));
  });

  test("shows a user nothing of another stack's logs after a name is reused", async () => {
    const ruche = (...args: string[]) => succeed(process.execPath, ['dist/ruche.mjs', ...args, ...connection()]);
    await ruche('endpoint', 'enable');
    const search = async (stack: string) => {
      const post = (path: string, body: object) =>
        apiCallOk(swarm.socketOf('node1'), 'POST', `/ruche/v1/${path}`, body);
      await post('users', { Name: stack, Grants: [{ Role: 'viewer', Stack: stack }] });
      const { Token } = (await post('credentials', { Name: 'test', User: stack, TTLSeconds: 600 })) as {
        Token: string;
      };
      const url = `https://${labHostAddress(swarm.lab, { name: 'node1' })}:2378/ruche/v1/logs?service=shared`;
      return succeed('curl', ['-sk', '--noproxy', '*', '-H', `Authorization: Bearer ${Token}`, url]);
    };
    for (const [index, stack] of ['shop', 'blog'].entries()) {
      // The label of the container must not count.
      const labels = [
        '--label',
        `com.docker.stack.namespace=${stack}`,
        '--container-label',
        'com.docker.stack.namespace=other',
      ];
      await create('shared', `echo private to ${stack}; sleep 999`, ...labels);
      await waitForLines(index + 1, 'shared');
      if (stack === 'shop') await remove('shared');
    }
    for (const stack of ['shop', 'blog'])
      expect((await search(stack)).match(/private to \w+/g)).toEqual([`private to ${stack}`]);
    expect(await search('other')).toContain('service shared not found');
  });

  test('deletes the logs of a node that leaves', async () => {
    const directory = join(hostPaths(swarm.lab, { name: 'node2' }).state, 'task-logs');
    expect(readdirSync(directory)).not.toEqual([]);
    await swarm.leave('node2');
    expect(readdirSync(directory)).toEqual([]);
  });
});
