import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import type { TLSSocket } from 'node:tls';
import { describe, expect, onTestFinished, test } from 'vitest';
import { version } from '../../../src/cli/version.ts';
import { labHostAddress } from '../../../src/lab/index.ts';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../src/model/index.ts';
import { apiCall } from '../../support/api-call.ts';
import { commandsOn, requiresRestic } from '../../support/backups.ts';
import { importImages } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { writeProjectFile } from '../../support/compose/project-directory.ts';
import { setHeartbeat } from '../../support/heartbeat.ts';
import { buildPreviousRelease, withRelease } from '../../support/previous-release.ts';
import { runningTaskIds, startOldCluster } from '../../support/upgrade-lab.ts';

const DOMAIN = 'shop.test';
const PORT = 81;
const REQUEST_INTERVAL_MS = 100;

const COMPOSE_FILE = `name: shop
services:
  web:
    image: app:1
    command: sh -c 'echo -n ok > /index.html; exec httpd -f -h /'
    stop_signal: KILL
    ports: ["${PORT}:80"]
    deploy:
      replicas: 2
      labels: {ruche.http.host: ${DOMAIN}, ruche.http.port: "80"}
  db:
    image: app:1
    command: sleep 86400
    stop_signal: KILL
    volumes: [data:/data]
    deploy:
      placement: {constraints: [node.role == worker]}
      labels: {ruche.backup.schedule: "@yearly"}
  files:
    image: app:1
    command: sleep 86400
    stop_signal: KILL
    volumes: [/data]
volumes:
  data:
`;

/** Requests the page over HTTPS and at the published port. Returns both bodies and the fingerprint of the certificate. */
async function visit(host: string, ca: string): Promise<string> {
  const request = get({ host, ca, agent: false, headers: { host: DOMAIN } });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  const { fingerprint } = (response.socket as TLSSocket).getPeerCertificate();
  const routed = await text(response);
  const published = await fetch(`http://${host}:${PORT}`);
  return `${routed} ${await published.text()} ${fingerprint}`;
}

describe('an application that version 0.4.0 has deployed', withRelease('0.4.0'), () => {
  test('keeps its volumes, ports, routes, certificates and backups in an upgrade', requiresRestic, async () => {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-upgrade-'));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    const oldRelease = { version: '0.4.0', program: await buildPreviousRelease('0.4.0') };
    const newRelease = { version, program: resolve('dist/ruche.mjs') };
    const { swarm, install, featureLevel } = await startOldCluster(oldRelease, newRelease, 1, 1);
    const socket = swarm.socketOf('node1');
    const { ruche, snapshots } = commandsOn(() => socket);
    const oldRuche = (line: string) =>
      succeed(process.execPath, [oldRelease.program, ...line.split(' ')], { env: { DOCKER_HOST: `unix://${socket}` } });
    const inside = (service: string, script: string) => ruche(`exec -n shop_${service} sh -c`, [script]);
    const deploy = `deploy --yes --pull never -f ${writeProjectFile(directory, 'shop/compose.yaml', COMPOSE_FILE)}`;
    const passwordFile = writeProjectFile(directory, 'password', 'sesame');

    await setHeartbeat(socket, 'long');
    await importImages({ socket }, { 'app:1': [] });
    await oldRuche('ingress enable');
    await oldRuche(`backup repository set ${directory}/repository --password-file ${passwordFile}`);
    await oldRuche(deploy);
    await inside('db', 'echo saved > /data/row');
    await oldRuche('volume backup shop_db');
    for (const service of ['db', 'files']) await inside(service, 'echo current > /data/row');

    const ca = await oldRuche('ingress ca');
    const addresses = swarm.hosts.map((name) => labHostAddress(swarm.lab, { name }));
    for (const address of addresses) await expect.poll(() => visit(address, ca)).toMatch(/^ok ok /);
    const responses = new Set<string>();
    const ended = new AbortController();
    onTestFinished(() => ended.abort());
    const clients = addresses.map(async (address) => {
      while (!ended.signal.aborted) {
        responses.add(await visit(address, ca).catch((error) => `${new Date().toISOString()} ${address} ${error}`));
        await delay(REQUEST_INTERVAL_MS);
      }
    });

    const tasks = await runningTaskIds(swarm);
    for (const host of swarm.hosts) await install(newRelease, host);
    await expect.poll(featureLevel).toBe(LEVEL_0_5);
    expect(await runningTaskIds(swarm)).toEqual(tasks);

    // The new version reads the same file in the same way.
    await ruche(deploy);
    expect(await runningTaskIds(swarm)).toEqual(tasks);
    for (const service of ['db', 'files']) expect(await inside(service, 'cat /data/row')).toBe('current');
    ended.abort();
    await Promise.all(clients);
    expect([...responses]).toEqual([expect.stringMatching(/^ok ok /)]);

    const [snapshot] = await snapshots('shop_db');
    await ruche(`volume restore shop_db --yes --snapshot ${snapshot?.ID}`);
    await expect.poll(() => inside('db', 'cat /data/row')).toBe('saved');
    // Even a new task of an existing service has no user namespace.
    expect(await inside('db', 'xargs </proc/self/uid_map')).toBe('0 0 4294967295');
  });

  test(
    'finishes a move and a restore that were in progress, before the feature level rises',
    requiresRestic,
    async () => {
      const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-upgrade-'));
      onTestFinished(() => rm(directory, { recursive: true, force: true }));
      const oldRelease = { version: '0.4.0', program: await buildPreviousRelease('0.4.0') };
      const newRelease = { version, program: resolve('dist/ruche.mjs') };
      const { swarm, install, featureLevel } = await startOldCluster(oldRelease, newRelease, 1, 1);
      const socket = swarm.socketOf('node1');
      const { ruche, snapshots } = commandsOn(() => socket);
      const docker = (line: string) => succeed('docker', ['-H', `unix://${socket}`, ...line.trim().split(/\s+/)]);
      const inside = (service: string, script: string) => ruche(`exec -n ${service} sh -c`, [script]);
      await setHeartbeat(socket, 'long');
      for (const host of swarm.hosts) await importImages({ socket: swarm.socketOf(host) }, { 'app:1': [] });
      await ruche(
        `backup repository set ${directory}/repository --password-file ${writeProjectFile(directory, 'password', 'sesame')}`,
      );
      for (const name of ['moved', 'restored']) {
        // The task ignores SIGTERM, so its operation waits until the test kills it.
        const options = `--stop-grace-period 10m --label ruche.volume.nodes=node1 --mount src=${name},dst=/data`;
        await docker(`service create -q --no-resolve-image --name ${name} ${options} app:1 sleep 86400`);
        await inside(name, 'echo saved > /data/row');
      }
      await ruche('volume backup restored');
      await inside('restored', 'echo later > /data/row');
      const Snapshots = (await snapshots('restored')).map(({ ID }) => ID);
      await expect(ruche('volume move moved node2')).rejects.toThrow('too old for this command');
      await apiCall(socket, 'POST', '/ruche/v1/moves', { Service: 'moved', Node: 'node2', Confirmed: true });
      await apiCall(socket, 'POST', '/ruche/v1/restores', { Snapshots, Confirmed: true });
      await expect.poll(() => docker('service ps --no-trunc moved')).toContain('waiting for move');
      await expect.poll(() => docker('service ps --no-trunc restored')).toContain('waiting for restore');

      for (const host of swarm.hosts) await install(newRelease, host);
      await expect.poll(() => ruche('volume history')).toMatch(/stopping.*stopping/s);
      expect(await featureLevel()).toBe(LEVEL_0_4);
      await docker(`kill ${await docker('ps -q')}`);
      await expect.poll(() => ruche('volume history')).toMatch(/complete.*complete/s);
      await expect.poll(featureLevel).toBe(LEVEL_0_5);
      for (const name of ['moved', 'restored']) await expect.poll(() => inside(name, 'cat /data/row')).toBe('saved');
    },
  );
});
