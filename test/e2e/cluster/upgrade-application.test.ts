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
import { version } from '../../../src/cli/shared/version.ts';
import { labHostAddress } from '../../../src/lab/index.ts';
import { LEVEL_0_8 } from '../../../src/model/index.ts';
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

describe('an application that version 0.7.0 has deployed', withRelease('0.7.0'), () => {
  test('keeps its volumes, ports, routes, certificates and backups in an upgrade', requiresRestic, async () => {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-upgrade-'));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    const oldRelease = { version: '0.7.0', program: await buildPreviousRelease('0.7.0') };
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
    await oldRuche('backup now shop_db');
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
    await expect.poll(featureLevel).toBe(LEVEL_0_8);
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
  });
});
