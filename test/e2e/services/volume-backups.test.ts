import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { BackupStatus } from '../../../src/contract/index.ts';
import { commandsOn, DESCRIBE_VOLUME, FILL_VOLUME, requiresRestic } from '../../support/backups.ts';
import { launchBrowser, startLabDashboard } from '../../support/browser.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { SHORT_WAIT_FLAGS } from '../../support/short-waits.ts';
import { engineIndependent } from '../../support/skip.ts';

const DUMP_ONLY = '--label ruche.backup.dump-only=true';

describe('volume backups', { ...requiresRestic, ...requiresDockerd }, () => {
  let swarm: LabSwarm;
  let directory: string;
  /** A manager that the tests do not kill. */
  let client = 'node1';
  const { ruche, tryRuche, docker, snapshots, runningTask } = commandsOn(() => swarm.socketOf(client));
  const dockerOn = (node: string) => commandsOn(() => swarm.socketOf(node)).docker;
  const pathOf = (node: string, volume: string) => dockerOn(node)(`volume inspect -f {{.Mountpoint}} ${volume}`);
  const volumesOn = async (node: string) => (await dockerOn(node)('volume ls -q')).split('\n');
  const shell = (script: string, ...args: string[]) => succeed('sh', ['-ec', script, 'sh', ...args]);
  const setRepository = (...options: (string | string[])[]) =>
    ruche(`backup repository set ${directory}/repository`, ...options);
  const statusOf = async (name: string) =>
    (JSON.parse(await ruche('backup ls --json')) as BackupStatus[]).find(({ Name }) => Name === name);
  const pausedOn = (node: string) => dockerOn(node)('ps -q --filter status=paused');
  const setCommand = (name: string, command: string) =>
    docker(`service update --detach ${name} --label-add`, [`ruche.backup.command=${command}`]);

  async function createService(name: string, node: string, ...options: (string | string[])[]) {
    await docker(
      `service create --detach --no-resolve-image --name ${name} ${SHORT_WAIT_FLAGS} --stop-signal KILL`,
      `--mount src=${name},dst=/data`,
      `--label ruche.volume.nodes=${node} --label ruche.volume.affinity=require`,
      ...options,
      'busybox sleep 86400',
    );
    return await runningTask(name);
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-backup-'));
    await writeFile(join(directory, 'password'), 'password\n');
    await createFastRepository(join(directory, 'repository'), join(directory, 'password'));
    swarm = await LabSwarm.up('backups', { managers: 3, workers: 2, heartbeat: 'long' });
    await swarm.switchToDockerEngine('node5');
    await importBusybox({ socket: swarm.socketOf('node5') });
  });
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  test('reports a schedule without a repository, and runs it once there is one', async () => {
    await createService('timed', 'node1', '--label', ['ruche.backup.schedule=*/5 * * * * *']);
    expect((await tryRuche('status')).stdout).toContain('the backup of timed cannot run');
    await setRepository(`--password-file ${directory}/password --cluster-schedule`, ['*/5 * * * * *']);
    for (const name of ['timed', 'the cluster state'])
      await waitFor(`${name} is backed up`, async () => (await statusOf(name))?.State === 'complete');
    await docker('service rm timed');
    await setRepository('--cluster-schedule=');

    const [cluster] = JSON.parse(await ruche('volume snapshot ls --json')).filter(
      ({ Kind }: { Kind: string }) => Kind === 'cluster',
    );
    await ruche(`volume restore --snapshot ${cluster.ID} --output ${directory}/swarm.backup`);
    expect(await ruche(`backup verify ${directory}/swarm.backup --passphrase-file ${directory}/password`)).toContain(
      '5 nodes',
    );
    await writeFile(join(directory, 'wrong'), 'wrong');
    const wrong = await tryRuche(`backup repository set ${directory}/repository --password-file ${directory}/wrong`);
    expect(wrong.stderr).toContain('wrong password for the existing backup repository: use the password');
  });

  describe.each([
    { engine: 'the embedded engine', node: 'node4', other: 'node5', name: 'embedded' },
    { engine: 'a Docker Engine', node: 'node5', other: 'node1', name: 'docker' },
  ])('on $engine', ({ node, other, name }) => {
    test('restores every attribute in place, under a new name and on another node', async () => {
      const first = await createService(name, node, '--health-cmd true --health-interval 200ms');
      const marker = join(directory, 'marker');
      await shell(FILL_VOLUME, await pathOf(node, name), marker);
      const original = await shell(DESCRIBE_VOLUME, await pathOf(node, name));
      await ruche(`backup now ${name}`);
      expect(await pausedOn(node)).toBe('');
      expect(await runningTask(name)).toEqual(first);
      const restore = `volume restore ${name} --snapshot latest`;

      await ruche(restore, `--as ${name}-copy`);
      expect(await shell(DESCRIBE_VOLUME, await pathOf(node, `${name}-copy`))).toBe(original);
      expect(await runningTask(name)).toEqual(first);

      await ruche(`exec -n ${name} sh -c`, ['rm /data/random; touch /data/newer']);
      expect(await ruche(restore, '--yes')).toContain('To undo this, run: ruche volume restore --snapshot s');
      const kept = (await volumesOn(node)).find((each) => each.startsWith('ruche-trash-') && each.endsWith(name)) ?? '';
      const second = await runningTask(name, first.id);
      expect(await shell(DESCRIBE_VOLUME, await pathOf(node, name))).toBe(original);
      expect(await ruche(`exec -n ${name} ls /data`)).not.toContain('newer');
      expect(existsSync(join(await pathOf(node, kept), 'newer'))).toBe(true);

      await ruche(restore, `--yes --node ${other}`);
      const third = await runningTask(name, second.id);
      expect(third.node).toBe(other);
      expect(await shell(DESCRIBE_VOLUME, await pathOf(other, name))).toBe(original);
      expect([...(await volumesOn(node)), ...(await volumesOn(other))].join()).not.toContain('-staged-');
      expect(existsSync(marker)).toBe(false);

      // Later tests use this service, and its health check would take a third of a core.
      await docker(`service update --detach --no-resolve-image --no-healthcheck ${name}`);
      await runningTask(name, third.id);
    });

    test('stores the output of a command only if the command succeeds', engineIndependent(name), async () => {
      const service = `${name}-dump`;
      await createService(service, node, '--label ruche.backup.schedule=@yearly', DUMP_ONLY);
      await setCommand(service, 'head -c 5000000 /dev/urandom; echo broken >&2; exit 3');
      const failed = await tryRuche(`backup now ${service}`);
      expect(failed).toMatchObject({ status: 1, stderr: expect.stringContaining('exited with code 3: broken') });
      expect((await tryRuche('status')).stdout).toContain(`the backup of ${service} has failed`);
      await setCommand(service, 'true');
      expect((await tryRuche(`backup now ${service}`)).stderr).toContain('has written nothing');
      expect(await snapshots(service)).toEqual([]);

      await setCommand(service, 'head -c 30000000 /dev/urandom | tee /data/dump');
      await ruche(`backup now ${service}`);
      await ruche(`volume restore ${service} --snapshot latest --output ${directory}/${service}`);
      await succeed('cmp', [join(directory, service), join(await pathOf(node, service), 'dump')]);
      expect((await tryRuche('status')).stdout).not.toContain(service);
    });

    test('stops all processes of a command that is canceled', async () => {
      const service = `${name}-hanging`;
      await createService(service, node, '--label', ['ruche.backup.command=echo start; sleep 7777 | cat; echo end']);
      const isRunning = async () => (await ruche(`exec -n ${service} ps`)).includes('sleep 7777');
      const backup = tryRuche(`backup now ${service}`);
      await waitFor('the command runs', isRunning);
      await ruche(`backup now --cancel ${service}`);
      expect((await backup).stderr).toContain('it was canceled');
      await waitFor('the command has ended', async () => !(await isRunning()));
    });

    test('changes nothing while a container outside the swarm uses the volume', async () => {
      const service = `${name}-busy`;
      const first = await createService(service, node);
      await ruche(`backup now ${service}`);
      await ruche(`exec -n ${service} touch /data/newer`);
      const id = await dockerOn(node)(
        `run -d --name ${service} --network none -v ${service}:/data busybox sleep 86400`,
      );
      const { stderr } = await tryRuche(`volume restore ${service} --snapshot latest --yes`);
      expect(stderr).toContain(`container ${id.slice(0, 12)} still uses volume ${service}; no data was changed`);
      await runningTask(service, first.id);
      expect(await ruche(`exec -n ${service} ls /data`)).toBe('newer');
      await waitFor('the staged data is deleted', async () => !(await volumesOn(node)).join().includes('-staged-'));
    });
  });

  test('refuses a volume with driver options, whose directory may be empty', async () => {
    await dockerOn('node4')(`volume create -o type=none -o o=bind -o device=${directory} device`);
    await createService('device', 'node4');
    expect((await tryRuche('backup now device')).stderr).toContain('only plain local volumes can be copied');
  });

  test('never lets an empty replacement expire the snapshots of another node or an earlier service', async () => {
    await docker('service rm embedded-dump');
    await createService('embedded-dump', 'node4', DUMP_ONLY, '--label', ['ruche.backup.command=echo empty']);
    await ruche('backup now embedded-dump');
    await ruche('backup now embedded');
    await ruche('exec -n embedded sh -c', ['rm -r /data/*']);
    expect(await ruche('backup now embedded')).toContain('has shrunk');
    // Nothing expires until another backup has accepted the new size.
    await ruche('backup now embedded --accept-size');
    await setRepository('--keep-last 1 --keep-daily 0 --keep-weekly 0 --keep-monthly 0');
    await waitFor(
      'the repository is pruned',
      async () => /checked: \d/.test(await ruche('backup repository status')),
      120_000,
    );
    expect((await snapshots('embedded-dump')).map(({ SizeBytes }) => SizeBytes)).toEqual([30_000_000, 6]);
    const copies = await snapshots('embedded');
    // The list also has the data that the two restores have replaced.
    const trashed = copies.filter(({ Local }) => Local?.TrashedAt !== undefined);
    expect(trashed.map(({ Hostname }) => Hostname)).toEqual(['node4', 'node4']);
    const remaining = copies.filter((copy) => !trashed.includes(copy));
    expect(remaining.map(({ Hostname, SizeBytes }) => [Hostname, SizeBytes > 3_000_000])).toEqual([
      ['node4', true],
      ['node5', false],
    ]);
    // The restore to node5 has kept the ID of the volume, so both snapshots belong to one series.
    expect(remaining[0]?.VolumeIDs).toHaveLength(1);
    expect(remaining[1]?.VolumeIDs).toEqual(remaining[0]?.VolumeIDs);
    expect(await ruche('volume restore embedded --snapshot latest --dry-run')).toContain('from node5');
  });

  test('pauses no task while the repository is unavailable', async () => {
    await rename(`${directory}/repository`, `${directory}/away`);
    const { stderr } = await tryRuche('backup now embedded');
    expect(existsSync(`${directory}/repository`)).toBe(false);
    await rename(`${directory}/away`, `${directory}/repository`);
    expect(stderr).toContain('restic cat failed');
  });

  test('shows the backups and their failures in the dashboard', async () => {
    const dashboard = await startLabDashboard(swarm.lab.name);
    onTestFinished(dashboard.stop);
    const browser = await launchBrowser();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    page.setDefaultTimeout(90_000);
    await page.goto(dashboard.link);
    await page.getByRole('link', { name: 'Volumes' }).first().click();
    await page.getByRole('alert').filter({ hasText: 'The backup of device needs attention' }).waitFor();
    await page.getByRole('row').filter({ hasText: 'embedded-dump' }).filter({ hasText: 'Complete' }).waitFor();
    await page.getByRole('columnheader', { name: 'Last backup' }).waitFor();
  });

  describe('with faults', () => {
    let checksum: string;
    const readChecksum = async () => shell('cksum < "$1/file"', await pathOf('node4', 'large'));
    const waitForPause = () => waitFor('the task is paused', async () => (await pausedOn('node4')) !== '');

    /** Returns the file that says whether a container is frozen, with either version of cgroups. */
    const freezerOf = (id: string) =>
      shell(
        'find /sys/fs/cgroup -path "*/$1*" "(" -name freezer.state -o -name cgroup.freeze ")" | sort | head -1',
        id,
      );

    async function killLeader(when: () => Promise<unknown>, command: string) {
      const leader = await swarm.leader();
      client = swarm.managers.find((name) => name !== leader) ?? client;
      const result = tryRuche(command);
      await when();
      await swarm.kill(leader);
      const { status, stderr } = await result;
      await swarm.start(leader);
      expect(status, stderr).toBe(0);
    }

    beforeAll(async () => {
      await createService('large', 'node4');
      await ruche('exec -n large sh -c', ['head -c 60000000 /dev/urandom > /data/file']);
      checksum = await readChecksum();
      // A copy then takes long enough to be interrupted.
      await swarm.limitBandwidth(60);
    });

    test("resumes the task when its node's daemon is killed, and stores no partial snapshot", async () => {
      const backup = tryRuche('backup now large');
      await waitForPause();
      const freezer = await freezerOf(await pausedOn('node4'));
      await swarm.kill('node4');
      expect((await backup).stderr).toContain('the connection to node4 failed');
      await waitFor('the task is thawed', async () => /^(THAWED|0)$/m.test(await readFile(freezer, 'utf8')));
      await swarm.start('node4');
      await waitFor('the task is resumed', async () => (await pausedOn('node4')) === '');
      expect(await snapshots('large')).toEqual([]);
    });

    test('resumes the task when the backup is canceled', async () => {
      const backup = tryRuche('backup now large');
      await waitForPause();
      await ruche('backup now --cancel large');
      expect((await backup).stderr).toContain('it was canceled');
      await waitFor('the task is resumed', async () => (await pausedOn('node4')) === '');
      expect(await snapshots('large')).toEqual([]);
    });

    test('repeats a backup whose leader is killed, and stores no partial snapshot', async () => {
      await killLeader(waitForPause, 'backup now large');
      expect((await snapshots('large')).map(({ SizeBytes }) => SizeBytes > 60_000_000)).toEqual([true]);
      await waitFor('the task is resumed', async () => (await pausedOn('node4')) === '');
    });

    test('finishes a restore whose leader is killed', async () => {
      const before = await runningTask('large');
      await ruche('exec -n large rm /data/file');
      const isStaging = async () => (await volumesOn('node4')).join().includes('large-staged-');
      await killLeader(
        () => waitFor('the restore is staging', isStaging),
        'volume restore large --snapshot latest --yes',
      );
      await runningTask('large', before.id);
      expect(await readChecksum()).toBe(checksum);
    });

    test('resumes a task of a Docker Engine when the daemon is killed', async () => {
      await createService('large-docker', 'node5');
      await ruche('exec -n large-docker sh -c', ['head -c 60000000 /dev/urandom > /data/file']);
      const backup = tryRuche('backup now large-docker');
      const freezer = await freezerOf(
        await waitFor('the task is paused', async () => (await pausedOn('node5')) || undefined),
      );
      await swarm.kill('node5');
      expect((await backup).stderr).toContain('the connection to node5 failed');
      await waitFor('the task is thawed', async () => /^(THAWED|0)$/m.test(await readFile(freezer, 'utf8')));
    });
  });
});
