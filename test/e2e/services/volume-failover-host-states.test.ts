// The host of a primary responds, although its node is down: it is locked after a crash, or it has left and joined again.
// The tests build on each other.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hostPaths } from '../../../src/lab/index.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { injectors } from '../../support/game-day/faults.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

/** It covers the detection of a loss, and the fencing delay. */
const WAIT = { timeout: 150_000 };

describe('a primary whose host responds', { ...requiresBtrfs, timeout: 400_000 }, () => {
  let swarm: LabSwarm;
  let root: string;
  const on = (host: string) => commandsOn(() => swarm.socketOf(host));
  const { ruche, tryRuche, docker, runningTask } = on('node1');
  const status = async () => (await tryRuche('status')).stdout;
  const expectStatus = (pattern: RegExp) => expect.poll(status, WAIT).toMatch(pattern);
  const create = (name: string, options: string) =>
    docker(
      `service create -d --no-resolve-image --name ${name} --stop-signal KILL --mount src=${name}_data,dst=/data`,
      `${options} busybox sleep 9999`,
    );
  async function inTask(service: string, script: string): Promise<string> {
    const local = on((await runningTask(service)).node).docker;
    return await local(`exec ${await local(`ps -q --filter name=${service}`)} sh -ec`, [script]);
  }
  async function waitUntilProtected(): Promise<void> {
    await expectStatus(/app +node\d -> node\d \(\d s old\)/);
    await expect.poll(status, WAIT).not.toContain('would not fail over');
    await expectStatus(/Managers: 3 of 3 reachable/);
  }
  async function waitUntilOn(service: string, host: string): Promise<void> {
    const listContainers = () => on(host).docker(`ps -q --filter name=${service}`);
    await expect.poll(async () => ((await listContainers()) ? 'running' : await status()), WAIT).toBe('running');
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-host-states-'));
    swarm = await LabSwarm.up('hoststates', { managers: 3, workers: 0 });
    await docker('node update --label-add data=yes node2');
    // A lease from the label outlasts the demotion of a manager, unlike one that the leader has granted.
    await create(
      'app',
      '--label ruche.volume.standby=2s --label ruche.unreachable.action=stop --constraint node.labels.data==yes',
    );
    await inTask('app', 'echo first > /data/marker');
    await docker('node update --label-add data=yes node3');
  }, 300_000);
  afterAll(async () => {
    await swarm?.down();
    rmSync(root, { recursive: true });
  });

  test('fails over if it is locked after a crash, and the status names the lock', async () => {
    await waitUntilProtected();
    await docker('swarm update --autolock=true');
    const key = await docker('swarm unlock-key -q');
    const keyFile = join(hostPaths(swarm.lab, { name: 'node2' }).state, 'swarm/node.key');
    await waitFor('the keys are locked', async () => readFileSync(keyFile, 'utf8').includes('"encrypted"'));
    const boot = await injectors['power failure'](swarm, 'node2');
    await expectStatus(/wait for the automatic failover/);
    await boot();
    expect(await on('node2').docker('info --format {{.Swarm.LocalNodeState}}')).toBe('locked');
    await waitUntilOn('app', 'node3');
    expect(await inTask('app', 'cat /data/marker')).toBe('first');
    await expectStatus(/Remedy: .*docker swarm unlock/);
    await succeed('docker', ['swarm', 'unlock'], {
      env: { DOCKER_HOST: `unix://${swarm.socketOf('node2')}` },
      input: key,
    });
    await docker('swarm update --autolock=false');
  });

  test('fails over after it has left and joined again, and the advice keeps the other data', async () => {
    await create('plain', '--label ruche.volume.affinity=require --constraint node.hostname==node3');
    await inTask('plain', 'echo kept > /data/marker');
    await waitUntilProtected();
    const formerId = await docker('node inspect --format {{.ID}} node3');
    const address = await docker('node inspect --format {{.ManagerStatus.Addr}} node1');
    const token = await docker('swarm join-token -q manager');
    await docker('node demote node3');
    await on('node3').docker('swarm leave');
    await on('node3').docker(`swarm join --token ${token} ${address}`);
    await waitUntilOn('app', 'node2');

    await expectStatus(/To look at them, run: ruche volume export/);
    const report = await status();
    const [, exportCommand = ''] = /ruche (volume export app_data ~\/app_data\.tar --node \w+)/.exec(report) ?? [];
    await ruche(exportCommand.replace('~', root));
    expect(readFileSync(join(root, 'app_data.tar'), 'latin1')).toContain('first');

    const [, reset = ''] = /Remedy: .*ruche (volume reset plain_data --to \w+)/.exec(report) ?? [];
    const replacement = await tryRuche(`node replace ${formerId} --dry-run`);
    expect(replacement.stdout + replacement.stderr).toContain(reset);
    const recordId = async () => /"ID": *"(\w+)"/.exec(await ruche('volume inspect plain_data'))?.[1];
    const originalId = (await recordId()) ?? expect.unreachable();
    expect(await ruche(`${reset} --yes`)).not.toContain('Give up');
    expect(await recordId()).toBe(originalId);
    await waitUntilOn('plain', 'node3');
    expect(await on('node3').docker(`exec ${await on('node3').docker('ps -q')} cat /data/marker`)).toBe('kept');
    await expectStatus(new RegExp(`Remedy: +run: ruche node rm ${formerId}`));
    const removal = await tryRuche(`node rm ${formerId} --yes`);
    expect(removal.status, removal.stderr).toBe(0);
    expect(removal.stdout + removal.stderr).not.toContain('ruche leave');
  });

  test('fails over after it has left for good, to the host that has joined again', async () => {
    await docker('node update --label-add data=yes node3');
    await inTask('app', 'echo second > /data/marker');
    await waitUntilProtected();
    await on('node2').docker('swarm leave --force');
    await waitUntilOn('app', 'node3');
    expect(await inTask('app', 'cat /data/marker')).toBe('second');
    await expectStatus(/They are on the disk of node2, which has left the cluster/);
  });
});
