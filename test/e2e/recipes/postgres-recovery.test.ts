// The tests follow one database through the procedures of docs/guides/postgres.md, so they run in order.
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { ID_MAPPING } from '../../../src/os/index.ts';
import { commandsOn, requiresRestic } from '../../support/backups.ts';
import { run, succeed } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importPostgres } from '../../support/postgres.ts';
import { Database, edit } from '../../support/recipe/database.ts';
import { importDebian } from '../../support/recipe/images.ts';
import { createFastRepository } from '../../support/restic-repository.ts';

const SINGLE_SERVER = `
name: shop
services:
  db:
    image: single
    stop_signal: SIGINT
    healthcheck: {test: pg_isready, interval: 2s}
    volumes: [data:/data]
    deploy: {labels: {ruche.volume.nodes: node1}}
volumes: {data: {}}
`;

describe('the PostgreSQL recipe', requiresRestic, () => {
  let directory: string;
  let swarm: LabSwarm;
  let database: Database;
  const { ruche, rucheWithInput, docker, snapshots } = commandsOn(() => swarm.socketOf('node1'));
  const deploy = () => ruche(`deploy --yes --pull never --builder cluster -f ${directory}/compose.yaml`);
  const repository = () => `${directory}/repository --password-file ${directory}/password`;

  /** Writes as an application does: by the name of the service, and with its password. */
  async function addOrder(): Promise<void> {
    const psql = 'PGPASSWORD=$(cat /run/secrets/db_password) psql -h db -U app shop -qAtc';
    await expect.poll(() => database.exec('node1', `${psql} 'SELECT pg_is_in_recovery()'`)).toBe('f');
    await database.exec('node1', `${psql} 'INSERT INTO orders VALUES (0)'`);
  }

  async function expectOrders(count: number): Promise<void> {
    await database.waitForCopies();
    for (const host of swarm.hosts)
      await expect.poll(() => database.query(host, 'SELECT count(*) FROM orders')).toBe(String(count));
    for (const host of swarm.hosts) await expectOwners(host);
  }

  /** A member runs in a user namespace, and yet its files have the owner of the image on the disk. */
  async function expectOwners(host: string): Promise<void> {
    expect(await database.exec(host, 'cat /proc/1/uid_map')).toContain(String(ID_MAPPING.hostID));
    const path = await database.on(host).docker('volume inspect shop_db-member --format {{.Mountpoint}}');
    expect(await stat(`${path}/postgres/global/pg_control`)).toMatchObject({ uid: 999, gid: 999 });
  }

  async function lose(...hosts: string[]): Promise<void> {
    await labOk(['wipe', '--yes', '--lab', swarm.lab.name, ...hosts]);
    for (const host of hosts)
      await expect.poll(() => docker(`node inspect ${host} --format {{.Status.State}}`)).toBe('down');
  }

  async function replace(...hosts: string[]): Promise<void> {
    await swarm.start(...hosts);
    for (const host of hosts) await swarm.join(host);
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-recipe-'));
    await writeFile(join(directory, 'password'), 'sesame');
    await createFastRepository(join(directory, 'repository'), join(directory, 'password'));
    swarm = await LabSwarm.up(`recipe-${process.pid}`, { managers: 1, workers: 2, heartbeat: 'short' });
    database = new Database(swarm);
    await importDebian(swarm.socketOf('node1'));
    await importPostgres(swarm.socketOf('node1'), 'single');
  });
  beforeEach(({ onTestFailed }) => onTestFailed(() => database.printLogs()));
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  test('takes over the data of a single server', async () => {
    await writeFile(join(directory, 'compose.yaml'), SINGLE_SERVER);
    await deploy();
    const setUp =
      'CREATE USER app SUPERUSER; CREATE DATABASE shop;\n\\c shop\nCREATE TABLE orders AS SELECT generate_series(1, 1000) id;';
    await rucheWithInput(setUp, 'exec shop_db psql -v ON_ERROR_STOP=1');
    const dump = await ruche('exec -n shop_db pg_dumpall -U postgres');
    await ruche('stack rm --yes shop');

    await ruche(`recipe add postgres --directory ${directory}/postgres`);
    await edit(join(directory, 'postgres/compose.yaml'), 'POSTGRES_USER: postgres', 'POSTGRES_USER: app');
    await edit(join(directory, 'postgres/compose.yaml'), 'POSTGRES_DB: postgres', 'POSTGRES_DB: shop');
    // The first member is the first primary, and the dumps belong to its volume. A later test loses its node.
    const rebuildLabel = 'ruche.volume.rebuild:';
    await edit(
      join(directory, 'postgres/compose.yaml'),
      rebuildLabel,
      `ruche.volume.nodes: node2\n        ${rebuildLabel}`,
    );
    await writeFile(join(directory, 'compose.yaml'), 'name: shop\ninclude: [postgres/compose.yaml]\n');
    await deploy();
    await expect(rucheWithInput('-- truncated\n', 'exec shop_db member load')).rejects.toThrow('not a complete output');
    await rucheWithInput(dump, 'exec shop_db member load');
    await expect(rucheWithInput(dump, 'exec shop_db member load')).rejects.toThrow('already has tables');
    await addOrder();
    await expectOrders(1001);
  });

  test("gives the application's network no access without a password", async () => {
    const refusals = {
      'psql -w -h db -U app shop': 'no password supplied',
      'wget --post-data {} -O - db:8009/admit': '501',
      'wget -O - db-1.shop_default:8010': 'refused',
      'wget -O - db-1.shop_default:2379/version': 'refused',
      'wget -O - db-1.shop_default:2380/version': 'refused',
    };
    for (const [command, refusal] of Object.entries(refusals))
      await expect(database.exec('node1', command)).rejects.toThrow(refusal);
  });

  test('accepts changes only from members over TLS, even with the password', async () => {
    const post = (url: string) => {
      const script = `
import common, ssl, urllib.request as http
request = http.Request("${url}", b"{}", {"Authorization": common.authorization()})
http.urlopen(request, timeout=5, context=ssl._create_unverified_context())`;
      return database.exec('node1', `PYTHONPATH=/opt/member python3 -c '${script}'`);
    };
    await expect(post('https://db:8008/reload')).rejects.toThrow('403');
    await expect(post('http://db:8008/reload')).rejects.toThrow(/reset|closed|timed out/);
    // The server may close the connection while the client is still writing its request.
    const refusal = /certificate required|reset|EOF|Broken pipe/;
    await expect(post('https://db-1.shop_db-members:8010/is-empty')).rejects.toThrow(refusal);
    expect(await ruche('exec -n shop_db patronictl reload --force db db-2')).toContain('Reload request received');
  });

  test('returns all members to a backup', async () => {
    await ruche('backup repository set', repository());
    await ruche('backup now shop_db');
    await addOrder();
    await ruche(`volume restore shop_db --yes --snapshot ${(await snapshots('shop_db')).at(-1)?.ID}`);
    await expectOrders(1001);
    expect((await ruche('volume ls --trash')).match(/^shop_db-member /gm)).toHaveLength(3);
  });

  test('rebuilds the member of a dead node on a new one', async () => {
    await addOrder();
    await lose('node2');
    await database.waitForCopies(['node1', 'node3']);
    await addOrder();
    await ruche('node rm --yes node2');
    await replace('node2');
    await expectOrders(1003);
  });

  test('finds the latest dump after that failover', async () => {
    await ruche('backup now shop_db');
    const [older, newest] = (await snapshots('shop_db')).slice(-2);
    expect(newest?.VolumeIDs).not.toEqual(older?.VolumeIDs);
    const plan = await ruche('volume restore shop_db --snapshot latest --dry-run');
    expect(plan).toContain(`Load snapshot ${newest?.ID.slice(0, 8)}`);
  });

  test('lets two empty members wait for the one with the data, until that takes over', async () => {
    const names = await Array.fromAsync(swarm.hosts, (host) => database.exec(host, 'hostname'));
    // The first member is among the empty ones, because only that one can found a cluster.
    const survivor = swarm.hosts[names.indexOf('db-3')] ?? expect.unreachable();
    const emptied = swarm.hosts.filter((host) => host !== survivor);
    const paused = await database.container(survivor);
    await database.on(survivor).docker(`pause ${paused}`);
    for (const host of emptied) {
      const id = await database.container(host);
      const path = await database.on(host).docker('volume inspect shop_db-member --format {{.Mountpoint}}');
      await database.on(host).docker(`pause ${id}`);
      await succeed('find', [path, '-mindepth', '1', '-delete']);
      await database.on(host).docker(`rm --force ${id}`);
    }
    const logOf = async (host: string) =>
      (await run('docker', ['-H', `unix://${swarm.socketOf(host)}`, 'logs', await database.container(host)])).stderr;
    for (const host of emptied)
      await expect.poll(() => logOf(host)).toMatch(/waiting for the other members: .*not part of a cluster/);
    await database.on(survivor).docker(`unpause ${paused}`);
    for (const host of emptied) {
      await expect.poll(() => logOf(host)).toMatch(/waiting for the other members: .*db-3.*:2379/);
      expect(await database.exec(host, 'ls -A /data')).toBe('');
    }

    await ruche('exec -n shop_db.3 member take-over --accept-data-loss');
    await expectOrders(1003);
  });

  test('repairs a member with damaged data', async () => {
    const host = (await database.waitForCopies()).standbys[1] ?? expect.unreachable();
    const id = await database.container(host);
    const path = await database.on(host).docker('volume inspect shop_db-member --format {{.Mountpoint}}');
    await database.on(host).docker(`pause ${id}`);
    await succeed('sh', ['-ec', 'shred -n 1 "$0"/etcd-*/member/snap/db; rm "$0"/postgres/global/pg_control', path]);
    await database.on(host).docker(`rm --force ${id}`);
    await expectOrders(1003);
  });

  test('comes back on new machines from the repository', async () => {
    await addOrder();
    await ruche('backup now');
    const { name } = swarm.lab;
    await swarm.down();
    await labOk(['up', '--lab', name, '--no-swarm', '--managers', '1', '--workers', '2', '--separate-images']);
    swarm = await LabSwarm.attach(name);
    database = new Database(swarm);
    expect(await ruche(`cluster restore ${repository()} --lab ${name} --yes`)).toContain('all services are running');
    await addOrder();
    await expectOrders(1005);
  });
});
