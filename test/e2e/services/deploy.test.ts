import { spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { importImages } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

const BUNDLE = resolve('dist/ruche.mjs');
const SERVE = `'trap "exit 0" TERM; sleep 1000 & wait'`;

/** A file that both `docker stack deploy` and `ruche deploy` accept. */
const version3 = `
version: "3.8"
services:
  db:
    image: busybox
    command: [sh, -c, 'trap "exit 0" TERM; test -f /data/id || cat /proc/sys/kernel/random/uuid > /data/id; sleep 1000 & wait']
    volumes: [data:/data]
    secrets: [token]
    healthcheck: {test: test -f /data/id, interval: 1s}
volumes: {data: {}}
secrets: {token: {file: ./token}}
`;

function application({ version = 1, migration = 'true', image = 'busybox' }): string {
  return `
services:
  migrate:
    image: busybox
    command: [sh, -c, '${migration}']
    depends_on: {db: {condition: service_healthy}}
  web:
    image: ${image}
    command: [sh, -c, ${SERVE}]
    environment: {VERSION: "${version}"}
    configs: [page]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {replicas: 2, update_config: {order: start-first, parallelism: 0, monitor: 1s}}
configs: {page: {content: page ${version}}}
`;
}

let swarm: LabSwarm;
let directory: string;
/** The manager that the clients use. */
let host = 'node1';

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-deploy-'));
  await writeFile(join(directory, 'token'), 'hunter2');
  await writeFile(join(directory, 'db.yaml'), version3);
  swarm = await LabSwarm.up('ruche-deploy', { managers: 3, workers: 0 });
});
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true, force: true });
});

const address = () => ['-H', `unix://${swarm.socketOf(host)}`];
const docker = (...args: string[]) => succeed('docker', [...address(), ...args]);
const ruche = (...args: string[]) => run(process.execPath, [BUNDLE, ...args, ...address()]);
const tasksOf = (service: string) => docker('service', 'ps', '-q', '-f', 'desired-state=running', `shop_${service}`);

async function inside(service: string, script: string): Promise<string> {
  return succeed(process.execPath, [BUNDLE, 'exec', ...address(), `shop_${service}`, 'sh', '-c', script]);
}

const served = () => inside('web', 'echo "$VERSION, $(cat /page)"');

async function deployArguments(options: Parameters<typeof application>[0]): Promise<string[]> {
  await writeFile(join(directory, 'app.yaml'), application(options));
  return ['deploy', '--name', 'shop', ...['db.yaml', 'app.yaml'].flatMap((file) => ['-f', join(directory, file)])];
}

const deploy = async (options: Parameters<typeof application>[0]) => ruche(...(await deployArguments(options)));

test('adopts, deploys, rolls back and removes a stack, with a true exit status', async () => {
  await docker('stack', 'deploy', '-c', join(directory, 'db.yaml'), 'shop');
  const id = await waitFor('the database runs', () => inside('db', 'cat /data/id').catch(() => undefined));
  const [db, secrets] = [await tasksOf('db'), await docker('secret', 'ls', '-q')];
  expect(await deploy({})).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('Revision 2 of shop is running'),
  });
  expect([await served(), await tasksOf('db'), await docker('secret', 'ls', '-q')]).toEqual(['1, page 1', db, secrets]);
  expect(await deploy({})).toMatchObject({ status: 0, stdout: expect.stringContaining('unchanged') });

  const web = await tasksOf('web');
  const failedJob = await deploy({ version: 2, migration: 'echo no such table; exit 3' });
  expect(failedJob).toMatchObject({
    status: 1,
    stdout: expect.stringContaining('shop_migrate: task: non-zero exit (3)'),
  });
  expect(failedJob.stdout).toMatch(/\| no such table\n\n.*The stack is back at revision 2/s);
  const withBadImage = await deployArguments({ version: 2, image: 'localhost:1/missing' });
  expect(await ruche(...withBadImage)).toMatchObject({ status: 1, stderr: expect.stringContaining('image:shop_web') });
  const badImage = await ruche(...withBadImage, '--accept', 'image:shop_web');
  expect(badImage).toMatchObject({ status: 1, stdout: expect.stringMatching(/failed: shop_web: .*missing/) });
  expect([await served(), await tasksOf('web')]).toEqual(['1, page 1', web]);

  // The client and the leader are both killed while the migration runs.
  const leader = await swarm.leader();
  host = swarm.managers.find((manager) => manager !== leader) ?? '';
  const args = await deployArguments({ version: 2, migration: 'sleep 5' });
  const client = spawn(process.execPath, [BUNDLE, ...args, ...address()], { stdio: ['ignore', 'pipe', 'inherit'] });
  for await (const line of createInterface({ input: client.stdout })) if (line.startsWith('Deploying revision')) break;
  client.kill('SIGKILL');
  const waiting = ruche('stack', 'wait', 'shop');
  await waitFor('the migration runs', async () => /Running/.test(await docker('service', 'ps', 'shop_migrate')));
  await swarm.kill(leader);
  await swarm.start(leader);
  expect(await waiting).toMatchObject({ status: 0, stdout: expect.stringContaining('Revision 5 of shop is running') });
  expect(await served()).toBe('2, page 2');

  expect(await ruche('stack', 'rollback', 'shop')).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('A rollback does not run jobs'),
  });
  expect(await served()).toBe('1, page 1');
  const { stdout: history } = await ruche('stack', 'history', 'shop');
  expect(history).toMatch(/^1 .*adopted.*\n2 .*succeeded\n3 .*rolled back.*\n4 .*\n5 .*\n6\* .*to revision 2$/m);
  expect(await docker('stack', 'ls')).toMatch(/shop +3/);

  expect(await ruche('stack', 'rm', 'shop')).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('data stays'),
  });
  expect(await docker('service', 'ls', '-q')).toBe('');
  for (const kind of ['secret', 'config']) expect(await docker(kind, 'ls', '-q')).not.toBe('');
  expect((await deploy({})).status).toBe(0);
  expect(await inside('db', 'cat /data/id')).toBe(id);
  expect(await ruche('stack', 'rm', '--volumes', '--yes', 'shop')).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('Removed the volume shop_data'),
  });
  expect(JSON.parse((await ruche('stack', 'ls', '--json')).stdout)).toEqual([]);
});

test('deploys a tag that has moved, and keeps the log of a new service that is rolled back', async () => {
  const file = join(directory, 'blog.yaml');
  const web = `web: {image: blog:1, command: [sh, -c, ${SERVE}], deploy: {update_config: {monitor: 1s}}}`;
  const build = (version: number) =>
    importImages({ socket: swarm.socketOf(host) }, { 'blog:1': [`ENV VERSION=${version}`] });
  const deployBlog = (...flags: string[]) => ruche('deploy', '--name', 'blog', '-f', file, ...flags);
  await writeFile(file, `services: {${web}}`);
  await build(1);
  expect((await deployBlog()).status).toBe(0);
  await build(2);
  expect((await deployBlog('--dry-run')).stdout).toContain('blog:1 has moved');
  expect(JSON.parse((await deployBlog('--json')).stdout)).toMatchObject({
    Changes: [{ Action: 'update', Tasks: { Replaced: 1 } }],
    Deployment: { Revision: { Number: 2, State: 'succeeded' } },
  });
  expect(await succeed(process.execPath, [BUNDLE, 'exec', ...address(), 'blog_web', 'env'])).toContain('VERSION=2');

  const broken = `worker: {image: blog:1, restart: "no", command: [sh, -c, 'echo missing setting >&2; exit 1']}`;
  await writeFile(file, `services: {${web}, ${broken}}`);
  expect((await deployBlog('--detach')).status).toBe(0);
  await waitFor('the rollback ends', async () => /rolled back/.test((await ruche('stack', 'history', 'blog')).stdout));
  expect(await docker('service', 'ls', '-q', '-f', 'name=blog_worker')).toBe('');
  expect(await ruche('stack', 'wait', 'blog')).toMatchObject({
    status: 1,
    stdout: expect.stringContaining('| missing setting'),
  });
});
