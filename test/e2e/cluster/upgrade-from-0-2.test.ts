import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { apiCallOk } from '../../support/api-call.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run } from '../../support/command.ts';
import { bundleWithChanges, NEXT_VERSION, type SourceChange } from '../../support/next-version.ts';
import { buildPreviousRelease, withRelease } from '../../support/previous-release.ts';
import { Traffic, waitForConvergence } from '../../support/traffic/traffic.ts';
import { type Release, runningTaskIds, startOldCluster } from '../../support/upgrade-lab.ts';

const REPLICAS = 4;
const SERVICE_LABEL = 'ruche.test.policy';
const CONTAINER_LABEL = 'ruche.container.privileged';

/** A new service label. An entry in the registry is all that the new version gets for it. */
const newLabels: SourceChange = {
  file: /\/labels\/registry\.ts$/,
  from: 'export const labelRegistry = {',
  to: `export const labelRegistry = {
    '${SERVICE_LABEL}': { scope: 'service', type: booleanType, level: 2, privilege: 'none' },`,
};

let directory: string;
let oldRelease: Release;
let newRelease: Release;

describe('an upgrade from the real version 0.2.0', withRelease('0.2.0'), () => {
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-upgrade-'));
    oldRelease = { version: '0.2.0', program: await buildPreviousRelease('0.2.0') };
    newRelease = { version: NEXT_VERSION, program: join(directory, 'ruche.mjs') };
    await bundleWithChanges(newRelease.program, [newLabels]);
  }, 700_000);
  afterAll(() => rm(directory, { recursive: true, force: true }));

  test('loses no request, refuses new features until it is complete, and can be undone', async () => {
    const { swarm, runLab, ruche, docker, dockerOk, install, featureLevel } = await startOldCluster(
      oldRelease,
      newRelease,
      3,
      1,
    );
    const traffic = await Traffic.start(swarm, REPLICAS, 50);
    let stopped: ReturnType<Traffic['stop']> | undefined;
    const stopTraffic = () => (stopped ??= traffic.stop());
    onTestFinished(async () => void (await stopTraffic()));
    const oldLabels = `--container-label ${CONTAINER_LABEL}=true --container-label ruche.unknown=1`;
    await dockerOk('node1', `service create -qd --no-resolve-image --name old ${oldLabels} traffic:1 sleep 86400`);
    await waitForConvergence(swarm, 'old', 1);
    const initialTasks = await runningTaskIds(swarm);

    /** Every manager must accept a write, and the leader must start and stop a task for it. */
    const expectWorkingManagers = async () => {
      for (const [position, manager] of swarm.managers.entries()) {
        const replicas = [2, 3, 1][position] ?? 1;
        await dockerOk(manager, `service scale -d old=${replicas}`);
        await waitForConvergence(swarm, 'old', replicas, manager);
      }
    };
    const useServiceLabel = `service update -d --label-add ${SERVICE_LABEL}=true old`;
    const useContainerLabel = `service create -qd --no-resolve-image --name new --container-label ${CONTAINER_LABEL}=true traffic:1 sleep 86400`;
    const useRoute = 'service update -d --label-add ruche.http.host=a.test --label-add ruche.http.port=80 old';
    const newCommands = ['ingress enable', 'user create alice --role operator --allow host:a.test --no-password'];
    const expectRefusal = async (remedy: string) => {
      const message = `uses Ruche 0.3 or later: ${remedy}`;
      for (const line of [useServiceLabel, useContainerLabel, useRoute])
        expect((await docker('node1', line)).stderr).toContain(message);
      for (const line of newCommands) await expect(ruche(...line.split(' '))).rejects.toThrow(message);
    };

    for (const line of ['ingress enable', 'endpoint rotate-ca'])
      await expect(ruche(...line.split(' '))).rejects.toThrow('this command needs Ruche 0.3 or later');
    expect(await ruche('cluster', 'hold')).toContain('held at 1. Nodes can return to Ruche 0.2');
    for (const [position, host] of swarm.hosts.entries()) {
      await install(newRelease, host);
      const outdated = swarm.hosts.slice(position + 1).map((each) => `${each} (${oldRelease.version})`);
      await expectRefusal(outdated.length > 0 ? `upgrade ${outdated.join(', ')}, and then` : 'end the hold');
      await expectWorkingManagers();
    }
    expect(await featureLevel()).toBe(1);
    expect(await ruche('status')).toContain('the feature level is held');

    for (const host of swarm.hosts.toReversed()) {
      await install(oldRelease, host);
      await expectWorkingManagers();
    }

    // The second upgrade has no hold, so the level rises with the last node.
    await ruche('cluster', 'release');
    for (const host of swarm.managers) await install(newRelease, host);
    await expectRefusal(`upgrade node4 (${oldRelease.version})`);
    await install(newRelease, 'node4');
    await expect.poll(featureLevel).toBe(3);
    await dockerOk('node1', useContainerLabel);
    await waitForConvergence(swarm, 'new', 1);
    const { stderr: warnings } = await docker('node1', useServiceLabel);
    for (const label of [CONTAINER_LABEL, 'ruche.unknown'])
      expect(warnings).toContain(`the container label ${label} has no effect`);

    // Scaling down may have stopped the first task of the old service. No other task was replaced.
    const finalTasks = await runningTaskIds(swarm);
    const servedTasks = (await dockerOk('node1', 'service ps -q --no-trunc served client')).split('\n');
    expect(servedTasks).toHaveLength(REPLICAS + 1);
    for (const tasks of [initialTasks, finalTasks]) expect(tasks).toEqual(expect.arrayContaining(servedTasks));

    // The label that Ruche 0.2 stored has no effect even on a task that the new version starts.
    await dockerOk('node1', 'service update -q --force --update-monitor 1s --stop-grace-period 0s old');
    const isPrivileged = async (service: string) => {
      const task = await dockerOk('node1', `service ps -q --no-trunc --filter desired-state=running ${service}`);
      const container = await dockerOk('node1', `inspect -f {{.Status.ContainerStatus.ContainerID}} ${task}`);
      return dockerOk('node1', `container inspect -f {{.HostConfig.Privileged}} ${container}`);
    };
    expect([await isPrivileged('old'), await isPrivileged('new')]).toEqual(['false', 'true']);
    const calls = await stopTraffic();
    for (const { all, failures } of [calls.keepAlive, calls.new, calls.lookups]) {
      expect(failures).toEqual([]);
      expect(all.length).toBeGreaterThan(100);
    }

    await dockerOk('node1', 'service rollback -d old');
    await dockerOk('node1', 'service rm old');
    await expect(runLab(oldRelease, 'restart', 'node2')).rejects.toThrow(`install Ruche ${NEXT_VERSION} or later`);
  });

  // This manager is the leader as soon as it starts, before it has reported its version.
  test('can be undone on a single manager', async () => {
    const { swarm, ruche, dockerOk, install, featureLevel } = await startOldCluster(oldRelease, newRelease, 1, 0);
    await ruche('cluster', 'hold');
    await install(newRelease, 'node1');
    await dockerOk('node1', 'swarm update --task-history-limit 4');
    expect(await featureLevel()).toBe(1);
    await install(oldRelease, 'node1');
    await dockerOk('node1', 'swarm update --task-history-limit 3');
    await install(newRelease, 'node1');
    expect(await readFile(swarm.logOf('node1'), 'utf8')).not.toContain('feature level was raised');
    await ruche('cluster', 'release');
    await expect.poll(featureLevel).toBe(3);
  });

  test('starts a history, which is incomplete only for those who ask for an earlier time', async () => {
    const { swarm, dockerOk, install } = await startOldCluster(oldRelease, newRelease, 1, 0);
    // The new version derives entries from the Raft log, so only what a snapshot contains is missing.
    await dockerOk('node1', 'swarm update --snapshot-interval 2');
    // The Raft thread learns the interval a moment later, and only a write after that starts a snapshot.
    let writes = 0;
    const logAfterWrite = async () => {
      writes += 1;
      await dockerOk('node1', `node update --label-add n=${writes} node1`);
      return readFile(swarm.logOf('node1'), 'utf8');
    };
    await expect.poll(logAfterWrite).toContain('snapshot written');
    await install(newRelease, 'node1');
    const history = (...args: string[]) =>
      run(process.execPath, [newRelease.program, 'history', ...args, '--socket', swarm.socketOf('node1')]);
    const stderr = expect.stringContaining('no current manager recorded that period');
    await expect.poll(() => history()).toMatchObject({ status: 0, stderr });
    expect(await history('--since', '1d')).toMatchObject({ status: 2, stderr });
    expect(await history('misspelled')).toMatchObject({ status: 1 });
  });

  test('never gives a task the privileges of a label that the old version stored', async () => {
    const { swarm, dockerOk, install, featureLevel } = await startOldCluster(oldRelease, newRelease, 1, 0);
    const socket = swarm.socketOf('node1');
    await importBusybox({ socket });
    const label = 'ruche.container.privileged';
    const ContainerSpec = {
      Image: 'busybox:latest',
      Args: ['sleep', '86400'],
      StopGracePeriod: 1,
      Labels: { [label]: 'true' },
      // The old version must not store this field, with which the new one marks the labels that it has authorized.
      EnabledLabels: [label],
    };
    await apiCallOk(socket, 'POST', '/services/create', { Name: 'planted', TaskTemplate: { ContainerSpec } });
    await waitForConvergence(swarm, 'planted', 1);
    await install(newRelease, 'node1');
    await expect.poll(featureLevel).toBe(3);

    /** Runs a command that replaces the task, and returns whether the new container is privileged. */
    const isPrivilegedAfter = async (command: string) => {
      const running = () => dockerOk('node1', 'ps -q --filter name=planted');
      const before = await running();
      await dockerOk('node1', `service ${command} -d planted`);
      await expect.poll(running).toMatch(new RegExp(`^(?!${before})\\w+$`));
      return dockerOk('node1', `inspect --format {{.HostConfig.Privileged}} ${await running()}`);
    };
    expect(await isPrivilegedAfter('update --force')).toBe('false');
    expect(await isPrivilegedAfter(`update --container-label-rm ${label}`)).toBe('false');
    expect(await isPrivilegedAfter('rollback')).toBe('false');
    expect(await isPrivilegedAfter(`update --container-label-rm ${label}`)).toBe('false');
    expect(await isPrivilegedAfter(`update --container-label-add ${label}=true`)).toBe('true');
  });
});
