// This test follows docs/guides/volume-backups.md.
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hostPaths } from '../../../src/lab/index.ts';
import { commandsOn, hasRestic, S3, serveS3 } from '../../support/backups.ts';
import { run, waitFor } from '../../support/command.ts';
import { hasMicromamba } from '../../support/conda.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { IS_CONSISTENT, importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { skipUnless } from '../../support/skip.ts';

const PASSWORD = 'the-repository-password';
const STACK = `services:
  db:
    image: postgres:15
    stop_signal: SIGINT
    healthcheck: {test: pg_isready, interval: 10s, start_interval: 1s, start_period: 2m}
    volumes: [data:/data]
    deploy:
      placement: {constraints: [node.role == worker]}
      labels:
        ruche.backup.schedule: "@yearly"
        ruche.backup.command: pg_dumpall -U postgres
        ruche.backup.dump-only: "true"
volumes:
  data:
`;

const requirements = {
  ...requiresPostgres,
  ...skipUnless(hasRestic && hasMicromamba, 'requires restic and micromamba'),
};

describe('PostgreSQL with backups on S3', { ...requirements }, () => {
  let swarm: LabSwarm;
  let directory: string;
  let stopS3: (() => Promise<void>) | undefined;
  /** The node that is destroyed. */
  let home: string;
  const saved = { files: { id: '', transactions: 0 }, dump: { id: '', transactions: 0 } };

  const { ruche, rucheWithInput, tryRuche, docker, snapshots, runningTask } = commandsOn(() => swarm.socketOf('node1'));
  const sql = (statement: string) => ruche('exec -n shop_db psql -Atc', [statement]);
  const transactions = async () => Number(await sql('select count(*) from pgbench_history'));

  async function createCluster(name: string, workers: number): Promise<string> {
    swarm = await LabSwarm.up(name, { managers: 1, workers, heartbeat: 'short' });
    await importPostgres(swarm.socketOf('node1'), 'postgres:15');
    stopS3 = await serveS3(swarm, 'node1', join(directory, 's3'));
    await ruche(`deploy --yes --name shop -f ${directory}/compose.yaml`);
    return await ruche(
      `backup repository set s3:${S3.endpoint}/backups --password-file ${directory}/password`,
      `--access-key-id ${S3.accessKey} --secret-key-file ${directory}/secret`,
    );
  }

  async function expectData(minimum: number): Promise<void> {
    expect(await sql(IS_CONSISTENT)).toBe('t');
    expect(await sql('select count(*) from pgbench_accounts')).toBe('100000');
    expect(await transactions()).toBeGreaterThanOrEqual(minimum);
  }

  async function restoreDump(file: string): Promise<void> {
    await ruche(`volume restore shop_db --snapshot ${saved.dump.id} --output ${file}`);
    await rucheWithInput(await readFile(file, 'utf8'), 'exec shop_db psql -U postgres');
    await expectData(saved.dump.transactions);
  }

  async function restoreFiles(): Promise<string> {
    const before = await runningTask('shop_db');
    const output = await ruche(`volume restore shop_data --yes --snapshot ${saved.files.id}`);
    await runningTask('shop_db', before.id);
    await expectData(saved.files.transactions);
    return output;
  }

  async function destroy(node: string): Promise<void> {
    await labOk(['kill', '--lab', swarm.lab.name, node]);
    await rm(join(hostPaths(swarm.lab, { name: node }).state, 'engine/volumes'), { recursive: true });
    const isDown = async () => (await docker(`node inspect --format {{.Status.State}} ${node}`)) === 'down';
    await waitFor('the node is down', isDown);
    // A task with required data is replaced only when its node is removed.
    await expect(docker(`node rm ${node}`)).rejects.toThrow('has the data in shop_data');
    await docker(`node rm --force ${node}`);
    const isWaiting = async () => (await docker('service ps --no-trunc shop_db')).includes(`waiting for ${node}`);
    await waitFor('the task waits for its data', isWaiting);
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-backup-'));
    await mkdir(join(directory, 's3'));
    const files = { 'compose.yaml': STACK, password: `${PASSWORD}\n`, secret: `${S3.secretKey}\n` };
    for (const [name, text] of Object.entries(files)) await writeFile(join(directory, name), text);
    expect(await createCluster('backup-old', 3)).toContain('Created a new repository');
    home = (await runningTask('shop_db')).node;
    await ruche('exec -n shop_db pgbench --initialize --quiet');
  });
  afterAll(async () => {
    await stopS3?.();
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  test('saves a dump and the files under load, without a restart or a failed transaction', async () => {
    const before = await runningTask('shop_db');
    const load = tryRuche('exec -n shop_db pgbench --no-vacuum --client=2 --rate=100 --time=200');
    let hasLoadEnded = false;
    void load.finally(() => (hasLoadEnded = true));
    await waitFor('pgbench commits', async () => (await transactions()) > 100);
    for (const kind of ['dump', 'files'] as const) {
      const committed = await transactions();
      const output = await ruche(`backup now shop_db${kind === 'files' ? ' --files' : ''}`);
      saved[kind] = { id: /snapshot (\w+)/.exec(output)?.[1] ?? '', transactions: committed };
    }
    const afterBackups = await transactions();
    await waitFor('pgbench continues', async () => (await transactions()) > afterBackups);
    expect(hasLoadEnded).toBe(false);
    expect(await runningTask('shop_db')).toEqual(before);
    expect((await snapshots('shop_db')).map(({ Kind, Hostname }) => `${Kind} ${Hostname}`)).toEqual([
      `dump ${home}`,
      `files ${home}`,
    ]);
    expect(await ruche('volume ls')).toMatch(
      new RegExp(`shop_data +${home} +[\\d.]+ MiB +shop_db +- +\\S+ \\(files\\)`),
    );
    await sql("select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'pgbench'");
    expect((await load).stdout).toContain('number of failed transactions: 0');
  });

  test('gives the worker no credentials', async () => {
    const { directory: files } = hostPaths(swarm.lab, { name: home });
    const found = await run('grep', ['-rlF', '-D', 'skip', '-e', PASSWORD, '-e', S3.secretKey, files]);
    expect(found.stdout).toBe('');
  });

  test('restores the files on another node after the node is destroyed', async () => {
    await destroy(home);
    const other = swarm.workers.find((name) => name !== home) ?? '';
    const restore = `volume restore shop_data --snapshot latest`;
    expect((await tryRuche(restore, '--yes')).stderr).toContain('choose a node with --node');
    expect((await tryRuche(restore, '--yes --node node1')).stderr).toContain('does not satisfy its constraints');
    expect((await tryRuche(restore, `--node ${other}`)).stderr).toContain('--yes');
    expect(await ruche(restore, `--node ${other} --yes`)).toContain(`Move shop_db.1 to ${other}.`);
    expect((await runningTask('shop_db')).node).toBe(other);
    await expectData(saved.files.transactions);
  });

  test('restores the dump on another node after that node is destroyed too', async () => {
    const before = await runningTask('shop_db');
    await destroy(before.node);
    await ruche('volume reset shop_data --yes');
    await runningTask('shop_db', before.id);
    expect(await sql("select to_regclass('pgbench_accounts') is null")).toBe('t');
    await restoreDump(join(directory, 'old.sql'));
  });

  test('restores the dump and the files in a new cluster', async () => {
    await stopS3?.();
    await swarm.down();
    expect(await createCluster('backup-new', 1)).toContain('Opened the repository');
    await restoreDump(join(directory, 'new.sql'));
    await sql('drop table pgbench_accounts');
    expect(await restoreFiles()).toMatch(/Restart shop_db.1.*ruche volume rm --purge shop_data/s);
    expect((await tryRuche('status')).stdout).toContain('healthy');
  });
});
