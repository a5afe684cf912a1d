// Runs the commands of docs/guides/disaster-recovery.md with the tutorial's shop. The tests follow one cluster, so they run in order.
import { cp, mkdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { recoveryScripts, requiresRestic, S3, serveS3At } from '../../support/backups.ts';
import { succeedOnline } from '../../support/command.ts';
import { requiresMicromamba } from '../../support/conda.ts';
import { buildPackages, Machines } from '../../support/machines/machines.ts';
import { requiresPostgres } from '../../support/postgres.ts';
import { createFastRepository } from '../../support/restic-repository.ts';

const { address } = Machines;
const S3_ADDRESS = `${address(254)}:9000`;
const TIMEOUT_MS = 900_000;

const MIGRATION = `CREATE TABLE customers (id integer PRIMARY KEY);
INSERT INTO customers VALUES (1);
ALTER TABLE orders ADD customer integer NOT NULL DEFAULT 1 REFERENCES customers;`;
const UPLOADS = `services:
  files:
    image: node:24-slim
    command: busybox httpd -f -h /srv
    stop_signal: SIGKILL
    volumes: [uploads:/srv/uploads, ./migrations:/srv/static:ro]
    deploy:
      labels: {ruche.http.host: files.example.com, ruche.http.port: "80", ruche.backup.schedule: "@daily"}
volumes:
  uploads:
`;

describe('the loss of every machine', {
  ...requiresRestic,
  ...requiresPostgres,
  ...requiresMicromamba,
  timeout: TIMEOUT_MS,
}, () => {
  let machines: Machines;
  let stopS3: (() => Promise<void>) | undefined;
  let original: Awaited<ReturnType<typeof visit>>;
  const path = (name: string) => join(machines.directory, name);
  const [restore = '', check = ''] = recoveryScripts('Restore the cluster');

  /** Runs a script on the workstation, in the directory with the packages, and returns all of its output. */
  async function shell(script: string, status = 0): Promise<string> {
    const local = script
      .replaceAll('https://s3.example.com', `http://${S3_ADDRESS}`)
      .replace('192.0.2.11', address(3))
      .replace('192.0.2.12', address(4));
    const result = await machines.run(['sh', '-ec', `exec 2>&1; cd ${path('home')}\n${local}`], {
      env: { DOCKER_CONTEXT: 'ruche' },
      timeoutMs: TIMEOUT_MS,
    });
    expect(result.status, result.stdout).toBe(status);
    return result.stdout;
  }

  /** Returns what a customer gets from a server. */
  async function visit(server: number) {
    const curl = `curl -fsS --noproxy '*' --cacert ca.pem --connect-to ::${address(server)}:`;
    return {
      orders: JSON.parse(await shell(`${curl} https://shop.example.com/orders`)),
      upload: await shell(`${curl} -o photo https://files.example.com/uploads/photo; cksum photo`),
      projectFile: await shell(`${curl} https://files.example.com/static/002-customers.sql`),
      certificate: await shell(`${curl} -w '%{certs}' https://shop.example.com/`),
    };
  }

  beforeAll(async () => {
    machines = await Machines.start(4);
    await buildPackages(path('home'), '--format', 'deb');
    await symlink(resolve('dist/ruche.mjs'), path('ruche'));
    await symlink(process.execPath, path('node'));
    await mkdir(path('s3/backups'), { recursive: true });
    await writeFile(path('home/password'), 'sesame');
    await createFastRepository(path('s3/backups'), path('home/password'));
    stopS3 = await serveS3At(['nsenter', ...machines.workstation], S3_ADDRESS, path('s3'));
    await writeFile(path('home/secret'), S3.secretKey);
    await cp('examples/shop', path('shop'), { recursive: true });
    await writeFile(path('shop/db_password.txt'), 'honey');
    await writeFile(path('shop/migrations/002-customers.sql'), MIGRATION);
    await writeFile(path('shop/compose.override.yaml'), UPLOADS);

    await shell(
      `ruche cluster create root@${address(1)} root@${address(2)}; ruche ingress enable --default-tls internal`,
    );
    const env = { DOCKER_HOST: `unix://${machines.socket(1)}`, PATH: `${machines.directory}:${process.env.PATH}` };
    await succeedOnline(path('shop/offline/pack.sh'), [], { env, timeoutMs: TIMEOUT_MS });
    await shell(`ruche deploy --yes --builder cluster -f ${path('shop/compose.yaml')} -f ${path('shop/compose.override.yaml')}
      ruche ingress ca > ca.pem
      ruche exec -n shop_db psql -U postgres -c "INSERT INTO orders (item) SELECT md5(random()::text) FROM generate_series(1, 1000)"
      ruche exec -n shop_files sh -c 'busybox head -c 3000000 /dev/urandom > /srv/uploads/photo'`);
    original = await visit(1);
  }, 2 * TIMEOUT_MS);
  afterAll(async () => {
    await stopS3?.();
    await machines?.stop();
  });

  test('saves everything', async () => {
    expect(original.orders).toHaveLength(1_000);
    expect(original.certificate).toContain('BEGIN CERTIFICATE');
    expect(await shell('ruche backup ls')).toMatch(/shop_uploads +server\d +no backup/);
    const output = await shell(recoveryScripts('Prepare').join('\n'));
    expect(output).toMatch(/\(cluster state\) +- +@daily +complete/);
    expect(output).not.toContain('not protected');
  });

  test('refuses to make a second copy of a cluster that still runs', async () => {
    expect(await shell(restore.replace(' root@192.0.2.11', ''), 1)).toContain(`still respond at ${address(1)}:2377`);
  });

  test('serves the same orders and files with the same certificate after one command', async () => {
    for (const name of ['server1', 'server2']) await machines.destroy(name);
    for (const name of ['shop', 'docker-config']) await rm(path(name), { recursive: true });
    const output = await shell(restore);
    // The dump and the files are separate backups, which can be seconds apart.
    const warnings = output.match(/warning.*/gi) ?? [];
    expect(warnings.filter((line) => !/backups of the stack shop are .* apart/.test(line))).toEqual([]);
    expect(JSON.parse(await shell('ruche endpoint status --json')).Names).toEqual([address(3)]);
    for (const server of [3, 4]) expect(await visit(server)).toEqual(original);
    expect(await shell(check)).toMatch(/^1000$/m);
    expect(await shell('ruche exec -n shop_db psql -U postgres -c "DELETE FROM customers"', 1)).toContain(
      'violates foreign key',
    );
  });

  test('keeps newer data when the command is repeated, and continues the backups', async () => {
    await shell(`ruche exec -n shop_db psql -U postgres -c "INSERT INTO orders (item) VALUES ('wax')"`);
    await shell(restore);
    expect(await shell(check)).toMatch(/^1001$/m);
    await shell('ruche backup now');
  });
});
