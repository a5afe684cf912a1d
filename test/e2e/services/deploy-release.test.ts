// An operator releases an application with PostgreSQL from outside the cluster, while clients use it over HTTPS.
// The tests share one cluster and build on each other.
import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { type Dockerd, requiresDockerd, startDockerd } from '../../support/dockerd.ts';
import { send, startLoad, statusOf, type Target } from '../../support/ingress/client.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';

const BUNDLE = resolve('dist/ruche.mjs');

/** The tasks avoid the managers, because the requests of a task that is killed with the leader would fail. */
const COMPOSE = `
name: shop
x-app: &app
  build: {context: app, network: none}
  environment: {PGHOST: db}
  stop_grace_period: 2s
x-workers: &workers {constraints: [node.role==worker]}
services:
  db:
    build: {context: db, network: none}
    volumes: [data:/data]
    expose: [5432]
    healthcheck: {test: pg_isready -h /tmp}
    deploy: {placement: *workers}
  migrate:
    <<: *app
    command: psql -v ON_ERROR_STOP=1 -1 -f /app/migration.sql
    restart: "no"
    depends_on: {db: {condition: service_healthy}}
    deploy: {placement: *workers}
  web: &web
    <<: *app
    command: sh /app/serve
    depends_on: {migrate: {condition: service_completed_successfully}}
    healthcheck: {test: busybox wget -q -O /dev/null 127.0.0.1:3000, interval: 10s, start_interval: 1s, start_period: 5m}
    deploy:
      replicas: 2
      placement: *workers
      labels: {ruche.http.host: shop.test, ruche.http.port: "3000"}
  worker:
    <<: *app
    command: sh -c 'sh /app/check && exec busybox sleep 10000'
    depends_on: {web: {condition: service_healthy}}
    deploy: {placement: *workers, restart_policy: {delay: 1s}}
volumes: {data: {}}
`;

/** Like the official image, this runs a temporary server on the Unix socket, which passes the health check. */
const DATABASE = `set -e
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  initdb --no-sync --no-locale --auth=trust
  echo 'host all all all trust' >> "$PGDATA/pg_hba.conf"
  postgres -c listen_addresses= -c unix_socket_directories=/tmp -c fsync=off &
  busybox sleep 5
  kill $!
  wait
fi
exec postgres -c 'listen_addresses=*' -c unix_socket_directories=/tmp -c jit=off -c fsync=off
`;

/** Every request writes a row. The response names the version of the image and that of the schema. */
const page = (version: number) => `#!/bin/sh
schema=$(psql -qAt -c 'insert into visits default values; select max(version) from migrations') || exit 1
printf 'Content-Type: application/json\\r\\n\\r\\n{"name": "image ${version}, schema %s"}' "$schema"
`;

const migrationTo = (version: number) => `
create table if not exists visits (id serial);
create table if not exists migrations (version int);
insert into migrations values (${version});
`;

describe('a release with ruche deploy', { ...requiresDockerd, ...requiresPostgres }, () => {
  let swarm: LabSwarm;
  let dockerd: Dockerd;
  let directory: string;
  let fingerprint: string;
  let sites: Target[];
  let load: ReturnType<typeof startLoad> | undefined;

  const write = (file: string, text: string) => writeFile(join(directory, file), text, { mode: 0o755 });
  const asRoot = (...args: string[]) =>
    succeed(process.execPath, [BUNDLE, ...args, '--socket', swarm.socketOf('node1')]);
  const operatorEnv = () => ({ DOCKER_CONFIG: join(directory, 'operator'), DOCKER_HOST: '', DOCKER_CONTEXT: 'ruche' });
  const asOperator = (...args: string[]) =>
    run(process.execPath, [BUNDLE, ...args], { env: operatorEnv(), timeoutMs: 500_000 });
  const deployment = () => ['deploy', '-f', join(directory, 'compose.yaml')];
  const served = async () => new Set(await Promise.all(sites.map(async (site) => (await send(site)).echo?.name)));

  async function logIn(manager: string): Promise<void> {
    const url = `https://${labHostAddress(swarm.lab, { name: manager })}:2378`;
    const login = [
      'login',
      url,
      '--fingerprint',
      fingerprint,
      '-u',
      'alice',
      '--password-file',
      join(directory, 'password'),
    ];
    await waitFor('the login', async () => (await asOperator(...login)).status === 0);
  }

  async function edit(version: number, { migration = migrationTo(version), check = 'true' } = {}): Promise<void> {
    await write('app/cgi-bin/index.cgi', page(version));
    await write('app/migration.sql', migration);
    await write('app/check', check);
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-deploy-release-'));
    for (const folder of ['app/cgi-bin', 'db']) await mkdir(join(directory, folder), { recursive: true });
    await write('compose.yaml', COMPOSE);
    await write('db/Dockerfile', 'FROM postgres-base\nCOPY start /bin/entrypoint\nSTOPSIGNAL SIGINT\n');
    await write('db/start', `#!/bin/sh\n${DATABASE}`);
    await write('app/Dockerfile', 'FROM postgres-base\nCOPY . /app/\n');
    await write('app/serve', 'exec busybox httpd -f -p 3000 -h /app');
    await write('password', 'correct horse battery\n');
    dockerd = await startDockerd('release');
    await importPostgres(dockerd.socket, 'postgres-base');
    swarm = await LabSwarm.up('deploy-release', { managers: 3, workers: 2 }, '--separate-images');
    fingerprint = /sha256:\w+/.exec(await asRoot('endpoint', 'enable'))?.[0] ?? '';
    await asRoot('ingress', 'enable');
    const ca = await asRoot('ingress', 'ca');
    sites = swarm.workers.map((name) => ({
      name: 'shop.test',
      host: labHostAddress(swarm.lab, { name }),
      port: 443,
      ca,
    }));
    const role = ['--role', 'operator', '--stack', 'shop'];
    await asRoot('user', 'create', 'alice', ...role, '--password-file', join(directory, 'password'));
    await logIn('node1');
    const laptop = ['context', 'create', 'laptop', '--docker', `host=unix://${dockerd.socket}`];
    await succeed('docker', laptop, { env: operatorEnv() });
  });
  afterAll(async () => {
    await load?.stop();
    await Promise.all([swarm?.down(), dockerd?.stop()]);
    await rm(directory, { recursive: true, force: true });
  });

  test('an operator who may not use the host name is told so', async () => {
    await edit(1);
    const { status, stderr } = await asOperator(...deployment());
    expect([status, stderr]).toEqual([1, expect.stringMatching(/shop_web requires privileges.*host:shop\.test/)]);
    expect(stderr).not.toContain('Building');
    await asRoot('user', 'grant', 'alice', '--role', 'operator', '--stack', 'shop', '--allow', 'host:shop.test');
  });

  test('the first deployment prints an address that serves the application', async () => {
    const { status, stdout, stderr } = await asOperator(...deployment());
    expect(status, stderr + stdout).toBe(0);
    expect(stdout).toContain('https://shop.test\n');
    for (const site of sites) await expect.poll(() => statusOf(site)).toBe(200);
    expect(await served()).toEqual(new Set(['image 1, schema 1']));
    // Each request starts psql and a server process. Tests in `ingress` send requests at a higher rate.
    load = startLoad(sites, 500);
  });

  test('an update runs the migration first', async () => {
    await edit(2);
    const { status, stdout, stderr } = await asOperator(...deployment());
    expect(status, stderr + stdout).toBe(0);
    expect(await served()).toEqual(new Set(['image 2, schema 2']));
    expect(load?.result.servers).not.toContain('image 2, schema 1');
  });

  test('a failing migration leaves the old version serving', async () => {
    await edit(3, { migration: `${migrationTo(3)} alter table orders add total int;` });
    const { status, stdout } = await asOperator(...deployment());
    expect([status, stdout]).toEqual([
      1,
      expect.stringMatching(/relation "orders" does not exist.*back at revision 2/s),
    ]);
    expect(await served()).toEqual(new Set(['image 2, schema 2']));
  });

  test('an image that fails in the last service rolls back the others too', async () => {
    await edit(4, { check: 'echo the queue is missing; exit 3' });
    const { status, stdout } = await asOperator(...deployment());
    expect([status, stdout]).toEqual([
      1,
      expect.stringMatching(/shop_worker.*the queue is missing.*back at revision 2/s),
    ]);
    expect(load?.result.servers).toContain('image 4, schema 4');
    expect(await served()).toEqual(new Set(['image 2, schema 4']));
  });

  test('a deployment finishes after its client and then the leader are killed', async () => {
    const leader = await swarm.leader();
    await logIn(swarm.managers.find((manager) => manager !== leader) ?? '');
    await edit(5, { migration: `select pg_sleep(5); ${migrationTo(5)}` });
    const env = { ...process.env, ...operatorEnv() };
    const client = spawn(process.execPath, [BUNDLE, ...deployment()], { env, stdio: ['ignore', 'pipe', 'ignore'] });
    for await (const line of createInterface({ input: client.stdout })) if (/shop_migrate +running/.test(line)) break;
    client.kill('SIGKILL');
    const waiting = asOperator('stack', 'wait', 'shop');
    await swarm.kill(leader);
    expect(await waiting).toMatchObject({
      status: 0,
      stdout: expect.stringContaining('Revision 5 of shop is running'),
    });
    expect(await served()).toEqual(new Set(['image 5, schema 5']));
  });

  test('no request has failed, and each migration has run once', async () => {
    const result = await load?.stop();
    expect(result?.failures).toEqual([]);
    expect(result?.requests).toBeGreaterThan(100);
    const query = ['psql', '-At', '-c', 'select version from migrations order by 1'];
    expect(await asOperator('exec', 'shop_db', ...query)).toMatchObject({ status: 0, stdout: '1\n2\n4\n5\n' });
  });
});
