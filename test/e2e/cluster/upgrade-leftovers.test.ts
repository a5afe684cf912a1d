import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { version } from '../../../src/cli/shared/version.ts';
import type { ClusterVolumes } from '../../../src/contract/index.ts';
import { labHostAddress } from '../../../src/lab/index.ts';
import { LEVEL_0_7, LEVEL_0_8 } from '../../../src/model/index.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { importImages } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { writeProjectFile } from '../../support/compose/project-directory.ts';
import { buildPreviousRelease, nodeOf, withRelease } from '../../support/previous-release.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';
import { runningTaskIds, startOldCluster } from '../../support/upgrade-lab.ts';

const DATABASE_PORT = 15_432;
const ADMIN_PORT = 13_000;
const OVERRIDE_PORT = 13_001;
const POLL = { timeout: OPERATION_TIMEOUT_MS, interval: 1_000 };
const LONG = { timeout: 900_000 };

const composeFile = (page: string) => `name: shop
services:
  db:
    image: app:1
    command: sh -c 'echo -n ${page} > /index.html; exec httpd -f -p 5432 -h /'
    stop_signal: KILL
    ports: ["${DATABASE_PORT}:5432"]
    volumes: [data:/data]
    deploy:
      labels: {ruche.volume.standby: 2s}
  admin:
    image: app:1
    command: sh -c 'echo -n ${page} > /index.html; exec httpd -f -p 3000 -h /'
    stop_signal: KILL
    ports: ["${ADMIN_PORT}:3000"]
    deploy:
      labels: {ruche.http.host: admin.test, ruche.http.port: "3000", ruche.http.allow: 192.0.2.0/24}
volumes:
  data:
`;
const OVERRIDE_FILE = `services: {admin: {ports: ["${OVERRIDE_PORT}:3000"]}}`;

describe('a stack of version 0.6.0 with the leftovers of a laptop', { ...withRelease('0.6.0'), ...LONG }, () => {
  test('keeps its ports in an upgrade, a rollback, a restore and a failover', requiresBtrfs, async () => {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-upgrade-'));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    const oldRelease = { version: '0.6.0', program: await buildPreviousRelease('0.6.0') };
    const previousRelease = { version: '0.7.0', program: await buildPreviousRelease('0.7.0') };
    const newRelease = { version, program: resolve('dist/ruche.mjs') };
    const { swarm, runLab, install, featureLevel } = await startOldCluster(oldRelease, newRelease, 3, 0);
    let gateway = 'node1';
    const { ruche, tryRuche, runningTask } = commandsOn(() => swarm.socketOf(gateway));
    const inProject = ({ program }: typeof oldRelease, line: string) =>
      succeed('env', ['-C', directory, nodeOf(program), program, ...line.split(' ')], {
        env: { DOCKER_HOST: `unix://${swarm.socketOf(gateway)}` },
        timeoutMs: OPERATION_TIMEOUT_MS,
      });
    const page = async (port: number) => {
      const response = await fetch(`http://${labHostAddress(swarm.lab, { name: gateway })}:${port}`);
      return await response.text();
    };
    const pages = () => Promise.all([DATABASE_PORT, ADMIN_PORT, OVERRIDE_PORT].map(page));
    const standby = async () => {
      const listing: ClusterVolumes = JSON.parse((await tryRuche('volume ls --json --no-size')).stdout);
      return listing.Volumes.find(({ Services }) => Services.length > 0)?.Standby;
    };
    const deploy = 'deploy --yes --pull never';

    await importImages({ socket: swarm.socketOf(gateway) }, { 'app:1': [] });
    await succeed('git', ['init', '--quiet', directory]);
    writeProjectFile(directory, '.gitignore', 'compose.override.yaml\n');
    writeProjectFile(directory, 'compose.override.yaml', OVERRIDE_FILE);
    await inProject(oldRelease, 'ingress enable');
    for (const release of ['one', 'two']) {
      writeProjectFile(directory, 'compose.yaml', composeFile(release));
      await inProject(oldRelease, deploy);
    }
    await ruche('exec -n shop_db sh -c', ['echo saved > /data/row']);
    const snapshot = await inProject(oldRelease, 'volume snapshot create --quiet shop_db');

    const tasks = await runningTaskIds(swarm);
    for (const host of swarm.hosts) await install(previousRelease, host);
    await expect.poll(featureLevel).toBe(LEVEL_0_7);
    for (const host of swarm.hosts) await install(newRelease, host);
    await expect.poll(featureLevel, POLL).toBe(LEVEL_0_8);
    expect(await pages()).toEqual(['two', 'two', 'two']);

    await expect(inProject(newRelease, deploy)).rejects.toThrow('compose.override.yaml');
    await expect(inProject(newRelease, `${deploy} -f compose.yaml`)).rejects.toThrow(`0.0.0.0:${DATABASE_PORT}:5432`);
    expect(await runningTaskIds(swarm)).toEqual(tasks);

    await inProject(newRelease, 'rollback --yes');
    await expect.poll(pages, POLL).toEqual(['one', 'one', 'one']);

    await ruche('exec -n shop_db sh -c', ['echo later > /data/row']);
    await ruche(`volume restore shop_db --yes --snapshot ${snapshot}`);
    const restoredAt = Date.now();
    await expect.poll(async () => Date.parse((await standby())?.CopiedAt ?? ''), POLL).toBeGreaterThan(restoredAt);

    const primary = await runningTask('shop_db');
    gateway = swarm.hosts.find((host) => host !== primary.node) ?? '';
    await runLab(newRelease, 'kill', primary.node);
    await runningTask('shop_db', primary.id);
    expect(await ruche('exec -n shop_db cat /data/row')).toBe('saved');
    await expect.poll(pages, POLL).toEqual(['one', 'one', 'one']);
  });
});
