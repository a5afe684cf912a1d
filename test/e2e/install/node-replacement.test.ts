// Runs "Replace one node" of docs/guides/disaster-recovery.md on three servers. The tests follow one cluster, so they run in order.
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { recoveryScripts, requiresRestic } from '../../support/backups.ts';
import { importBusybox } from '../../support/busybox.ts';
import { buildPackages, Machines } from '../../support/machines/machines.ts';
import { importDebian } from '../../support/recipe/images.ts';

const { address } = Machines;
const TIMEOUT_MS = 900_000;

const PROJECT = `name: shop
include: [postgres/compose.yaml]
services:
  web:
    image: busybox
    command: httpd -f -h /uploads
    stop_signal: SIGKILL
    ports: ["8080:80"]
    volumes: [./uploads:/uploads]
    deploy:
      labels: {ruche.backup.schedule: "@daily", ruche.volume.nodes: server1}
`;

describe('the loss of a server with a member of PostgreSQL and an uploads folder', {
  ...requiresRestic,
  timeout: TIMEOUT_MS,
}, () => {
  let machines: Machines;
  const path = (name: string) => join(machines.directory, name);
  const replaceWith = (server: number) =>
    recoveryScripts('Replace one node')
      .join('\n')
      .replace('node2 root@192.0.2.14', `server1 root@${address(server)}`);
  const nodes = () => shell('docker node ls --format {{.Hostname}},{{.Status}}');

  /** Runs a script on the workstation, in the directory with the project and the packages, and returns all of its output. */
  async function shell(script: string, status = 0): Promise<string> {
    const options = { env: { DOCKER_CONTEXT: 'ruche' }, timeoutMs: TIMEOUT_MS };
    const result = await machines.run(['sh', '-ec', `exec 2>&1; cd ${path('shop')}\n${script}`], options);
    expect(result.status, result.stdout).toBe(status);
    return result.stdout.trim();
  }

  beforeAll(async () => {
    machines = await Machines.start(4);
    await buildPackages(path('shop'), '--format', 'deb');
    await symlink(resolve('dist/ruche.mjs'), path('ruche'));
    await symlink(process.execPath, path('node'));
    await mkdir(path('shop/uploads'));
    await writeFile(path('shop/compose.yaml'), PROJECT);
    await writeFile(path('password'), 'sesame');
    // Without WireGuard in the kernel, encrypting the copies of the database's image would take most of the time.
    await shell(`ruche cluster create --no-encryption root@${address(1)} root@${address(2)} root@${address(3)}`);
    await importDebian(machines.socket(1));
    await importBusybox({ socket: machines.socket(1) });
    await shell(`ruche recipe add postgres
      ruche deploy --yes --pull never --builder cluster
      docker node update --label-add zone=a server1
      ruche exec -n web sh -c 'echo honey > /uploads/photo'
      ruche backup repository set ${path('repository')} --password-file ${path('password')}
      ruche backup now
      ruche exec -n db psql -c 'CREATE TABLE orders AS SELECT generate_series(1, 1000) id'`);
  }, 2 * TIMEOUT_MS);
  afterAll(() => machines?.stop());

  test('the status names the command', async () => {
    // If the leader died during the first check of the repository, backups would wait until it is removed.
    const repository = async () => JSON.parse(await shell('ruche backup repository status --json'));
    await expect.poll(repository, { timeout: 180_000, interval: 3_000 }).toHaveProperty('MaintainedAt');
    // The workstation has logged in to this manager.
    await machines.destroy('server1');
    const status = () => shell('ruche status || true');
    await expect.poll(status, { timeout: 180_000, interval: 3_000 }).toContain('ruche node replace server1');
  });

  test('changes nothing for a plan, or for a machine that is not new', async () => {
    expect(await shell('ruche node replace server1 --dry-run')).toContain('replicas of shop_db need a new machine');
    expect(await shell(replaceWith(2), 1)).toContain('already in a cluster');
    expect(await shell('docker node inspect server1 --format {{.Spec.Role}}')).toBe('manager');
  });

  test('ends with a healthy cluster after one command', async () => {
    const output = await shell(replaceWith(4));
    expect(output).toContain("other services' data will be newer");
    expect(output).toContain('Saved the cluster state');
    expect(JSON.parse(await shell('ruche status --json'))).toMatchObject({
      Health: 'healthy',
      Quorum: { FailuresTolerated: 1 },
    });
    expect(await nodes()).toBe('server2,Ready\nserver3,Ready\nserver4,Ready');
    expect(JSON.parse(await shell('ruche endpoint status --json')).Names).toEqual([2, 3, 4].map(address));
    const labels = JSON.parse(await shell('docker node inspect server4 --format "{{json .Spec.Labels}}"'));
    expect(labels).toEqual({ zone: 'a', 'ruche.ssh': `root@${address(4)}` });
    expect(await shell(`curl -fsS --noproxy '*' http://${address(4)}:8080/photo`)).toBe('honey');
    // The orders are newer than the backup.
    for (const slot of [1, 2, 3])
      expect(await shell(`ruche exec -n db.${slot} psql -Atc 'SELECT count(*) FROM orders'`)).toBe('1000');
  });

  test('says how to continue if the command is repeated', async () => {
    expect(await shell(replaceWith(4), 1)).toContain('If an earlier run has removed it');
  });
});
