// A service with a standby on servers that run systemd, while this process writes to it and records what it acknowledges. The tests
// follow one cluster, so they run in order.
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { VolumeOperationInfo } from '../../../src/contract/index.ts';
import { requiresBtrfs } from '../../support/backups.ts';
import { importBusybox } from '../../support/busybox.ts';
import { waitFor } from '../../support/command.ts';
import { buildPackages, Machines } from '../../support/machines/machines.ts';
import { providePool } from '../../support/machines/pool.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const { address } = Machines;
const TIMEOUT_MS = 900_000;
const WRITE_INTERVAL_MS = 200;
const SERVERS = [1, 2, 3];
const patient = { timeout: OPERATION_TIMEOUT_MS, interval: 2_000 };

/** With this interval, only the last sync of a move can bring the recent writes. `helper` has no data, but it has a lease. */
const PROJECT = `name: shop
services:
  web:
    image: busybox
    command: httpd -f -h /www
    stop_signal: SIGKILL
    ports: ["8080:80"]
    volumes: [./www:/www:ro, ./data:/data]
    deploy:
      labels: {ruche.volume.standby: 1h, ruche.unreachable.action: keep}
  helper:
    image: busybox
    command: sleep 9999
    stop_signal: SIGKILL
    deploy:
      labels: {ruche.placement.with: web}
`;
/** It stores its query, and responds with all that it has stored. */
const CGI = `#!/bin/sh
echo "$QUERY_STRING" >> /data/writes
printf 'Content-Type: text/plain\\r\\n\\r\\n'
cat /data/writes
`;

describe('maintenance of the servers of a service with a standby', { ...requiresBtrfs, timeout: TIMEOUT_MS }, () => {
  const cleanup = new AsyncDisposableStack();
  const finished = new AbortController();
  const acknowledged: string[] = [];
  let stored: string[] = [];
  /** The writes from before the last change of the standby, whose first sync has brought them. */
  let copied: string[] = [];
  let machines: Machines;
  const path = (name: string) => join(machines.directory, name);
  const history = async (): Promise<VolumeOperationInfo[]> => JSON.parse(await shell('ruche volume history --json'));
  const nodeOf = (service: string) => shell(`docker service ps ${service} -f desired-state=running --format {{.Node}}`);
  const findPrimary = async () => Number((await nodeOf('shop_web')).at(-1));
  const clusterStatus = async () => JSON.parse(await shell('ruche status --json || true'));
  const health = async () => (await clusterStatus()).Health;

  /** Runs a script on the workstation, in the directory with the project and the packages, and returns its output. */
  async function shell(script: string): Promise<string> {
    const options = { env: { DOCKER_CONTEXT: 'ruche' }, timeoutMs: TIMEOUT_MS };
    const result = await machines.run(['sh', '-ec', `cd ${path('shop')}\n${script}`], options);
    expect(result.status, result.stdout + result.stderr).toBe(0);
    return result.stdout.trim();
  }

  async function keepWriting(): Promise<void> {
    for (let n = 1; !finished.signal.aborted; n++) {
      const url = `http://${address(1 + (n % SERVERS.length))}:8080/cgi-bin/store?${n}`;
      const { status, stdout } = await machines.run(['curl', '-sf', '--noproxy', '*', '--max-time', '1', url]);
      const lines = stdout.split('\n');
      if (status === 0 && lines.includes(String(n))) {
        acknowledged.push(String(n));
        stored = lines;
      }
      await delay(WRITE_INTERVAL_MS);
    }
  }

  /** Waits for further writes, and then checks that the service has the expected ones. */
  async function expectWrites(expected: readonly string[] = acknowledged): Promise<void> {
    const count = acknowledged.length + 2;
    await waitFor('the service accepts writes', async () => acknowledged.length >= count, OPERATION_TIMEOUT_MS);
    expect(expected.filter((write) => !stored.includes(write))).toEqual([]);
  }

  /** Selects a manager that the test is not about to take away. */
  async function logInBeside(...servers: number[]): Promise<void> {
    const other = SERVERS.find((server) => !servers.includes(server)) ?? expect.unreachable();
    await shell(`ruche login ${address(other)} -u admin --password-file ${path('password')}`);
  }

  beforeAll(async () => {
    machines = await Machines.start(SERVERS.length);
    cleanup.defer(() => machines.stop());
    for (const server of SERVERS) await providePool(machines, server, cleanup);
    await buildPackages(path('shop'), '--format', 'deb');
    await symlink(resolve('dist/ruche.mjs'), path('ruche'));
    await symlink(process.execPath, path('node'));
    for (const directory of ['shop/data', 'shop/www/cgi-bin']) await mkdir(path(directory), { recursive: true });
    await writeFile(path('shop/www/cgi-bin/store'), CGI, { mode: 0o755 });
    await writeFile(path('shop/compose.yaml'), PROJECT);
    const output = await shell(
      `ruche cluster create --no-encryption ${SERVERS.map((server) => `root@${address(server)}`).join(' ')}`,
    );
    await writeFile(path('password'), /Password: +(\S+)/.exec(output)?.[1] ?? expect.unreachable());
    await importBusybox({ socket: machines.socket(1) });
    await shell('ruche deploy --yes --pull never');
    const writing = keepWriting();
    cleanup.defer(() => writing);
    cleanup.defer(() => finished.abort());
    await expectWrites();
  }, 2 * TIMEOUT_MS);
  afterAll(() => cleanup.disposeAsync());

  test('a restart of the daemon moves nothing', async () => {
    await expect.poll(health, patient).toBe('healthy');
    await machines.on(await findPrimary(), 'systemctl restart ruche');
    await expect.poll(health, patient).toBe('healthy');
    expect(await history()).toEqual([]);
  });

  test('a host that shuts down hands over first, and loses no write', async () => {
    const primary = await findPrimary();
    await logInBeside(primary);
    // The daemon stays off after the boot, so nothing can depend on its return.
    await machines.on(primary, 'systemctl disable ruche');
    const powerOff = ['ssh', `root@${address(primary)}`, 'systemctl --no-block poweroff'];
    await Promise.all([machines.restartAfterShutdown(primary), machines.run(powerOff)]);
    expect(await history()).toMatchObject([{ Kind: 'node', Source: `server${primary}`, Phase: 'complete' }]);
    await expectWrites();
    await expect.poll(() => shell('ruche exec -n helper echo running'), patient).toBe('running');
    expect(await nodeOf('shop_helper')).toBe(await nodeOf('shop_web'));
    await machines.on(primary, 'systemctl enable --now ruche');
    await expect.poll(health, patient).toBe('healthy');
  });

  test('a reboot of the cluster loses no write', async () => {
    const earlier = (await history()).length;
    const restarts = SERVERS.map((server) => machines.restartAfterShutdown(server));
    await Promise.all([shell('ruche cluster reboot --yes'), ...restarts]);
    await expectWrites();
    const moves = (await history()).slice(earlier);
    expect(moves).not.toEqual([]);
    for (const move of moves) expect(move).toMatchObject({ Kind: 'node', Phase: 'complete', OldCopies: [] });
  });

  test('the removal of its node moves it to its standby, and loses no write', async () => {
    const primary = await findPrimary();
    await logInBeside(primary);
    copied = [...acknowledged];
    expect(await shell(`ruche node rm --yes server${primary}`)).toContain('Moved shop_web.1');
    await expectWrites();
    await shell(`ruche node add --role manager root@${address(primary)}`);
  });

  test('the replacement of a node that has not failed over uses its standby', async () => {
    // The cluster is also healthy while a new standby receives its first copy.
    await expect
      .poll(clusterStatus, patient)
      .toMatchObject({ Health: 'healthy', Standbys: [{ Standby: { State: 'current' } }] });
    const primary = await findPrimary();
    await logInBeside(primary);
    // No failover follows, because the managers see the daemon stop.
    await machines.on(primary, 'systemctl stop ruche');
    await machines.destroy(`server${primary}`);
    const replace = `ruche node replace server${primary} --force`;
    await expect.poll(() => shell(`${replace} --dry-run`), patient).toContain('on the standby');
    const [, standby] = /on the standby server(\d)/.exec(await shell(`${replace} --dry-run`)) ?? [];
    await logInBeside(primary, Number(standby));
    expect(await shell(`! ruche node rm server${standby} 2>&1`)).toContain('it may have the last copy');
    expect(await shell(`${replace} --yes`)).toContain('the services that use it are running');
    expect((await history()).at(-1)).toMatchObject({ Kind: 'standby', Source: `server${primary}` });
    await expectWrites(copied);
  });
});
