import { resolve } from 'node:path';
import { describe, expect, test } from 'vitest';
import { version } from '../../../src/cli/shared/version.ts';
import type { ClusterVolumes, VolumeOperationInfo, VolumeRecordInfo } from '../../../src/contract/index.ts';
import { LEVEL_0_8 } from '../../../src/model/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { importImages } from '../../support/busybox.ts';
import { buildPreviousRelease, withRelease } from '../../support/previous-release.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';
import { startOldCluster } from '../../support/upgrade-lab.ts';

const POLL = { timeout: OPERATION_TIMEOUT_MS, interval: 1_000 };

describe('a failover that version 0.7.0 has begun', { ...withRelease('0.7.0'), timeout: 900_000 }, () => {
  test('ends after an upgrade, and the former primary becomes the standby', requiresBtrfs, async () => {
    const oldRelease = { version: '0.7.0', program: await buildPreviousRelease('0.7.0') };
    const newRelease = { version, program: resolve('dist/ruche.mjs') };
    const { swarm, runLab, install, featureLevel } = await startOldCluster(oldRelease, newRelease, 3, 0);
    const [gateway, primary, standby] = ['node1', 'node2', 'node3'];
    const on = (host: string) => commandsOn(() => swarm.socketOf(host));
    const { ruche, tryRuche, docker, runningTask } = on(gateway);
    const get = (path: string) => apiCallOk(swarm.socketOf(gateway), 'GET', `/ruche/v1/${path}`);
    const operations = async () => (await get('volume-operations')) as VolumeOperationInfo[];
    const failovers = async () => (await operations()).filter(({ Kind }) => Kind === 'standby');
    const copies = async () => {
      const [record] = (await get('volume-records')) as VolumeRecordInfo[];
      return record?.Copies?.map(({ State }) => State).sort();
    };
    const standbyStatus = async () => {
      const listing: ClusterVolumes = JSON.parse((await tryRuche('volume ls --json --no-size')).stdout);
      return listing.Volumes.find(({ Services }) => Services.length > 0)?.Standby;
    };

    for (const host of [primary, standby]) await importImages({ socket: swarm.socketOf(host) }, { 'app:1': [] });
    await docker(`node update --label-add data=yes ${primary}`);
    await docker(
      'service create -d --no-resolve-image --name app --stop-signal KILL --mount src=data,dst=/data',
      '--label ruche.volume.standby=2s --label ruche.unreachable.action=stop --constraint node.labels.data==yes',
      'app:1 sleep 9999',
    );
    const first = await runningTask('app');
    await ruche('exec -n app sh -c', ['echo first > /data/rows']);
    const writtenAt = Date.now();
    await docker(`node update --label-add data=yes ${standby}`);
    await expect.poll(async () => Date.parse((await standbyStatus())?.CopiedAt ?? ''), POLL).toBeGreaterThan(writtenAt);

    // The failover cannot replace this container's volume, so it waits in the middle.
    await on(standby).docker('run -d --name visitor --network none --mount src=data,dst=/data app:1 sleep 9999');
    await runLab(oldRelease, 'kill', primary);
    await expect.poll(failovers, POLL).toHaveLength(1);
    const [begun] = await failovers();

    for (const host of [standby, gateway]) await runLab(newRelease, 'restart', host);
    await expect.poll(copies, POLL).toEqual(['synced']);
    expect(await failovers()).toMatchObject([{ ID: begun?.ID, Phase: 'staging' }]);

    await on(standby).docker('rm -f visitor');
    expect((await runningTask('app', first.id)).node).toBe(standby);
    expect(await ruche('exec -n app cat /data/rows')).toBe('first');
    await expect.poll(failovers, POLL).toMatchObject([{ ID: begun?.ID, Phase: 'complete' }]);
    expect(await copies()).toEqual(['outdated', 'receiving', 'released']);

    // The former primary returns with the old release, which must understand what the new one has stored.
    await runLab(oldRelease, 'start', primary);
    await expect.poll(copies, POLL).toEqual(['released', 'retired', 'synced']);
    await install(newRelease, primary);
    await expect.poll(featureLevel, POLL).toBe(LEVEL_0_8);
    await expect.poll(standbyStatus, POLL).toMatchObject({ Hostname: primary, State: 'current' });
    expect((await tryRuche('status')).stdout).not.toContain('inconsistent');
  });
});
