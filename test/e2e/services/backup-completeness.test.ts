// A backup that is shown as complete must bring the data back. The tests follow one cluster, so they run in order.
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { BackupStatus } from '../../../src/contract/index.ts';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { importBusybox, importImages } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';

const LAB = 'completeness';
/** A failed backup is repeated a minute after its last attempt. */
const RETRY_TIMEOUT_MS = 150_000;
const DUMP = { 'ruche.backup.command': 'cat /db/table', 'ruche.backup.restore-command': 'cat > /db/table' };

describe('complete backups', { ...requiresRestic, ...requiresBtrfs, timeout: 300_000 }, () => {
  let swarm: LabSwarm;
  let directory: string;
  const { ruche, tryRuche, snapshots } = commandsOn(() => swarm.socketOf('node1'));
  const inTask = (service: string, script: string) => ruche(`exec -n ${service} sh -c`, [script]);
  const source = (password: string) => `${directory}/repository --password-file ${directory}/${password}`;
  const statuses = async (): Promise<BackupStatus[]> => JSON.parse(await ruche('backup ls --json'));
  const isComplete = async () => (await statuses()).every(({ State }) => State === 'complete');
  const savedOf = async (name: string) => (await snapshots(name)).filter(({ Local }) => Local === undefined);

  async function deploy(stack: string, protection: object, mounts: readonly string[], keys = {}): Promise<string> {
    const app = { image: 'busybox', command: 'sleep 1d', stop_signal: 'SIGKILL', volumes: mounts, ...keys };
    const project = {
      'x-ruche': { backup: '@yearly', ...protection },
      services: { app: withShortMonitor({ ...app, deploy: { labels: DUMP } }) },
      volumes: Object.fromEntries(mounts.map((mount) => [mount.split(':')[0], {}])),
    };
    await writeFile(join(directory, 'compose.yaml'), JSON.stringify(project));
    const { status, stdout, stderr } = await tryRuche(
      `deploy --yes --allow-empty-volumes --pull never --name ${stack} -f ${directory}/compose.yaml`,
    );
    expect(status, stderr).toBe(0);
    return stdout + stderr;
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-completeness-'));
    for (const name of ['old', 'new']) await writeFile(join(directory, name), name);
    await createFastRepository(join(directory, 'repository'), join(directory, 'old'));
    swarm = await LabSwarm.up(LAB, { managers: 1, workers: 0 });
    await ruche('backup repository set', source('old'));
  });
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  test('a service with a dump and two volumes has the files of both', async () => {
    expect(await deploy('two', {}, ['db:/db', 'uploads:/uploads'])).toContain('dump-only=true if the dump has all');
    await inTask('two_app', 'echo rows > /db/table; echo photo > /uploads/file');
    await ruche('backup now two_app');
    await inTask('two_app', 'rm /db/table /uploads/file');
    await ruche('volume restore two_uploads --snapshot latest --yes');
    await ruche('volume restore two_app --snapshot latest --volume two_db --yes');
    expect(await inTask('two_app', 'cat /db/table /uploads/file')).toBe('rows\nphoto');
    await ruche(`volume restore two_app --snapshot latest --output ${directory}/dump`);
    expect(await readFile(join(directory, 'dump'), 'utf8')).toBe('rows\n');
  });

  test('a dump of the wrong data does not replace the files of a service with snapshots', async () => {
    await deploy('pooled', { snapshots: '24h' }, ['db:/db']);
    await inTask('pooled_app', 'echo empty > /db/table; head -c 2000000 /dev/urandom > /db/orders');
    expect(await ruche('backup now pooled_app')).toContain('has only 6 bytes');
    await ruche('backup now pooled_app --accept-size');
    await inTask('pooled_app', 'rm /db/orders');
    await ruche('volume restore pooled_app --snapshot latest --yes');
    expect(await inTask('pooled_app', 'wc -c < /db/orders')).toBe('2000000');
  });

  test('a verification notices deleted snapshots, and the backups are repeated', async () => {
    await ruche('backup now');
    const folder = join(directory, 'repository/snapshots');
    for (const name of await readdir(folder)) await rm(join(folder, name));
    await expect(ruche('backup verify')).rejects.toThrow(/no longer has the last backup of .*two_app/);
    await waitFor('the backups are repeated', isComplete, RETRY_TIMEOUT_MS);
    expect(await savedOf('two_uploads')).toContainEqual(expect.objectContaining({ Kind: 'files' }));
    expect(await ruche('backup verify')).toContain('intact');
  });

  test('the backup with the data does not expire while its successor has shrunk', async () => {
    await inTask('pooled_app', 'mv /db/orders /tmp');
    expect(await ruche('backup now pooled_app')).toContain('has shrunk');
    await ruche('backup repository set', source('old'), '--keep-last 1');
    await waitFor('the retention is applied', async () => /checked: \d/.test(await ruche('backup repository status')));
    expect((await savedOf('pooled_db')).some(({ SizeBytes }) => SizeBytes > 2_000_000)).toBe(true);
    await inTask('pooled_app', 'mv /tmp/orders /db');
    await ruche('backup now pooled_app');
  });

  test('all data is back after a change of the password and the loss of the cluster', async () => {
    // The dump of this service is from before it got a new volume.
    await importImages({ socket: swarm.socketOf('node1') }, { 'database:1': ['ENV PG_MAJOR=15 PGDATA=/db'] });
    const database = { image: 'database:1', command: ['sh', '-c', 'postgres; sleep 1d'] };
    expect(await deploy('upgraded', {}, ['v15:/db'], database)).toContain('only its dump');
    await inTask('upgraded_app', 'echo rows > /db/table');
    await ruche('backup now upgraded_app');
    await deploy('upgraded', {}, ['v17:/db'], database);
    await ruche('volume restore upgraded_app --snapshot latest --yes');
    expect((await tryRuche('status')).stdout).toContain('does not include the volume upgraded_v17');

    const before = new Date(Math.floor(Date.now() / 1_000) * 1_000).toISOString();
    const access = ['--no-cache', `--repo=${directory}/repository`, `--password-file=${directory}/old`];
    // The command needs an exclusive lock, which fails while the cluster state is being saved.
    await waitFor('the password is changed', () =>
      succeed('restic', [...access, 'key', 'passwd', `--new-password-file=${directory}/new`]).catch(() => undefined),
    );
    // The earlier state of the cluster must outlast the retention that follows.
    expect(await ruche('backup repository set', source('new'), '--keep-last 5')).toContain('keep the former password');
    const isSaved = async () => (await statuses()).some(({ ServiceID, State }) => !ServiceID && State === 'complete');
    await waitFor('the cluster state is saved', isSaved, RETRY_TIMEOUT_MS);

    await swarm.down();
    await labOk(['up', '--lab', LAB, '--no-swarm', '--managers', '1', '--workers', '0']);
    swarm = await LabSwarm.attach(LAB);
    await importBusybox({ socket: swarm.socketOf('node1') });
    const restore = `cluster restore ${source('new')} --lab ${LAB} --yes`;
    await expect(ruche(restore, `--dry-run --before ${before}`)).rejects.toThrow('--passphrase-file');
    await ruche(restore, `--dry-run --before ${before} --passphrase-file ${directory}/old`);
    expect(await ruche(restore)).toContain('upgraded_v17 has no backup of its own');
    expect(await inTask('two_app', 'cat /db/table /uploads/file')).toBe('rows\nphoto');
    expect(await inTask('pooled_app', 'wc -c < /db/orders')).toBe('2000000');
    expect(await inTask('upgraded_app', 'cat /db/table')).toBe('rows');
    expect(await ruche('backup ls')).not.toMatch(/two_uploads +node1 +no backup/);
  });
});
