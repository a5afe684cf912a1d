import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { HistoryEntry, HistoryReport } from '../../../src/contract/index.ts';
import { hostPaths } from '../../../src/lab/index.ts';
import type { Cluster } from '../../../src/model/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

const CREATE = 'docker service create -d -q --no-resolve-image --stop-signal KILL --restart-delay 1s';
const ON_WORKER = '--constraint node.hostname==node4';

describe('the history', () => {
  let swarm: LabSwarm;
  const envOf = (host: string) => ({ DOCKER_HOST: `unix://${swarm.socketOf(host)}` });
  const ok = (line: string, host = 'node1') => succeed('sh', ['-c', line], { env: envOf(host) });
  const history = (host: string, ...args: string[]) =>
    run(process.execPath, ['dist/ruche.mjs', 'history', ...args], { env: envOf(host) });
  /** Waits until a manager gives a complete answer that passes a check. */
  const entriesOn = (host: string, args: string[], isExpected: (entries: HistoryEntry[]) => boolean = () => true) =>
    waitFor(
      `${host} has the history of ${args.join(' ')}`,
      async () => {
        const { status, stdout } = await history(host, '--json', ...args);
        const report: HistoryReport | undefined = status === 0 ? JSON.parse(stdout) : undefined;
        return report && isExpected(report.Entries) ? report.Entries : undefined;
      },
      120_000,
    );
  const hasLog = (entries: HistoryEntry[]) => entries.some(({ Logs }) => Logs?.[0]?.Lines !== undefined);

  async function expectCrash(host: string): Promise<void> {
    await entriesOn(host, ['web'], hasLog);
    const { status, stdout, stderr } = await history(host, 'web', '--since', '1d');
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
    expect(stdout).toMatch(/web {2}failed +task: non-zero exit \(7\)\n {4}on node4, exit code 7, image busybox/);
    expect(stdout).toContain('| the database is corrupt\n');
    expect(stdout.match(/ updated /g)).toHaveLength(5);
  }

  beforeAll(async () => {
    swarm = await LabSwarm.up('history', { managers: 3, workers: 1 });
  });
  afterAll(() => swarm?.down());

  test('a crash and its log outlive five updates and the restart of all daemons', async () => {
    const script = String.raw`printf "\033[31mthe database is corrupt\033[0m\n"; exit 7`;
    const taskIds = async () => (await ok('docker service ps -q --no-trunc web')).split('\n');
    await ok(`${CREATE} ${ON_WORKER} --name web --restart-condition none busybox sh -c '${script}'`);
    const [{ TaskID } = {}] = await entriesOn('node1', ['web', '--kind', 'failure'], hasLog);
    for (let version = 1; version <= 5; version++) {
      const known = await taskIds();
      await ok(`docker service update -d --no-resolve-image --args 'sleep 100${version}' web`);
      await waitFor('the new task runs', async () => {
        const states = await ok(`docker service ps --no-trunc --format '{{.ID}} {{.CurrentState}}' web`);
        return states.split('\n').some((line) => line.includes(' Running') && !known.includes(line.slice(0, 25)));
      });
    }
    await waitFor('the failed task is gone', async () => !(await taskIds()).includes(TaskID ?? ''));
    for (const host of swarm.hosts) await swarm.kill(host);
    await swarm.start(...swarm.hosts);
    for (const host of swarm.managers) await expectCrash(host);
    expect(readFileSync(swarm.logOf('node4'), 'utf8')).toMatch(/"service":"web".*"to":"failed"/);
  });

  test('a crash loop is one entry with the same count on every manager', async () => {
    await ok(`${CREATE} --name loop --restart-max-attempts 5 busybox sh -c 'echo again; exit 1'`);
    for (const host of swarm.managers) {
      const entries = await entriesOn(host, ['loop', '--kind', 'failure'], ([first]) => first?.Count === 6);
      expect(entries).toMatchObject([{ Logs: [{ Lines: ['again'] }] }]);
    }
  });

  test('a manager that is cut off reports that, and later has the failure that it missed', async () => {
    await swarm.isolate('node3');
    await waitFor('node3 reports its history as incomplete', async () => {
      const { status, stdout, stderr } = await history('node3', 'web');
      return status === 2 && stdout.includes('the database is corrupt') && stderr.includes('has no leader');
    });
    await swarm.leader();
    await ok(
      `${CREATE} --constraint node.hostname==node1 --name brief --restart-condition none busybox sh -c 'echo gone; exit 1'`,
    );
    for (const host of ['node1', 'node2']) await entriesOn(host, ['brief'], hasLog);
    await ok('docker service rm brief');
    await swarm.heal();
    const entries = await entriesOn('node3', ['brief', '--kind', 'failure'], hasLog);
    expect(entries).toMatchObject([{ Count: 1, Logs: [{ Lines: ['gone'] }] }]);
  });

  test('a manager that starts from a snapshot copies the history, which then outlives all earlier managers', async () => {
    await ok('docker swarm update --snapshot-interval 5 --max-snapshots 0');
    // The Docker CLI has no option for the number of entries that stay in the Raft log.
    const socket = swarm.socketOf('node1');
    const { Version, Spec } = (await apiCallOk(socket, 'GET', '/swarm')) as Cluster;
    const Raft = { ...Spec.Raft, LogEntriesForSlowFollowers: 1 };
    await apiCallOk(socket, 'POST', `/swarm/update?version=${Version.Index}`, { ...Spec, Raft });
    await ok('for n in $(seq 20); do docker node update --label-add n=$n node4; done');
    await ok('docker node promote node4');
    await expectCrash('node4');
    expect(readFileSync(swarm.logOf('node4'), 'utf8')).toContain('snapshot installed');

    const leader = await swarm.leader();
    await swarm.kill(leader);
    await entriesOn('node4', ['--node', leader], (entries) => entries.some(({ Action }) => Action === 'down'));
    const others = swarm.managers.filter((host) => host !== leader);
    for (const host of [leader, ...others]) {
      await waitFor(
        `${host} is demoted`,
        async () => (await run('docker', ['node', 'demote', host], { env: envOf('node4') })).status === 0,
      );
      await waitFor(
        `${host} has left Raft`,
        async () => (await ok(`docker node inspect -f '{{json .ManagerStatus}}' ${host}`, 'node4')) === 'null',
      );
    }
    for (const name of others) {
      const directory = join(hostPaths(swarm.lab, { name }).state, 'swarm', 'history');
      await waitFor(`${name} has deleted its history`, async () => !existsSync(directory));
    }
    await ok('docker swarm update --snapshot-interval 10000', 'node4');
    await expectCrash('node4');
    // A single manager has nobody to copy from, so its own restart must leave no gap.
    await swarm.kill('node4');
    await swarm.start('node4');
    await expectCrash('node4');
    expect(await history('node4', 'wbe')).toMatchObject({ status: 1, stderr: expect.stringContaining('no service') });
  });
});
