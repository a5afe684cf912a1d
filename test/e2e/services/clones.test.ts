// A shop on PostgreSQL takes orders throughout, while its operator works on clones of it. The tests build on each other.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { CloneInfo } from '../../../src/contract/index.ts';
import { labHostAddress } from '../../../src/lab/index.ts';
import type { BackupSnapshot } from '../../../src/model/index.ts';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { run } from '../../support/command.ts';
import { statusOf } from '../../support/ingress/client.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const SLOW = { timeout: OPERATION_TIMEOUT_MS, interval: 500 };
const RUCHE = `'${process.execPath}' '${resolve('dist/ruche.mjs')}'`;

const SERVER = `[ -s $PGDATA/PG_VERSION ] || { initdb --no-sync --no-locale -U postgres --auth=trust; echo host all all all trust >> $PGDATA/pg_hba.conf; }
  exec postgres -c listen_addresses='*' -c unix_socket_directories=/tmp -c shared_buffers=16MB`;
const ORDER = `#!/bin/sh
psql -h db -qc "insert into orders (email) values ('visitor@shop.test')" && printf 'Content-Type: text/plain\\n\\nok' || printf 'Status: 500\\n\\n'`;
const SCHEMA = 'create table orders (id serial primary key, email text)';
const CHECK = `test "$(psql -Atc 'select count(*) from orders')" -gt 0; echo the orders are there`;

describe('clones of a shop', { ...requiresBtrfs, ...requiresRestic, ...requiresPostgres, timeout: 600_000 }, () => {
  let swarm: LabSwarm;
  let root: string;
  /** The environment of an operator of the stack, who works through the HTTPS endpoint. */
  let operator: Record<string, string>;
  let visitors: Promise<void>;
  const statuses: number[] = [];
  const closing = new AbortController();
  const admin = commandsOn(() => swarm.socketOf('node1'));
  const address = (name: string) => labHostAddress(swarm.lab, { name });

  const shell = (script: string, env = operator) =>
    run('bash', ['-o', 'pipefail', '-c', `ruche() { ${RUCHE} "$@"; }; cd ${root}/shop; ${script}`], {
      env,
      timeoutMs: OPERATION_TIMEOUT_MS,
    });
  async function ok(script: string, env = operator): Promise<string> {
    const { status, stdout, stderr } = await shell(script, env);
    expect(status, stdout + stderr).toBe(0);
    return stdout.trim();
  }
  const sql = (statement: string, options = '') => ok(`ruche exec -n ${options} db psql -Atc "${statement}"`);

  function writeProject({ migration = `psql -h db -c '${SCHEMA}'`, dump = 'pg_dump', settings = {} } = {}) {
    const image = 'postgres:15';
    const labels = {
      'ruche.backup.command': dump,
      'ruche.backup.restore-command': 'psql -v ON_ERROR_STOP=1',
      'ruche.backup.check': CHECK,
    };
    const route = { 'ruche.http.host': 'shop.test', 'ruche.http.port': '8000', 'ruche.http.tls': 'off' };
    const services = {
      db: withShortMonitor({
        image,
        command: ['sh', '-c', SERVER],
        stop_signal: 'SIGINT',
        volumes: ['data:/data'],
        secrets: ['key'],
        healthcheck: { test: ['CMD', 'pg_isready'], interval: '1m' },
        deploy: { labels },
      }),
      migrate: { image, command: ['sh', '-c', migration], depends_on: { db: { condition: 'service_healthy' } } },
      web: withShortMonitor({
        image,
        command: 'busybox httpd -f -p 8000 -h /www',
        stop_signal: 'SIGKILL',
        volumes: ['./www:/www:ro'],
        depends_on: { migrate: { condition: 'service_completed_successfully' } },
        deploy: { labels: route },
      }),
      status: withShortMonitor({
        image: 'busybox',
        command: 'httpd -f -v',
        stop_signal: 'SIGKILL',
        ports: ['0.0.0.0:8080:80'],
      }),
    };
    const project = {
      'x-ruche': { standby: '10s', backup: '@yearly', ...settings },
      services,
      volumes: { data: {} },
      secrets: { key: { file: './key' } },
    };
    writeFileSync(join(root, 'shop/compose.yaml'), JSON.stringify(project).replaceAll('$', '$$$$'));
  }
  const deploy = (options = '') => shell(`ruche deploy --pull never ${options}`);

  async function expectNoLeftovers(): Promise<void> {
    const lists = ['stack ls', 'volume ls', 'volume ls --trash'].map((list) => () => admin.ruche(list));
    const onNodes = swarm.hosts.flatMap((host) => {
      const { docker } = commandsOn(() => swarm.socketOf(host));
      return ['ps -a', 'volume ls', 'network ls', 'secret ls'].map((list) => () => docker(list));
    });
    await expect.poll(() => lists[0]?.(), SLOW).not.toContain('--clone-');
    for (const list of [...lists, ...onNodes]) expect(await list()).not.toContain('--clone-');
  }

  /** Starts a command that stays in a clone until it is killed. */
  async function openClone() {
    const command = `cd ${root}/shop; exec ${RUCHE} exec -n --at 0s db sh -c 'echo open; exec busybox sleep 1d'`;
    const client = spawn('sh', ['-c', command], { env: { ...process.env, ...operator } });
    await once(client.stdout, 'data');
    const clones = (await admin.ruche('stack ls -q')).split('\n').filter((name) => name.includes('--clone-'));
    return { client, name: clones[0] ?? expect.unreachable() };
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-clones-'));
    mkdirSync(join(root, 'shop/www/cgi-bin'), { recursive: true });
    writeFileSync(join(root, 'shop/www/cgi-bin/order'), ORDER, { mode: 0o755 });
    writeFileSync(join(root, 'shop/key'), 'the secret');
    writeFileSync(join(root, 'password'), 'password\n');
    swarm = await LabSwarm.up('clones', { managers: 3, workers: 0 });
    await importPostgres(swarm.socketOf('node1'), 'postgres:15');
    await createFastRepository(join(root, 'repository'), join(root, 'password'));
    await admin.ruche(`backup repository set ${root}/repository --password-file ${root}/password`);
    await admin.ruche('endpoint enable');
    await admin.ruche(
      'user create alice --no-password --role operator --stack shop --allow host:shop.test --allow port:8080',
    );
    operator = {
      HOME: root,
      RUCHE_URL: `https://${address('node1')}:2378`,
      RUCHE_TOKEN: await admin.ruche('token create laptop --user alice'),
      RUCHE_FINGERPRINT: /sha256:\S+/i.exec(await admin.ruche('endpoint status'))?.[0] ?? expect.unreachable(),
    };
    writeProject();
    await ok('ruche deploy --yes --pull never', { HOME: root, DOCKER_HOST: `unix://${swarm.socketOf('node1')}` });
    await sql("insert into orders (email) select 'early@shop.test' from generate_series(1, 1000)");
    visitors = (async () => {
      for (; !closing.signal.aborted; await sleep(200))
        statuses.push(await statusOf({ name: 'shop.test', path: '/cgi-bin/order', host: address('node1'), port: 80 }));
    })();
  }, 600_000);
  afterAll(async () => {
    closing.abort();
    await visitors;
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  });

  test('deleted rows come back through a pipe, and the later orders stay', async () => {
    await ok('ruche volume snapshot create db');
    await sleep(1_000);
    const before = new Date().toISOString();
    await sql('delete from orders where id < 500');
    await ok(`ruche exec --at ${before} db psql -U postgres -c 'copy (select * from orders where id < 500) to stdout' |
      ruche exec db psql -U postgres -c 'copy orders from stdin'`);
    expect(await sql('select count(*) = max(id), count(*) > 1001 from orders')).toBe('t|t');
    expect(await admin.ruche('audit --user alice')).toMatch(/clone\.create.*snapshots=s[0-9a-f]/);
    await expectNoLeftovers();
  });

  test('a command in a clone has its exit status, the secrets, and no effect on the stack', async () => {
    const script = 'cat /run/secrets/key; psql -qc "drop table orders"; exit 7';
    const { status, stdout, stderr } = await shell(`ruche exec -n --at 0s db sh -c '${script}'`);
    expect({ status, stdout }).toEqual({ status: 7, stdout: 'the secret' });
    expect(stderr).toMatch(/shop_data: snapshot s[0-9a-f]{7} /);
    expect(await sql('select count(*) > 1000 from orders')).toBe('t');
    expect((await shell('ruche exec -n --at 3h db true')).stderr).toContain('there is no snapshot');
  });

  test('a clone reaches nothing that its original does', async () => {
    const listen = `require('net').createServer((socket) => { console.log('connection'); socket.end(); }).listen(9999)`;
    const listeners = swarm.hosts.map((host) => {
      const [program = '', ...args] = [...swarm.nsenterPrefix(host), process.execPath, '-e', listen];
      return spawn('setpriv', ['--pdeathsig=KILL', program, ...args]);
    });
    let connections = '';
    for (const listener of listeners) listener.stdout.on('data', (line) => (connections += line));
    const database = await ok('ruche exec -n db busybox hostname -i');
    const targets = [
      ...swarm.hosts.flatMap((host) => [9999, 8080, 80].map((port) => `${address(host)} ${port}`)),
      '169.254.255.1 9999',
      `${database} 5432`,
      'shop_status 80',
    ];
    const attempts = targets.map((target) => `(busybox nc -w 2 ${target} -e busybox true && echo ${target}) &`);
    const probe = (options: string) =>
      ok(`ruche exec -n ${options} web sh -c '${attempts.join(' ')} wait; psql -h db -Atc "select 1"'`);
    try {
      expect(await probe('--at 0s')).toBe('1');
      expect(connections).toBe('');
      expect((await probe('')).split('\n').sort()).toEqual([...targets, '1'].sort());
    } finally {
      for (const listener of listeners) listener.kill();
    }
    // A node that forwarded the query would respond with SERVFAIL, because the lab has no upstream server.
    const lookup = await shell('ruche exec -n --at 0s db busybox nslookup -type=a outside.test');
    expect(lookup.stdout).toContain('NXDOMAIN');
  });

  test('a migration that fails only on real rows is stopped, and the stack is unchanged', async () => {
    const migration = "psql -h db -c 'create unique index on orders (email)'";
    writeProject({ migration, settings: { rehearse: true } });
    const history = await ok('ruche stack history');
    const { status, stdout } = await deploy('--yes');
    expect(stdout).toMatch(/The job shop_migrate failed:.*could not create unique index.*The rehearsal failed/s);
    expect(status).toBe(1);
    expect(await ok('ruche stack history')).toBe(history);
  });

  test('a dry run stops after the rehearsal, and a good release continues', async () => {
    writeProject({ migration: "psql -h db -c 'alter table orders add column note text'" });
    const hasColumn = () => sql("select count(*) from information_schema.columns where column_name = 'note'");
    const dryRun = await deploy('--rehearse --dry-run');
    expect(dryRun.stdout).toMatch(/The job shop_migrate completed in .*The rehearsal passed/s);
    expect([dryRun.status, await hasColumn()]).toEqual([0, '0']);
    await ok('ruche deploy --pull never --rehearse --yes');
    expect(await hasColumn()).toBe('1');
  });

  test('a release whose job needs the outside is not rehearsed, which needs a confirmation', async () => {
    const fetchStatus = `busybox nc -w 2 ${address('node1')} 8080 -e busybox true`;
    writeProject({ migration: fetchStatus });
    await ok('ruche deploy --pull never --yes');
    writeProject({ migration: `${fetchStatus} && true`, settings: { rehearse: true } });
    const { status, stdout, stderr } = await deploy();
    expect(stdout).toContain('The release is not rehearsed: the running version of shop_migrate fails in the same way');
    expect([status, stderr]).toEqual([1, expect.stringContaining('--yes')]);
  });

  test('a drill fails for a backup without a table, and the cluster is degraded until one passes', async () => {
    const migration = 'true';
    writeProject({ migration, dump: 'pg_dump --exclude-table=orders*' });
    await ok('ruche deploy --pull never --yes && ruche backup now db');
    const failed = await shell('ruche backup drill');
    expect(failed.stdout).toMatch(/shop_db passed.*failed with the dumps.*relation "orders" does not exist/s);
    expect(failed.status).toBe(1);
    const status = async () => (await admin.tryRuche('status')).stdout;
    expect(await status()).toMatch(/degraded.*the backup of shop has failed its drill/is);
    expect(await ok('ruche history --kind drill')).toContain('relation "orders" does not exist');

    writeProject({ migration });
    await ok('ruche deploy --pull never --yes && ruche backup now db');
    writeProject({ migration, settings: { drill: '*/10 * * * * *' } });
    await ok('ruche deploy --pull never --yes');
    await expect.poll(status, SLOW).not.toContain('drill');
    writeProject({ migration });
    await ok('ruche deploy --pull never --yes; ruche backup drill --cancel; true');
    expect(await ok('ruche backup ls')).toMatch(/shop .* passed .* the backup of .*the orders are there/s);
    const [{ Drills }]: [{ Drills: CloneInfo[] }] = JSON.parse(await ok('ruche backup ls --json'));
    expect(Drills.find(({ State }) => State === 'passed')?.Snapshots).toMatchObject([
      { IsBackup: true },
      { Kind: 'dump' },
    ]);
    await expectNoLeftovers();
  });

  test('no order has failed so far', async () => {
    closing.abort();
    await visitors;
    expect(new Set(statuses)).toEqual(new Set([200]));
  });

  test('a clone is closed to other users, and is removed when its client is killed', async () => {
    const { client, name } = await openClone();
    for (const [user, scope] of [
      ['bob', ''],
      ['ci', ' --previews-only'],
    ]) {
      await admin.ruche(`user create ${user} --no-password --role operator --stack shop${scope}`);
      const other = { ...operator, RUCHE_TOKEN: await admin.ruche(`token create own --user ${user}`) };
      expect((await shell(`ruche exec -n ${name}_db true`, other)).status).toBe(1);
      expect((await shell(`ruche volume export ${name}_data ${root}/stolen.tar`, other)).status).toBe(1);
    }
    expect((await admin.tryRuche(`scale ${name}_db=2`)).stderr).toContain('only the cluster can change');
    client.kill('SIGKILL');
    await expectNoLeftovers();
  });

  test('a failover ends the clone on its node, and offers the command that opens the missing writes', async () => {
    const { node } = await admin.runningTask('shop_db');
    const otherNode = swarm.hosts.find((host) => host !== node) ?? expect.unreachable();
    const { ruche, tryRuche, runningTask } = commandsOn(() => swarm.socketOf(otherNode));
    operator = { HOME: root, DOCKER_HOST: `unix://${swarm.socketOf(otherNode)}` };
    const { client } = await openClone();
    const exit = once(client, 'exit');
    await sql("insert into orders (email) values ('last@shop.test')");
    await labOk(['kill', '--lab', swarm.lab.name, node]);
    expect(await exit).toEqual([1, null]);
    await expect.poll(async () => (await runningTask('shop_db')).node, SLOW).not.toBe(node);

    await swarm.start(node);
    await expect.poll(() => ruche('volume snapshot ls shop_data'), SLOW).toContain('left behind');
    const [command] = /ruche exec --from-trash .*/.exec((await tryRuche('status')).stdout) ?? expect.unreachable();
    expect(await ok(`${command} psql -Atc "select count(*) from orders where email like 'last@%'"`)).toBe('1');
    await expectNoLeftovers();
  });

  test('a drain ends a clone, and its client reports that', async () => {
    const { client, name } = await openClone();
    const { node } = await admin.runningTask(`${name}_db`);
    const [stderr, exit] = [text(client.stderr), once(client, 'exit')];
    await admin.docker(`node update --availability drain ${node}`);
    expect(await exit).toEqual([1, null]);
    expect(await stderr).toContain(`its node ${node} is being drained`);
    await admin.docker(`node update --availability active ${node}`);
    await expectNoLeftovers();
  });

  test('a removed stack loses the records of its drills, and its data can still be opened', async () => {
    await ok('ruche stack rm shop --volumes --yes');
    const snapshots: BackupSnapshot[] = JSON.parse(await ok('ruche volume snapshot ls shop_data --json'));
    const removed = snapshots.findLast(({ Local }) => Local?.Reason === 'removed') ?? expect.unreachable();
    expect(await ok(`ruche exec -n --snapshot ${removed.ID} shop_db cat /run/secrets/key`)).toBe('the secret');
    await expect.poll(() => ok('ruche backup ls'), SLOW).not.toContain('DRILL');
    await expectNoLeftovers();
  });
});
