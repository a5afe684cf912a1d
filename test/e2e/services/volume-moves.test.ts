// This test follows docs/reference/volumes.md.
import { existsSync, mkdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { MovePlanInfo, VolumeOperationInfo } from '../../../src/contract/index.ts';
import { hostPaths } from '../../../src/lab/index.ts';
import { apiCall } from '../../support/api-call.ts';
import { commandsOn, DESCRIBE_VOLUME, FILL_VOLUME } from '../../support/backups.ts';
import { launchBrowser, startLabDashboard } from '../../support/browser.ts';
import { importBusybox, importImages } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { healthcheckInstruction, SHORT_WAIT_FLAGS } from '../../support/short-waits.ts';
import { inSoakTier, isSoak } from '../../support/tier.ts';

const PHASES = ['staging', 'stopping', 'finishing', 'swapping', 'starting'] as const;
const WAIT_MS = 180_000;

describe('volume moves', () => {
  let swarm: LabSwarm;
  /** A manager that the current test does not kill. */
  let client = 'node1';
  const { ruche, tryRuche, docker, runningTask } = commandsOn(() => swarm.socketOf(client));
  const dockerOn = (node: string) => commandsOn(() => swarm.socketOf(node)).docker;
  const pathOf = (node: string, volume: string) => dockerOn(node)(`volume inspect -f {{.Mountpoint}} ${volume}`);
  const shell = (script: string, ...args: string[]) => succeed('sh', ['-ec', script, 'sh', ...args]);
  const createService = (name: string, ...options: string[]) =>
    docker(
      `service create --no-resolve-image --name ${name} --stop-signal KILL ${SHORT_WAIT_FLAGS}`,
      ...options,
      'busybox sleep 86400',
    );
  const waitForCleanup = (node: string) =>
    waitFor(
      'the staged data is deleted',
      async () => !(await dockerOn(node)('volume ls')).includes('-staged-'),
      WAIT_MS,
    );

  beforeAll(async () => {
    swarm = await LabSwarm.up('moves', { managers: 3, workers: 2, heartbeat: 'short' }, '--separate-images');
  });
  afterAll(() => swarm?.down());

  describe('of PostgreSQL under load', { ...requiresPostgres }, () => {
    const sql = (statement: string) => ruche('exec -n db psql -Atc', [statement]);
    /** The rows whose commit a client has seen. */
    const committed: number[] = [];
    let lastRow = 0;

    /** Inserts rows through the task's node, one at a time, until the task stops or the signal aborts. */
    async function write(node: string, signal: AbortSignal): Promise<void> {
      const container = await dockerOn(node)('ps -q --filter name=db.1');
      while (!signal.aborted) {
        const row = ++lastRow;
        const insert = dockerOn(node)(`exec ${container} psql -c`, [`insert into journal values (${row})`]);
        const [outcome] = await Promise.allSettled([insert]);
        if (outcome.status === 'fulfilled' && outcome.value === 'INSERT 0 1') committed.push(row);
        else await sleep(500);
      }
    }

    /** Returns the state of a move, or `undefined` while there is no leader. */
    async function readMove(id: string): Promise<VolumeOperationInfo | undefined> {
      const { status, body } = await apiCall(swarm.socketOf(client), 'GET', `/ruche/v1/volume-operations/${id}`);
      return status === 200 ? (body as VolumeOperationInfo) : undefined;
    }

    /** Runs a move, and kills a host with its containers when the move reaches a phase. Returns the phase that was seen. */
    async function interrupt(role: 'source' | 'target' | 'leader', phase: (typeof PHASES)[number]) {
      const leader = await swarm.leader();
      client = swarm.managers.find((name) => name !== leader) ?? client;
      const source = (await runningTask('db')).node;
      const target = source === 'node4' ? 'node5' : 'node4';
      const victim = { source, target, leader }[role];
      const pid = await swarm.daemonPid(victim);
      const stopWriting = new AbortController();
      const before = committed.length;
      const writing = write(source, stopWriting.signal);
      onTestFinished(() => stopWriting.abort());
      await waitFor('a row is committed', async () => committed.length > before, WAIT_MS);

      const body = { Service: 'db', Node: target, Confirmed: true };
      const started = await apiCall(swarm.socketOf(client), 'POST', '/ruche/v1/volume-operations/move', body);
      const { ID = expect.unreachable(JSON.stringify(started.body)) } = started.body as MovePlanInfo;
      const earlier: readonly string[] = PHASES.slice(0, PHASES.indexOf(phase));
      let seen = await readMove(ID);
      while (seen === undefined || earlier.includes(seen.Phase)) {
        // `waitFor` backs off, so it would miss a short phase.
        await sleep(10);
        seen = await readMove(ID);
      }
      process.kill(pid, 'SIGKILL');
      // The source loses its power too, so that PostgreSQL has to recover. The others lose only their daemon.
      if (role === 'source') await labOk(['kill', '--lab', swarm.lab.name, victim]);
      const isPastVictim = async () => ['starting', 'complete', 'failed'].includes((await readMove(ID))?.Phase ?? '');
      await waitFor('the move continues without the host', isPastVictim, WAIT_MS);
      await swarm.start(victim);
      await swarm.waitUntilRejoined(victim);
      const hasEnded = async () => ['complete', 'failed'].includes((await readMove(ID))?.Phase ?? '');
      await waitFor('the move ends', hasEnded, WAIT_MS);
      stopWriting.abort();
      await writing;

      const result = await waitFor('the result is readable', () => readMove(ID), WAIT_MS);
      const readRows = () => sql('select id from journal').catch(() => undefined);
      const rows = new Set((await waitFor('PostgreSQL answers', readRows, WAIT_MS)).split('\n').map(Number));
      expect(committed.filter((row) => !rows.has(row))).toEqual([]);
      expect((await runningTask('db')).node, result.Error).toBe(result.Phase === 'complete' ? target : source);
      if (role === 'leader') expect(result.Phase, result.Error).toBe('complete');
      await waitForCleanup(target);
      return seen.Phase;
    }

    beforeAll(async () => {
      await importPostgres(swarm.socketOf('node1'), 'postgres:15', healthcheckInstruction('pg_isready'));
      await docker(
        'service create --no-resolve-image --name db --mount src=pgdata,dst=/data --constraint node.role==worker',
        '--label ruche.volume.affinity=require --stop-signal SIGINT --restart-delay 1s',
        'postgres:15',
      );
      await sql('create table journal (id int primary key)');
    });
    afterAll(() => docker('service rm db'));

    // The simulator's plan `data` interrupts moves in the other tiers.
    const phases = PHASES.filter((phase) => isSoak || phase === 'finishing');
    for (const role of ['source', 'leader', ...inSoakTier(['target'] as const)] as const)
      test.each(phases)(`lose no committed row if the ${role} is killed while %s`, async (phase) => {
        // A short phase can pass between two polls.
        await waitFor(`the kill hits ${phase}`, async () => (await interrupt(role, phase)) === phase, 360_000);
      });
  });

  test('keep every attribute, take a reader along, and work between both engines', requiresDockerd, async () => {
    client = 'node1';
    await swarm.switchToDockerEngine('node5');
    await importBusybox({ socket: swarm.socketOf('node5') });
    await createService('files', '--mount src=files,dst=/data --label ruche.volume.nodes=node4');
    await createService('reader', '--mount src=files,dst=/data,ro --label ruche.placement.with=files');
    const marker = join(hostPaths(swarm.lab, { name: 'node4' }).directory, 'marker');
    await shell(FILL_VOLUME, await pathOf('node4', 'files'), marker);
    const original = await shell(DESCRIBE_VOLUME, await pathOf('node4', 'files'));

    expect(await ruche('volume move files node5 --dry-run')).toContain('Stop files.1, reader.1');
    expect((await tryRuche('volume move files node5')).stderr).toContain('--yes');
    for (const node of ['node5', await swarm.leader(), 'node4']) {
      const output = await ruche(`volume move files.1 ${node} --yes`);
      expect(output).toContain(`Moved files.1, reader.1 to ${node}.`);
      expect(output).toContain('will keep the old copy in its trash');
      expect([(await runningTask('files')).node, (await runningTask('reader')).node]).toEqual([node, node]);
      expect(await shell(DESCRIBE_VOLUME, await pathOf(node, 'files'))).toBe(original);
    }
    await expect.poll(() => ruche('volume ls --trash')).toMatch(/^files +node5 /m);
    const trashed = await dockerOn('node5')('volume ls -q -f name=ruche-trash-');
    expect(await shell(DESCRIBE_VOLUME, await pathOf('node5', trashed))).toBe(original);
    expect(existsSync(marker)).toBe(false);
    expect(await ruche('volume history')).toMatch(/files.1 +node4 +node5 +complete/);
    await docker('service rm files reader');
  });

  test('return to the source if a standalone container uses the volume', async () => {
    await createService('busy', '--mount src=busy,dst=/data --label ruche.volume.nodes=node4');
    await importBusybox({ socket: swarm.socketOf('node4') });
    await dockerOn('node4')('run -d --name intruder --network none -v busy:/data busybox sleep 86400');
    const { status, stderr } = await tryRuche('volume move busy node2');
    expect([status, stderr]).toEqual([
      1,
      expect.stringMatching(/container [0-9a-f]{12} still uses volume busy; the data stays on node4/),
    ]);
    expect((await runningTask('busy')).node).toBe('node4');
    await waitForCleanup('node2');
    await dockerOn('node4')('rm -f intruder');
    await docker('service rm busy');
  });

  test('leave the task running if it could not start on the target', async () => {
    const expectRejection = async (service: string, reason: string) => {
      const before = await runningTask(service);
      const { status, stderr } = await tryRuche(`volume move ${service} node2`);
      expect([status, stderr]).toEqual([1, expect.stringContaining(`on node2, ${service} would not start: ${reason}`)]);
      expect(await runningTask(service)).toEqual(before);
      await docker(`service rm ${service}`);
    };
    const onNode4 = '--mount src=stuck,dst=/data --label ruche.volume.nodes=node4';
    // Managers never fetch an image from a worker by its name.
    await importImages({ socket: swarm.socketOf('node4') }, { 'registry.invalid/private:1': [] });
    await docker(
      'service create --no-resolve-image --name private --stop-grace-period 0s',
      onNode4,
      'registry.invalid/private:1 sleep 86400',
    );
    await expectRejection('private', 'No such image');

    // The hosts of a lab share their files, so the directory is removed once the task has it.
    const directory = join(hostPaths(swarm.lab, { name: 'node4' }).directory, 'settings');
    mkdirSync(directory);
    await createService('bound', onNode4, `--mount type=bind,ro,src=${directory},dst=/settings`);
    rmdirSync(directory);
    await expectRejection('bound', `the source ${directory} of its bind mount does not exist`);
  });

  test.each([
    ['space', 'size=1m', /the data needs/],
    // So few inodes can run out between two checks of the disk.
    ['inodes', 'nr_inodes=50', /almost out of inodes|No space left on device/],
  ])('leave the task running if the target runs out of %s', async (name, limit, reason) => {
    await createService(name, `--mount src=${name},dst=/data --label ruche.volume.nodes=node4`);
    await ruche(`exec -n ${name} sh -c`, ['cd /data; touch $(seq 100); head -c 2000000 /dev/urandom > 1']);
    const before = await runningTask(name);
    const volumes = join(hostPaths(swarm.lab, { name: 'node3' }).directory, 'state/engine/volumes');
    const onTarget = ['--mount', `--target=${await swarm.daemonPid('node3')}`];
    await succeed('nsenter', [...onTarget, 'mount', '-t', 'tmpfs', '-o', limit, 'small', volumes]);
    onTestFinished(async () => void (await succeed('nsenter', [...onTarget, 'umount', volumes])));
    const { status, stderr } = await tryRuche(`volume move ${name} node3`);
    expect([status, stderr]).toEqual([1, expect.stringMatching(reason)]);
    expect(await runningTask(name)).toEqual(before);
    await waitForCleanup('node3');
    await docker(`service rm ${name}`);
  });

  test('fetch an image from the managers, and print the command that removes the old copy', async () => {
    await importImages({ socket: swarm.socketOf('node1') }, { 'fresh:1': ['ENV FRESH=1'] });
    await docker(
      'service create --no-resolve-image --name fresh --stop-grace-period 0s --mount src=fresh,dst=/data',
      '--label ruche.volume.nodes=node1 fresh:1 sleep 86400',
    );
    // An empty volume is deleted instead of going to the trash.
    await ruche('exec -n fresh touch /data/note');
    const [, removal] = (await ruche('volume move fresh node4')).split('run: ruche ');
    await expect.poll(() => ruche('volume ls --trash')).toMatch(/^fresh +node1 /m);
    await ruche(`${removal} --yes`);
    expect(await ruche('volume ls --trash')).not.toContain('fresh');
    expect(await dockerOn('node1')('volume ls')).not.toContain('fresh');
    await docker('service rm fresh');
  });

  test("are offered by the dashboard's drain", async () => {
    await createService('notes', '--mount src=notes,dst=/data --label ruche.volume.nodes=node4');
    const dashboard = await startLabDashboard(swarm.lab.name);
    onTestFinished(() => dashboard.stop());
    const browser = await launchBrowser();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    page.setDefaultTimeout(WAIT_MS);
    await page.goto(dashboard.link);
    await page.getByRole('link', { name: 'Nodes' }).first().click();
    await page.getByRole('link', { name: 'node4' }).first().click();
    await page.getByRole('button', { name: 'Drain node4' }).click();
    await page.getByText('A drain leaves the data of notes.1').waitFor();
    await page.getByLabel('Target node').selectOption({ label: 'node3' });
    await page.getByRole('button', { name: 'Plan the move' }).click();
    await page.getByText('Copy volume notes from node4 to node3').waitFor();
    await page.getByRole('button', { name: 'Move the data' }).click();
    await page.getByRole('row', { name: /notes.1 node4 to node3.*Complete/ }).waitFor();
    expect((await runningTask('notes')).node).toBe('node3');
  });

  test('are offered by node remove', async () => {
    await createService('mail', '--mount src=mail,dst=/data --label ruche.volume.nodes=node4');
    await ruche('exec -n mail sh -c', ['echo kept > /data/file']);
    expect((await tryRuche('node remove node4')).stderr).toContain('ruche volume move mail.1 NODE');
    // A lab host has no SSH server. An earlier test has left data in the node's trash.
    await ruche('node remove node4 --move-to node2 --force --yes');
    expect([(await runningTask('mail')).node, await ruche('exec -n mail cat /data/file')]).toEqual(['node2', 'kept']);
  });
});
