// The disk of a standby silently changes a file of an idle volume.
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { hostPaths } from '../../../src/lab/index.ts';
import type { LedgerState } from '../../../src/volumes/index.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { corruptOnDisk } from '../../support/corruption.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

/**
 * The first comparison follows the first copy at once. btrfs lists files in the order of their creation, so the ballast
 * keeps the comparison busy for 20 seconds, in which the test damages the other file.
 */
const FILL = 'dd if=/dev/zero of=/data/ballast bs=1M count=200; yes order | head -n 9999 > /data/orders';

test('the status reports a damaged copy, which goes to the trash and is replaced', requiresBtrfs, async () => {
  const exported = mkdtempSync(join(tmpdir(), 'ruche-e2e-comparison-'));
  onTestFinished(() => rmSync(exported, { recursive: true }));
  const swarm = await LabSwarm.up('comparison', { managers: 1, workers: 2, heartbeat: 'long' });
  onTestFinished(() => swarm.down());
  const { ruche, tryRuche, docker, runningTask } = commandsOn(() => swarm.socketOf('node1'));
  const state = hostPaths(swarm.lab, { name: 'node3' }).state;

  await docker('node update --label-add data=yes node2');
  await docker(
    'service create -d --no-resolve-image --name app --stop-signal KILL --mount src=orders,dst=/data',
    '--label ruche.volume.standby=2s --constraint node.labels.data==yes busybox sleep 9999',
  );
  await runningTask('app');
  const onPrimary = commandsOn(() => swarm.socketOf('node2')).docker;
  await onPrimary(`exec ${await onPrimary('ps -q')} sh -ec`, [FILL]);
  await docker('node update --label-add data=yes node3');

  const ledger = join(state, 'standby.json');
  const fileOfCopy = () => {
    const { entries }: LedgerState = JSON.parse(readFileSync(ledger, 'utf8'));
    return join(state, 'pool/ruche/snapshots/orders', entries[0]?.snapshotId ?? '', 'data/orders');
  };
  await waitFor('the standby has a copy', async () => existsSync(ledger), OPERATION_TIMEOUT_MS);
  const damaged = fileOfCopy();
  await corruptOnDisk(state, damaged, 'chaos');

  const advice = /"orders" in orders has differed between node2 and its standby node3.*run: ruche (volume export .*)/;
  const findAdvice = async () => advice.exec((await tryRuche('status')).stdout) ?? undefined;
  const [, command = ''] = await waitFor('the status reports the difference', findAdvice, OPERATION_TIMEOUT_MS);
  await waitFor('the copy is replaced', async () => fileOfCopy() !== damaged, OPERATION_TIMEOUT_MS);
  expect(readFileSync(fileOfCopy(), 'utf8')).toBe('order\n'.repeat(9999));
  expect(await ruche('volume ls --trash')).toContain('node3');
  await ruche(command.replace('~', exported));
  mkdirSync(join(exported, 'orders'));
  await succeed('tar', ['-xf', join(exported, 'orders.tar'), '-C', join(exported, 'orders')]);
  expect(readdirSync(join(exported, 'orders')).sort()).toEqual(['ballast', 'orders']);
  expect(readFileSync(join(exported, 'orders/orders'), 'utf8')).toMatch(/^chaos\norder\n/);
});
