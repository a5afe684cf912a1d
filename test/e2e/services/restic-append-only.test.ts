/** Runs a cluster against rclone's append-only server, and prunes that with the script in the guide. */
import { type ChildProcess, spawn } from 'node:child_process';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { RepositoryInfo } from '../../../src/contract/index.ts';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import { commandsOn, hasRestic } from '../../support/backups.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { SHORT_WAIT_FLAGS } from '../../support/short-waits.ts';
import { skipUnless } from '../../support/skip.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

/** It has characters that need escaping in a URL. */
const LOGIN = "s3cret/@:%!'(x";
const POLL = { timeout: OPERATION_TIMEOUT_MS, interval: 500 };
const requirements = skipUnless(hasRestic && existsSync('/usr/bin/rclone'), 'requires restic and rclone');

describe('an append-only repository', { ...requirements, timeout: 3 * OPERATION_TIMEOUT_MS }, () => {
  let swarm: LabSwarm;
  let directory: string;
  let location: string;
  let server: ChildProcess | undefined;
  let client = 'node1';
  const { ruche, tryRuche, docker, snapshots, runningTask } = commandsOn(() => swarm.socketOf(client));
  const shell = (script: string) => succeed('sh', ['-ec', `cd '${directory}'\n${script}`]);
  const restic = (command: string) => shell(`restic -r repository -p password --no-cache ${command}`);
  const filesIn = (name: string) => readdir(join(directory, 'repository', name));
  const setRepository = (options: string) => ruche(`backup repository set ${location} ${options}`);
  const repository = async (): Promise<RepositoryInfo> => JSON.parse(await ruche('backup repository status --json'));
  const awaitMaintenance = () => expect.poll(repository, POLL).toHaveProperty('MaintainedAt');
  const backupIds = async () => (await snapshots('notes')).filter(({ Local }) => !Local).map(({ ID }) => ID);

  async function startServer(): Promise<void> {
    const address = labHostAddress(swarm.lab, { name: 'node4' });
    await shell(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key.pem -out cert.pem \
      -subj /CN=backups -addext subjectAltName=IP:${address}`);
    await writeFile(join(directory, 'users'), `ruche:{SHA}${hash('sha1', LOGIN, 'base64')}\n`);
    const options = '--config= --append-only --addr :8000 --htpasswd users --cert cert.pem --key key.pem'.split(' ');
    const command = [...swarm.nsenterPrefix('node4'), 'rclone', 'serve', 'restic', 'repository', ...options];
    server = spawn('setpriv', ['--pdeathsig=KILL', ...command], {
      cwd: directory,
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    let log = '';
    server.stderr?.on('data', (chunk) => (log += chunk));
    await waitFor('rclone listens', async () => log.includes('Serving restic'));
    location = `rest:https://${address}:8000/`;
  }

  /** Kills the leader while its check of the repository holds the exclusive lock, and returns its name. */
  async function killLeaderInMaintenance(): Promise<string> {
    const leader = await swarm.leader();
    client = ['node1', 'node2', 'node3'].find((host) => host !== leader) ?? expect.unreachable();
    const pid = await swarm.daemonPid(leader);
    // New settings start a check. It holds the lock only briefly, so an attempt can miss it.
    const freezeCheck = `for attempt in $(seq 400); do
        if [ -n "$(ls repository/locks)" ] && pkill -STOP -P ${pid} -f 'restic .* check'; then break; fi
        sleep 0.02
      done`;
    const isFrozenWithLock = async () => {
      await Promise.all([shell(freezeCheck), setRepository('--keep-last 100')]);
      const isFrozen = (await shell(`pgrep -P ${pid} -r T restic || true`)) !== '';
      return isFrozen && (await filesIn('locks')).length > 0;
    };
    await waitFor('the check is frozen with its lock', isFrozenWithLock, OPERATION_TIMEOUT_MS);
    await swarm.kill(leader);
    await waitFor('another manager leads', async () => (await swarm.leader()) !== leader);
    return leader;
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-append-only-'));
    for (const [name, text] of Object.entries({ password: 'password', login: LOGIN, wrong: `${LOGIN}?` }))
      await writeFile(join(directory, name), text);
    await createFastRepository(join(directory, 'repository'), join(directory, 'password'));
    swarm = await LabSwarm.up('append', { managers: 3, workers: 1, heartbeat: 'long' });
    await startServer();
    await docker(
      `service create --detach --no-resolve-image --name notes ${SHORT_WAIT_FLAGS} --stop-signal KILL`,
      '--mount src=notes,dst=/data --label ruche.volume.nodes=node4 busybox sleep 86400',
    );
    await runningTask('notes');
  });
  afterAll(async () => {
    if (server !== undefined) await Promise.all([once(server, 'exit'), server.kill('SIGKILL')]);
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  const credentials = (login: string) =>
    `--password-file ${directory}/password --ca-file ${directory}/cert.pem --rest-user ruche --rest-password-file ${directory}/${login}`;

  test('explains a wrong login without printing it', async () => {
    const { stderr } = await tryRuche(`backup repository set ${location} ${credentials('wrong')}`);
    expect(stderr).toContain('--rest-password-file');
    expect(stderr).not.toContain('s3cret');
  });

  test('keeps expired snapshots, while backups and restores work and the cluster stays healthy', async () => {
    await setRepository(credentials('login'));
    for (const text of ['first', 'second']) {
      await ruche('exec -n notes sh -c', [`echo ${text} > /data/note`]);
      await ruche('backup now');
    }
    const saved = await filesIn('snapshots');
    await setRepository('--keep-last 1 --keep-daily 0 --keep-weekly 0 --keep-monthly 0');
    await awaitMaintenance();
    expect(await repository()).not.toHaveProperty('MaintenanceError');
    expect(await ruche('backup repository status')).toMatch(/It is append-only, and has kept \d+ expired snapshots/);
    expect(await filesIn('snapshots')).toEqual(expect.arrayContaining(saved));
    expect(await ruche('status')).not.toMatch(/degraded|repository/i);

    const [first] = await backupIds();
    await ruche(`volume restore notes --snapshot ${first} --yes`);
    expect(await ruche('exec -n notes cat /data/note')).toBe('first');
    await ruche('backup now notes');
    await ruche('backup verify');
  });

  test("the guide's script gives forged snapshots no effect for 30 days, and then prunes", async () => {
    const guide = await readFile('docs/reference/backups.md', 'utf8');
    const [, script = ''] = /### Prune an append-only repository.*?```sh\n(.*?)```/s.exec(guide) ?? [];
    const prune = () => shell(`export RESTIC_CACHE_DIR=cache\n${script.replace('/srv/backups', 'repository')}`);
    const add = (time: string) =>
      restic(`backup --quiet --stdin --stdin-filename idle.tar --tag ruche --time '${time}' < login`);
    const idleTimes = async () =>
      JSON.parse(await restic('snapshots --no-lock --json --path /idle.tar')).map(({ time }: { time: string }) =>
        time.slice(0, 10),
      );
    const skipMonth = () => shell("touch -d '30 days ago' expired");
    const backups = await backupIds();

    await add('2020-01-15 12:00:00');
    await prune();
    // These fill all six months of the policy.
    for (const month of [1, 2, 3, 4, 5, 6]) await add(`2021-0${month}-15 12:00:00`);
    await skipMonth();
    await prune();
    await prune();
    expect(await idleTimes()).toContain('2020-01-15');

    await skipMonth();
    await prune();
    expect(await idleTimes()).toHaveLength(6);
    expect(await backupIds()).toEqual(backups);
    await ruche('backup now notes');
    await ruche('backup verify');
  });

  test("a dead leader's lock stays while its node is down, and is removed when that has restarted", async () => {
    const leader = await killLeaderInMaintenance();
    expect((await tryRuche('backup now notes')).stderr).toContain(`locked by restic on ${leader}`);
    await swarm.start(leader);
    await swarm.waitUntilRejoined(leader);
    expect(await swarm.leader()).not.toBe(leader);
    await ruche('backup now notes');
    await awaitMaintenance();
    expect(await repository()).not.toHaveProperty('MaintenanceError');
  });

  test("a dead leader's lock is removed with its node", async () => {
    const leader = await killLeaderInMaintenance();
    expect(await filesIn('locks')).not.toEqual([]);
    await docker(`node demote ${leader}`);
    await expect.poll(() => docker(`node rm --force ${leader}`), POLL).toBe(leader);
    await ruche('backup now notes');
  });
});
