// The commands of the databases come from docs/reference/backups.md.
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { hostPaths } from '../../../src/lab/index.ts';
import { commandsOn, requiresRestic } from '../../support/backups.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importMariadb, requiresMariadb } from '../../support/mariadb.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';

const guide = await readFile('docs/reference/backups.md', 'utf8');
const documented = Object.assign(
  {},
  ...Array.from(guide.matchAll(/```yaml\n(.*?)```/gs), ([, text = '']) => parse(text).services),
);

const SCHEMA = `create table if not exists customers (id int primary key);
create table if not exists orders (id int primary key, customer int, foreign key (customer) references customers (id));`;
const ROWS = `insert into customers values (1); insert into orders values ${Array.from({ length: 1_000 }, (_, id) => `(${id}, 1)`)};`;
const DUMP_ONLY = { 'ruche.backup.dump-only': 'true' };
const idle = { image: 'busybox', command: 'sleep 1d', stop_signal: 'SIGKILL' };
const postgres = {
  settings: { image: 'postgres:15', stop_signal: 'SIGINT', environment: { POSTGRES_USER: 'app', POSTGRES_DB: 'shop' } },
  client: 'psql -U app shop -Atc',
};

describe('restores of dumps', {
  ...requiresRestic,
  ...requiresDockerd,
  ...requiresPostgres,
  ...requiresMariadb,
}, () => {
  let swarm: LabSwarm;
  let directory: string;
  const { ruche, tryRuche, docker, snapshots, runningTask } = commandsOn(() => swarm.socketOf('node1'));
  const inTask = (service: string, script: string) => ruche(`exec -n ${service} sh -c`, [script]);
  const setLabel = (service: string, name: string, value: string) =>
    docker(`service update -d ${service} --label-add`, [`ruche.backup.${name}=${value}`]);
  const restore = (name: string, ...options: string[]) =>
    ruche(`volume restore ${name} --snapshot latest --yes`, ...options);
  const volumesOfNode1 = () => join(hostPaths(swarm.lab, { name: 'node1' }).state, 'engine/volumes');
  const status = async () => (await tryRuche('status')).stdout;
  const setRepository = (name: string) =>
    ruche(`backup repository set ${directory}/${name} --password-file ${directory}/password`);

  async function deploy(stack: string, definitions: Record<string, Record<string, unknown>>): Promise<void> {
    const services = Object.fromEntries(
      Object.entries(definitions).map(([key, service]) => [key, withShortMonitor(service)]),
    );
    await writeFile(join(directory, 'compose.yaml'), JSON.stringify({ services, volumes: { data: {} } }));
    await ruche(`deploy --yes --pull never --name ${stack} -f ${directory}/compose.yaml`);
  }

  /** Deploys a "database" that serves the files of its volume over HTTP, and backs up the file `table`. */
  async function deployFiles(stack: string, node: string, port: number): Promise<void> {
    const labels = {
      ...DUMP_ONLY,
      'ruche.volume.nodes': node,
      'ruche.backup.command': 'cat /data/table',
      'ruche.backup.restore-command': 'cat > /data/table',
    };
    const db = {
      ...idle,
      command: 'httpd -f -h /data',
      ports: [`${port}:80`],
      volumes: ['data:/data'],
      deploy: { labels },
    };
    await deploy(stack, { db, web: idle });
    await inTask(`${stack}_db`, 'head -c 20000000 /dev/urandom > /data/table; touch /data/newer');
    await ruche(`backup now ${stack}_db`);
  }

  async function expectPreviousData(service: string): Promise<void> {
    await runningTask(service);
    expect(await inTask(service, 'ls /data')).toBe('newer\ntable');
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-dumps-'));
    await writeFile(join(directory, 'password'), 'password\n');
    await mkdir(join(directory, 'small'));
    await succeed('mount', ['-t', 'tmpfs', '-o', 'size=30m', 'tmpfs', join(directory, 'small')]);
    swarm = await LabSwarm.up('dumps', { managers: 1, workers: 2, heartbeat: 'long' });
    await succeed('mount', ['-t', 'tmpfs', '-o', 'size=300m', 'tmpfs', volumesOfNode1()]);
    await swarm.switchToDockerEngine('node3');
    await importBusybox({ socket: swarm.socketOf('node3') });
    await importPostgres(swarm.socketOf('node1'), 'postgres:15');
    await importMariadb(swarm.socketOf('node1'), 'mariadb:10');
    for (const name of ['repository', 'small'])
      await createFastRepository(join(directory, name), join(directory, 'password'));
    await setRepository('repository');
  }, 400_000);
  afterAll(async () => {
    if (swarm !== undefined) await run('umount', ['--lazy', volumesOfNode1()]);
    await swarm?.down();
    await succeed('umount', [join(directory, 'small')]);
    await rm(directory, { recursive: true, force: true });
  });

  test.each([
    { key: 'postgres', ...postgres, node: 'node3' },
    { key: 'mariadb', settings: { image: 'mariadb:10' }, client: 'mariadb -uroot -pchange-me shop -Ne', node: 'node1' },
    {
      key: 'sqlite',
      // Like most applications, it creates its tables when it starts.
      settings: {
        ...idle,
        image: 'mariadb:10',
        command: ['sh', '-c', `sqlite3 /data/app.db 'pragma journal_mode=wal; ${SCHEMA}'; sleep 1d`],
      },
      client: 'sqlite3 /data/app.db',
      node: 'node2',
    },
  ])("the guide's commands for $key bring 1,000 orders back on $node", async ({ key, settings, client, node }) => {
    const labels = { ...documented[key].deploy.labels, ...DUMP_ONLY, 'ruche.volume.nodes': 'node2' };
    await deploy(key, { db: { ...documented[key], ...settings, volumes: ['data:/data'], deploy: { labels } } });
    const sql = (statement: string) => ruche(`exec -n ${key}_db ${client}`, [statement]);
    await sql(SCHEMA + ROWS);
    await ruche(`backup now ${key}_db`);
    await sql('delete from orders; create table newer (id int)');
    await restore(`${key}_data`, `--node ${node}`);
    expect(await sql('select count(*) from orders join customers on customer = customers.id')).toBe('1000');
    await expect(sql('select * from newer')).rejects.toThrow('newer');
    expect((await runningTask(`${key}_db`)).node).toBe(node);
    if (key !== 'sqlite') await ruche(`stack rm --volumes --yes ${key}`);
  });

  test('a failure in any part of a command fails the backup, also in an image without pipefail', async () => {
    await deploy('pipe', { db: idle });
    for (const command of ['cat /bin/sh /missing | gzip', 'cat /missing; echo done']) {
      await setLabel('pipe_db', 'command', command);
      await expect(ruche('backup now pipe_db')).rejects.toThrow('exited with code 1');
    }
    await setLabel('sqlite_db', 'command', 'cat /missing | gzip');
    const hasPipefail = (await run('dash', ['-o', 'pipefail', '-c', ':'])).status === 0;
    const cause = hasPipefail ? 'exited with code 1' : 'no shell that detects';
    await expect(ruche('backup now sqlite_db')).rejects.toThrow(cause);
    await docker('service rm pipe_db sqlite_db');
  });

  test('a dump that is tiny for its volume makes the cluster degraded until it is accepted', async () => {
    const labels = { ...DUMP_ONLY, 'ruche.backup.command': 'echo empty', 'ruche.backup.restore-command': 'cat' };
    await deploy('tiny', { db: { ...idle, volumes: ['data:/data'], deploy: { labels } } });
    await inTask('tiny_db', 'head -c 2000000 /dev/urandom > /data/table');
    expect(await ruche('backup now tiny_db')).toContain('has only 6 bytes');
    expect(await status()).toMatch(/degraded.*the dump of tiny_db has only 6 bytes/s);
    expect(await ruche('volume restore tiny_db --snapshot latest --dry-run')).toContain('may lack the data');
    expect(await ruche('backup now tiny_db')).toContain('has only 6 bytes');
    await ruche('backup now tiny_db --accept-size');
    expect(await status()).not.toContain('the dump of tiny_db');
    await ruche('stack rm --volumes --yes tiny');
  });

  describe.each([
    { stack: 'embedded', node: 'node2', port: 8081 },
    { stack: 'docker', node: 'node3', port: 8082 },
  ])('with the $stack engine', ({ stack, node, port }) => {
    const db = `${stack}_db`;
    const isServing = async () => {
      const [program = '', ...prefix] = swarm.nsenterPrefix(node);
      return (
        (await run(program, [...prefix, 'curl', '--noproxy', '*', '-sIm3', `http://127.0.0.1:${port}/`])).status === 0
      );
    };

    test('the previous data returns if the command fails or ignores its input', async () => {
      await deployFiles(stack, node, port);
      const failures = {
        'head -c 9 > /data/table; echo broken >&2; exit 3': 'code 3: broken',
        true: 'has not read the whole dump',
      };
      for (const [command, reason] of Object.entries(failures)) {
        await setLabel(db, 'restore-command', command);
        await expect(restore(db)).rejects.toThrow(reason);
        await expectPreviousData(db);
      }
      expect(await ruche('volume ls --no-size')).not.toContain(`${stack}_data-`);
    });

    test('nothing reaches the database while it loads, and the old volume stays', async () => {
      const checksum = await inTask(db, 'md5sum /data/table');
      await setLabel(db, 'restore-command', 'cat > /data/table; until rm /data/go; do sleep 1; done');
      const restoring = restore(db);
      await waitFor('the dump is loading', async () => (await status()).includes('is loading'));
      expect(await isServing()).toBe(false);
      expect(await docker(`service ps --no-trunc ${stack}_web`)).toContain('waiting for restore');
      // The restart can end this command.
      await tryRuche(`exec -n ${db} touch /data/go`);
      expect(await restoring).toContain(`ruche volume rm --purge ${stack}_data`);
      expect(await inTask(db, 'md5sum /data/*')).toBe(checksum);
      await waitFor('the database serves', isServing);
      await runningTask(`${stack}_web`);
      await ruche(`stack rm --volumes --yes ${stack}`);
    });
  });

  test('a full repository and a wrong password give clear errors, and the last snapshot stays', async () => {
    await setRepository('small');
    await deployFiles('shop', 'node1', 8083);
    await setLabel('shop_db', 'command', 'head -c 20000000 /dev/urandom');
    await expect(ruche('backup now shop_db')).rejects.toThrow('is full');
    await setLabel('shop_db', 'command', 'cat /data/table');

    await writeFile(join(directory, 'new'), 'new');
    const [keys, savedKeys] = [join(directory, 'small/keys'), join(directory, 'keys')];
    await cp(keys, savedKeys, { recursive: true });
    const access = ['--no-cache', `--repo=${directory}/small`, `--password-file=${directory}/password`];
    await succeed('restic', [...access, 'key', 'passwd', `--new-password-file=${directory}/new`]);
    await expect(restore('shop_db')).rejects.toThrow('wrong password');
    await expect(ruche('backup verify --repair --yes')).rejects.toThrow('wrong password');
    await rm(keys, { recursive: true });
    await cp(savedKeys, keys, { recursive: true });
    expect(await ruche('backup verify')).toContain('intact');
    expect(await snapshots('shop_db')).toHaveLength(1);
  });

  test('damage stops no task, shows in the status after the regular check, and can be repaired', async () => {
    await deploy('intact', { db: { ...idle, volumes: ['data:/data'] } });
    await inTask('intact_db', 'touch /data/table');
    await ruche('backup now intact_db');
    const damage = 'printf damage | dd of="$(ls -S "$1"/data/*/* | head -n 1)" bs=1 seek=100000 conv=notrunc';
    await succeed('sh', ['-c', damage, 'sh', join(directory, 'small')]);
    const task = await runningTask('shop_db');
    await expect(restore('shop_db')).rejects.toThrow(/is damaged.*no data was changed/);
    expect(await runningTask('shop_db')).toEqual(task);

    await setRepository('small');
    await waitFor('the status has the damage', async () => (await status()).includes('ruche backup verify --repair'));
    expect(await ruche('backup now shop_db')).toContain('Warning: the backup repository is damaged');
    expect(await tryRuche('backup verify --repair')).toMatchObject({
      stdout: expect.stringContaining('shop_db.1.dump'),
      stderr: expect.stringContaining('--yes'),
    });
    expect(await ruche('backup verify --repair --yes')).toContain('is repaired');
    expect(await status()).not.toContain('damaged');
    expect([await snapshots('shop_db'), await snapshots('intact_db')]).toMatchObject([[], [{ Kind: 'files' }]]);
    await ruche('backup now shop_db');
    await ruche(`volume restore shop_db --snapshot latest --output ${directory}/table`);
  });

  test('the previous data returns if the leader is killed while the dump loads', async () => {
    await setLabel('shop_db', 'restore-command', 'touch /data/loading; sleep 1d');
    const restoring = tryRuche('volume restore shop_db --snapshot latest --yes');
    await waitFor('the command runs', async () => (await tryRuche('exec -n shop_db ls /data/loading')).status === 0);
    await swarm.kill('node1');
    await swarm.start('node1');
    expect((await restoring).stderr).toContain('has interrupted the restore command');
    await expectPreviousData('shop_db');
  });

  test("the previous data returns if a dump fills the node's disk", async () => {
    await setLabel('shop_db', 'restore-command', 'head -c 400000000 /dev/zero > /data/index; cat > /data/table');
    await expect(restore('shop_db')).rejects.toThrow(/(out of space|No space left|I\/O error).*as they were before/);
    await expectPreviousData('shop_db');
  });
});
