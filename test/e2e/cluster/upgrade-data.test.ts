import { once } from 'node:events';
import { chmod, mkdir, mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test } from 'vitest';
import { version } from '../../../src/cli/shared/version.ts';
import { LEVEL_0_7, LEVEL_0_8 } from '../../../src/model/index.ts';
import { commandsOn, requiresRestic } from '../../support/backups.ts';
import { importImages } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { writeProjectFile } from '../../support/compose/project-directory.ts';
import { setHeartbeat } from '../../support/heartbeat.ts';
import { buildPreviousRelease, withRelease } from '../../support/previous-release.ts';
import { runningTaskIds, startOldCluster } from '../../support/upgrade-lab.ts';

const PLUGINS = '/run/docker/plugins';
const DRIVER = `ruche-shared${process.pid}`;
const IDLE = { image: 'app:1', command: 'sleep 86400', stop_signal: 'KILL' };

/** Serves a volume plugin with one volume, `shared`, which is the same directory on all hosts. */
async function serveNetworkVolume(Mountpoint: string): Promise<void> {
  for (const path of [PLUGINS, Mountpoint]) await mkdir(path, { recursive: true });
  await chmod(Mountpoint, 0o777);
  const found = { Implements: ['VolumeDriver'], Capabilities: { Scope: 'global' }, Mountpoint, Volume: { Mountpoint } };
  const server = createServer(async (request, response) => {
    const { Name = 'shared' } = JSON.parse((await text(request)) || '{}') ?? {};
    response.end(JSON.stringify(Name === 'shared' ? found : { Err: 'no such volume' }));
  });
  await once(server.listen(`${PLUGINS}/${DRIVER}.sock`), 'listening');
  onTestFinished(() => void server.close());
}

/** Returns a file with each situation whose default has changed. The arguments are further labels. */
function composeFile(ofHostPath = {}, ofDump = {}, protection = {}): string {
  const dump = { 'ruche.backup.command': 'cat /data/row', ...ofDump };
  return JSON.stringify({
    name: 'shop',
    'x-ruche': { backup: '@yearly', ...protection },
    services: {
      web: { ...IDLE, volumes: ['uploads:/data'], deploy: { replicas: 2 } },
      path: { ...IDLE, volumes: ['/srv/shop:/data'], deploy: { labels: ofHostPath } },
      dump: { ...IDLE, volumes: ['dumped:/data'], deploy: { labels: dump } },
      notes: { ...IDLE, volumes: ['notes:/data'] },
      file: { ...IDLE, volumes: ['./users.json:/users.json'] },
      job: { ...IDLE, deploy: { mode: 'replicated-job', labels: { 'ruche.cron.schedule': '@yearly' } } },
    },
    volumes: { uploads: {}, dumped: {}, notes: {} },
  });
}

describe('data that has the defaults of version 0.6.0', withRelease('0.6.0'), () => {
  test('stays with its tasks in an upgrade, and the next deployment names each choice', requiresRestic, async () => {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-upgrade-'));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    await chmod(directory, 0o755);
    await serveNetworkVolume(join(directory, 'storage'));
    const oldRelease = { version: '0.6.0', program: await buildPreviousRelease('0.6.0') };
    const previousRelease = { version: '0.7.0', program: await buildPreviousRelease('0.7.0') };
    const newRelease = { version, program: resolve('dist/ruche.mjs') };
    const { swarm, install, featureLevel } = await startOldCluster(oldRelease, newRelease, 3, 0);
    const socket = swarm.socketOf('node1');
    const { ruche, tryRuche, docker, runningTask, snapshots } = commandsOn(() => socket);
    const oldRuche = (line: string) =>
      succeed(process.execPath, [oldRelease.program, ...line.split(' ')], { env: { DOCKER_HOST: `unix://${socket}` } });
    const inside = (task: string, script: string) => ruche(`exec -n ${task} sh -c`, [script]);
    const deploy = (file: string) =>
      `deploy --yes --pull never -f ${writeProjectFile(directory, 'shop/compose.yaml', file)}`;
    const create = async (name: string, mount: string) => {
      const options = `--name ${name} --stop-signal KILL --mount ${mount},dst=/data`;
      await docker(`service create -d --no-resolve-image ${options} app:1 sleep 86400`);
      return await runningTask(name);
    };

    await setHeartbeat(socket, 'long');
    await importImages({ socket }, { 'app:1': [] });
    const passwordFile = writeProjectFile(directory, 'password', 'sesame');
    await oldRuche(`backup repository set ${directory}/repository --password-file ${passwordFile}`);
    writeProjectFile(directory, 'shop/users.json', 'admin\n');
    await oldRuche(deploy(composeFile()));
    await oldRuche('cron run shop_job --detach');
    await expect.poll(() => docker('service ps shop_job --format {{.CurrentState}}')).toContain('Running');
    const { node: home } = await create('db', 'src=db');
    await create('writer', `src=shared,volume-driver=${DRIVER}`);
    const withData = ['db', 'writer', 'shop_web.1', 'shop_web.2', 'shop_path', 'shop_dump'];
    for (const task of withData) await inside(task, `echo ${task} > /data/row`);
    await inside('shop_file', 'echo alice >> /users.json');
    const rows = () => Promise.all(withData.map((task) => inside(task, 'cat /data/row')));
    expect(await rows()).toEqual(withData);

    const tasks = await runningTaskIds(swarm);
    for (const host of swarm.hosts) await install(previousRelease, host);
    await expect.poll(featureLevel).toBe(LEVEL_0_7);
    for (const host of swarm.hosts) await install(newRelease, host);
    await expect.poll(featureLevel).toBe(LEVEL_0_8);

    await ruche('backup now shop_dump');
    expect((await snapshots('shop_dump')).map(({ Kind }) => Kind)).toEqual(['dump']);
    const refused = await tryRuche(deploy(composeFile()));
    expect(refused.status).toBe(1);
    for (const line of ['/srv/shop', 'ruche.backup.schedule: "off"', 'ruche.backup.dump-only', 'snapshots: off'])
      expect(refused.stderr).toContain(line);
    expect(await inside('shop_file', 'tail -n 1 /users.json')).toBe('alice');
    expect(await runningTaskIds(swarm)).toEqual(tasks);

    const { id: withCopy } = await runningTask('shop_file');
    const choices = [{ 'ruche.backup.schedule': 'off' }, { 'ruche.backup.dump-only': 'true' }, { snapshots: 'off' }];
    expect(await ruche(deploy(composeFile(...choices)))).toContain('/users.json becomes read-only');
    expect(await runningTaskIds(swarm)).toEqual(expect.arrayContaining(tasks.filter((id) => id !== withCopy)));
    expect(await rows()).toEqual(withData);

    await docker(`node update --availability drain ${home}`);
    await expect.poll(() => docker('service ps db --no-trunc --format {{.Error}}')).toMatch(/waiting for/);
  });
});
