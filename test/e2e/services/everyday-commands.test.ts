// This test follows docs/guides/everyday-commands.md. The tests share one stack, and build on each other.
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { commandsOn } from '../../support/backups.ts';
import { run } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

const BUNDLE = resolve('dist/ruche.mjs');
const serve = (script: string) => `[sh, -c, 'trap "exit 0" TERM; ${script}; sleep 9999 & wait']`;
const EXTERNAL_PROJECT = `name: blog
services:
  web: {image: busybox, command: ${serve('true')}, secrets: [shared], configs: [shared], networks: [shared]}
secrets: {shared: {external: true}}
configs: {shared: {external: true}}
networks: {shared: {external: true}}
`;
/** The first run completes. Each later one fails after the monitor period, with its number as the exit code. */
const ONE_SHOT_PROJECT = `name: once
services:
  seed:
    image: busybox
    restart: "no"
    command: [sh, -c, 'echo >>/data/runs; n=$$(wc -l </data/runs); test $$n = 1 || { sleep 6; exit $$n; }']
    volumes: [data:/data]
    deploy: {update_config: {monitor: 1s}}
volumes: {data: {}}
`;
const PROJECT = `
name: shop
services:
  migrate: {image: busybox, command: [echo, migrated]}
  db:
    image: busybox
    command: ${serve('test -f /data/broken && exit 3; echo db started')}
    volumes: [data:/data]
    deploy: {update_config: {monitor: 1s}}
  web:
    image: busybox
    command: ${serve('echo web started')}
    ports: ["8080:80"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {update_config: {monitor: 1s}, placement: {max_replicas_per_node: 2}}
volumes: {data: {}}
`;

let swarm: LabSwarm;
let directory: string;

function tryRuche(line: string, from = directory, variables = {}) {
  const env = { ...variables, DOCKER_HOST: `unix://${swarm.socketOf('node1')}` };
  return run('env', ['-C', from, process.execPath, BUNDLE, ...line.split(' ')], { env });
}

async function ruche(line: string, from = directory): Promise<string> {
  const { status, stdout, stderr } = await tryRuche(line, from);
  expect(status, stdout + stderr).toBe(0);
  return stdout;
}

async function failure(line: string, from = directory): Promise<string> {
  const { status, stdout, stderr } = await tryRuche(line, from);
  expect(status, stdout + stderr).toBe(1);
  return stdout + stderr;
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-everyday-'));
  await writeFile(join(directory, 'compose.yaml'), PROJECT);
  swarm = await LabSwarm.up(`everyday-${process.pid}`, { managers: 1, workers: 0, heartbeat: 'long' });
  await ruche('deploy --yes');
});
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true, force: true });
});

test("commands know the stack in the project's directory, and only there", async () => {
  const tasks = /shop_db.1 +node1 +running.*\nshop_migrate.* complete.*\nshop_web.1 .*8080->80/;
  expect(await ruche('ps')).toMatch(tasks);
  expect(await ruche('ps', '/')).toMatch(tasks);
  expect((await ruche('logs --raw')).trim().split('\n').sort()).toEqual(['db started', 'migrated', 'web started']);
  expect(await ruche('logs --raw web')).toBe('web started\n');
  expect(await ruche('stack history')).toContain('succeeded');
  expect(await failure('logs', '/')).toContain('name a service');
  expect(await failure('scale web=2', '/')).toContain('Did you mean shop_web?');
  expect(await failure('ps --stack blog')).toContain('no services');
});

test('a clone in a directory with another name gets a hint', async () => {
  const clone = await mkdtemp(join(tmpdir(), 'ruche-clone-'));
  onTestFinished(() => rm(clone, { recursive: true }));
  await writeFile(join(clone, 'compose.yaml'), PROJECT.replace('name: shop', '').replace('8080', '8081'));
  expect(await ruche('deploy --dry-run', clone)).toContain('add "name: shop" to the Compose file');
  expect(await ruche('deploy --dry-run -p staging', clone)).not.toContain('name: shop');
  expect(await failure('ps', clone)).toContain('"name:"');
});

test('ps and logs accept the options of Compose', async () => {
  expect(await ruche('ps --format {{.Service}}:{{.State}}')).toBe('db:running\nmigrate:complete\nweb:running\n');
  expect(JSON.parse(await ruche('ps --format json web'))).toMatchObject({ Name: 'shop_web.1', Project: 'shop' });
  expect(await ruche('ps --format {{.Image}} web')).toMatch(/^busybox\S*\n$/);
  expect(await failure('ps --format yaml')).toContain('Use table, json or a template');
  const withColors = async (line: string) => (await tryRuche(line, directory, { FORCE_COLOR: '1' })).stdout;
  expect(await withColors('logs --tail 1 web')).toContain('\x1b[2m');
  expect(await withColors('logs --tail all --no-color web')).toMatch(/^\d.* \| web started\n$/);
});

test("a promotion gives clients the node's SSH address, which is the public one behind a NAT", async () => {
  await ruche('endpoint enable');
  await ruche('node update --label-add ruche.ssh=root@203.0.113.7:2222 node1');
  await ruche('node update --role manager node1');
  expect(JSON.parse(await ruche('endpoint status --json')).Names).toEqual(['203.0.113.7']);
  await ruche('node update --label-rm ruche.ssh node1');
});

test('a node is updated only if all names exist, and a harmful drain needs confirmation', async () => {
  const node = async () => JSON.parse(await ruche('node ls --json'))[0];
  await ruche('node update --label-add zone=a --label-add ssd --availability pause node1');
  expect(await node()).toMatchObject({ Labels: { zone: 'a', ssd: '' }, Availability: 'pause' });
  await ruche('node update --label-rm ssd --availability active node1');
  expect(await failure('node update --label-add zone=b node1 missing')).toContain('not found');
  expect(await failure('node update --label-rm ssd node1')).toContain('has no label ssd');
  expect(await failure('node update --role worker node1')).toContain('last manager');
  expect(await failure('node update --availability drain node1')).toMatch(/shop_db stops and cannot move.*--yes/s);
  const { Labels, Availability } = await node();
  expect([Labels, Availability]).toEqual([{ zone: 'a' }, 'active']);
});

test('a restart replaces the tasks, keeps the data, and runs no job', async () => {
  await ruche('exec -n db touch /data/kept');
  const before = (await ruche('ps -q')).trim().split('\n');
  expect(await failure('restart')).toContain('Restart shop_db, shop_web?');
  await ruche('restart --yes');
  const after = await ruche('ps -q');
  expect(before.map((id) => after.includes(id))).toEqual([false, true, false]);
  expect(await ruche('exec -n db ls /data')).toBe('kept\n');
});

test('scaling waits for the replicas, and says why one is missing', async () => {
  expect(await failure('scale web=2 migrate=2')).toContain('replicated-job');
  expect(await ruche('scale web=2')).toContain('2/2 ready');
  expect(await failure('scale web=3 --timeout 5s')).toMatch(/2\/3 ready \(.*replicas/);
  await ruche('scale web=0');
  expect(await ruche('ps web')).toContain('no tasks');
  await ruche('deploy --yes');
  expect(await ruche('ps web')).toMatch(/shop_web.1 +node1 +running/);
});

test('scaling asks before it gives a volume more writers, and changes no service until then', async () => {
  expect(await failure('scale web=2 db=2')).toMatch(/will all write to shop_data.*--yes/s);
  expect(await ruche('ps')).not.toMatch(/shop_\w+\.2 +node1 +running/);
  expect(JSON.parse(await ruche('volume inspect data'))).toMatchObject([{ Replicas: ['shop_db.1'] }]);
});

test('a job that is named runs again', async () => {
  expect(await failure('restart migrate')).toContain('Run shop_migrate again');
  expect(await ruche('restart migrate --yes')).toMatch(/shop_migrate +completed +1\/1/);
});

test('the restart of a one-shot service reports a late failure, also when it is retried', async () => {
  const project = await mkdtemp(join(directory, 'once-'));
  onTestFinished(() => rm(project, { recursive: true }));
  await writeFile(join(project, 'compose.yaml'), ONE_SHOT_PROJECT);
  await ruche('deploy --yes', project);
  await expect.poll(() => ruche('ps', project)).toContain('complete');

  expect(await failure('restart seed --yes', project)).toContain('exit (2)');
  expect(await failure('restart seed --yes', project)).toContain('exit (3)');
  await ruche('stack rm once --yes --volumes', project);
});

test('a failed restart spares the remaining services', async () => {
  await ruche('exec -n db touch /data/broken');
  expect(await failure('restart db web')).toMatch(/Not restarted: shop_web.*ruche explain shop_db/s);
  await expect.poll(() => ruche('ps db')).toContain('exit (3)');
  await ruche('scale --detach db=0');
});

test('lists the nodes, and changes the settings of the cluster', async () => {
  expect(await ruche('node list')).toMatch(/node1 +ready +active +manager \(leader\)/);
  const inspect = async () => JSON.parse(await ruche('cluster inspect')).Spec;
  const before = await inspect();
  await ruche('cluster update --label-add ruche.eviction.pause=2m --slow-follower-entries 7');
  expect((await inspect()).Labels['ruche.eviction.pause']).toBe('2m');
  expect(await failure('cluster update --label-add ruche.eviction.puase=2m')).toContain('ruche.eviction.pause');
  await ruche('cluster update --label-rm ruche.eviction.pause');
  expect(await inspect()).toEqual({ ...before, Raft: { ...before.Raft, LogEntriesForSlowFollowers: 7 } });
});

test('lists have commands of their own, and an unknown command does nothing', async () => {
  expect(await ruche('volume ls -q')).toBe('shop_data\n');
  expect(await ruche('volume history')).toContain('PHASE');
  expect(await ruche('backup ls')).toMatch(/shop_data +node1 +no backup/);
  expect(await failure('volume restore data --snapshot latest')).toContain('no backup repository');
  expect(await failure('backup lss')).toContain("unknown command 'lss'");
  expect(await failure('service rm shop_web')).toContain('docker service rm shop_web');
  expect(await readdir(directory)).toEqual(['compose.yaml']);
});

test('creates, lists and removes what a project marks as external', async () => {
  const external = await mkdtemp(join(directory, 'external-'));
  await writeFile(join(external, 'external.yaml'), EXTERNAL_PROJECT);
  expect(await failure('deploy --yes -f external.yaml', external)).toMatch(/ruche \w+ create/);
  const creations = {
    secret: 'create shared external.yaml',
    config: 'create shared external.yaml',
    network: 'create shared',
  };
  for (const [kind, creation] of Object.entries(creations)) {
    await ruche(`${kind} ${creation}`, external);
    expect(await ruche(`${kind} ls`)).toMatch(/^shared +\d{4}-/m);
  }
  await ruche('deploy --yes -f external.yaml', external);
  expect(await ruche('exec blog_web cat /run/secrets/shared', '/')).toBe(EXTERNAL_PROJECT);
  for (const kind of Object.keys(creations)) expect(await failure(`${kind} rm shared`)).toContain('in use');
  await ruche('stack rm --yes blog');
  for (const kind of Object.keys(creations)) {
    await ruche(`${kind} rm shared`);
    expect(await failure(`${kind} rm shared`)).toContain(`ruche ${kind} ls`);
  }
});

test('prints the link to the dashboard, or says how to turn it on', async () => {
  await ruche('endpoint disable');
  expect(await failure('dashboard')).toContain('ruche endpoint enable');
  await ruche('endpoint enable');
  expect(await ruche('dashboard')).toMatch(/^https:\/\/[\w.]+:2378\/ui\/\n$/);
});

test("a removal without a name asks before it takes the project's stack", async () => {
  expect(await failure('stack rm', '/')).toContain('name a stack');
  expect(await failure('stack rm')).toMatch(/Remove the stack shop\?.*--yes/s);
  expect(await failure('stack rm --volumes --yes')).toContain('name the stack');
  expect(await ruche('stack rm --yes')).toMatch(/The stack shop is removed.\nThe volume shop_data stays/);
});

test('a removal names a network that another service still uses', async () => {
  await ruche('deploy --yes -p blog migrate');
  const { docker } = commandsOn(() => swarm.socketOf('node1'));
  await docker('service create -d --no-resolve-image --replicas 0 --network blog_default busybox');
  expect(await ruche('stack rm blog')).toContain('The network blog_default stays.');
});
