import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { LEVEL_0_7, LEVEL_0_8 } from '../../../src/model/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { bundleWithChanges, NEXT_VERSION, type SourceChange } from '../../support/next-version.ts';
import { buildPreviousRelease, withRelease } from '../../support/previous-release.ts';
import { Traffic } from '../../support/traffic/traffic.ts';
import { type Release, runningTaskIds, startOldCluster } from '../../support/upgrade-lab.ts';

const NEW_LABEL = 'ruche.test.policy';
const newLabel: SourceChange = {
  file: /\/labels\/registry\.ts$/,
  from: 'export const labelRegistry = {',
  to: `export const labelRegistry = {
    '${NEW_LABEL}': { scope: 'service', type: booleanType, level: ${LEVEL_0_8}, privilege: 'none' },`,
};

/** Each start of the task appends a line to its volume, so the file shows both lost data and needless restarts. */
const compose = (revision: string) => `name: shop
services:
  db:
    image: busybox
    pull_policy: never
    command: sh -c 'echo ${revision} >> /data/starts; echo started ${revision}; exec sleep 86400'
    stop_signal: KILL
    volumes: [data:/data]
    deploy: {update_config: {monitor: 1s}, placement: {constraints: [node.role == worker]}}
volumes:
  data:
`;

let directory: string;
let oldRelease: Release;
let newRelease: Release;

describe('an upgrade from the real version 0.7.0', withRelease('0.7.0'), () => {
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-upgrade-'));
    oldRelease = { version: '0.7.0', program: await buildPreviousRelease('0.7.0') };
    newRelease = { version: NEXT_VERSION, program: join(directory, 'ruche.mjs') };
    await bundleWithChanges(newRelease.program, [newLabel]);
  }, 700_000);
  afterAll(() => rm(directory, { recursive: true, force: true }));

  test('loses no request, explains failures on mixed versions, and can be undone', async () => {
    const { swarm, runLab, ruche, docker, dockerOk, install, featureLevel } = await startOldCluster(
      oldRelease,
      newRelease,
      3,
      1,
    );
    const traffic = await Traffic.start(swarm, 4, 50);
    let stopped: ReturnType<Traffic['stop']> | undefined;
    const stopTraffic = () => (stopped ??= traffic.stop());
    onTestFinished(async () => void (await stopTraffic()));
    const initialTasks = await runningTaskIds(swarm);

    /** A task crashes on every node, and every manager must classify all of these failures. */
    const expectExplainedCrashes = async () => {
      await dockerOk(
        'node1',
        'service create -qd --no-resolve-image --name crash --mode global --restart-condition none --no-healthcheck traffic:1 sh -c false',
      );
      for (const manager of swarm.managers) {
        const explain = () => apiCallOk(swarm.socketOf(manager), 'GET', '/ruche/v1/services/crash/explanation');
        await expect.poll(explain).toMatchObject({ Problems: [{ Reason: 'crash', Count: swarm.hosts.length }] });
      }
      await dockerOk('node1', 'service rm crash');
    };

    expect(await ruche('cluster', 'hold')).toContain('Nodes can return to Ruche 0.7');
    // The worker comes first, so that a new agent reports to old managers.
    for (const host of swarm.hosts.toReversed()) {
      await install(newRelease, host);
      await expectExplainedCrashes();
    }
    expect(await featureLevel()).toBe(LEVEL_0_7);
    for (const host of swarm.hosts) await install(oldRelease, host);

    await ruche('cluster', 'release');
    for (const host of swarm.managers) await install(newRelease, host);
    await expectExplainedCrashes();
    const useNewLabel = `service update -d --label-add ${NEW_LABEL}=true served`;
    expect((await docker('node1', useNewLabel)).stderr).toContain('uses Ruche 0.8 or later: upgrade node4 (0.7.0)');
    await install(newRelease, 'node4');
    await expect.poll(featureLevel).toBe(LEVEL_0_8);
    await dockerOk('node1', useNewLabel);
    await expectExplainedCrashes();

    expect(await runningTaskIds(swarm)).toEqual(initialTasks);
    const calls = await stopTraffic();
    for (const { all, failures } of [calls.keepAlive, calls.new, calls.lookups]) {
      expect(failures).toEqual([]);
      expect(all.length).toBeGreaterThan(100);
    }
    await expect(runLab(oldRelease, 'restart', 'node2')).rejects.toThrow(`install Ruche ${NEXT_VERSION} or later`);
  });

  test('keeps the data and the logs of a stack, and moves a volume between versions', async () => {
    const { swarm, ruche, dockerOk, install, featureLevel } = await startOldCluster(oldRelease, newRelease, 1, 2);
    const socket = swarm.socketOf('node1');
    await importBusybox({ socket });
    const deploy = async ({ program }: Release, revision: string) => {
      const file = join(directory, 'compose.yaml');
      await writeFile(file, compose(revision));
      await succeed(process.execPath, [program, 'deploy', '--yes', '-f', file, '--socket', socket]);
    };
    const currentHost = () => dockerOk('node1', 'service ps --filter desired-state=running --format {{.Node}} shop_db');
    const starts = async () => {
      const host = await currentHost();
      const container = await dockerOk(host, 'ps -q --filter name=shop_db');
      return (await dockerOk(host, `exec ${container} cat /data/starts`)).split('\n');
    };

    await deploy(oldRelease, 'first');
    const source = await currentHost();
    const target = source === 'node2' ? 'node3' : 'node2';
    await install(newRelease, target);
    // The old manager calls the new worker. Both commands fail if a node does not respond.
    await expect.poll(() => ruche('logs', 'shop_db')).toContain('started first');
    await expect.poll(() => ruche('volume', 'ls')).toContain('shop_data');
    await install(newRelease, 'node1');
    await deploy(newRelease, 'mixed');
    // The deployment needed only one worker. The other may still be reconnecting to the restarted manager.
    await expect.poll(() => ruche('logs', 'shop_db')).toMatch(/started first.*started mixed/s);
    await ruche('volume', 'move', '--yes', 'shop_db', target);
    expect(await currentHost()).toBe(target);

    await install(newRelease, source);
    await expect.poll(featureLevel).toBe(LEVEL_0_8);
    await deploy(newRelease, 'last');
    expect(await starts()).toEqual(['first', 'mixed', 'mixed', 'last']);
  });

  test('can enter, pause and stop a container that version 0.7.0 has started', async () => {
    const { swarm, dockerOk, install, featureLevel } = await startOldCluster(oldRelease, newRelease, 1, 0);
    await importBusybox({ socket: swarm.socketOf('node1') });
    const docker = (line: string) => dockerOk('node1', line);
    const startTask = async (name: string) => {
      await docker(`service create -qd --no-resolve-image --name ${name} --stop-signal KILL busybox sleep 86400`);
      await expect.poll(() => docker(`ps -qf name=${name}`)).not.toBe('');
      return docker(`ps -qf name=${name}`);
    };
    const inspect = (container: string, field: string) => docker(`inspect -f {{.${field}}} ${container}`);
    const old = await startTask('old');
    const pid = await inspect(old, 'State.Pid');
    const runtime = await inspect(old, 'HostConfig.Runtime');

    await install(newRelease, 'node1');
    await expect.poll(featureLevel).toBe(LEVEL_0_8);
    expect([await inspect(old, 'State.Pid'), await inspect(old, 'HostConfig.Runtime')]).toEqual([pid, runtime]);
    expect(await docker(`exec ${old} echo inside`)).toBe('inside');
    await docker(`pause ${old}`);
    expect(await inspect(old, 'State.Status')).toBe('paused');
    await docker(`unpause ${old}`);
    await docker(`stop ${old}`);
    expect(await inspect(old, 'State.ExitCode')).toBe('137');
  });
});
