// RabbitMQ keeps its queues in a directory that is named after its host, and its Compose file has no `hostname`. The tests build on
// each other.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { BackupSnapshot } from '../../../src/model/index.ts';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { waitFor } from '../../support/command.ts';
import { injectors } from '../../support/game-day/faults.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importRabbitmq } from '../../support/rabbitmq.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const LONG = { timeout: 600_000 };

describe('RabbitMQ keeps a durable queue', { ...requiresBtrfs, ...requiresRestic, ...LONG }, () => {
  let swarm: LabSwarm;
  let root: string;
  let hostname: string;
  const { ruche, tryRuche, runningTask } = commandsOn(() => swarm.socketOf('node1'));

  async function deploy(stack: string, labels: object, ...flags: string[]): Promise<void> {
    const queue = {
      image: 'rabbitmq',
      restart: 'always',
      healthcheck: { test: 'netstat -ltn | grep :5672' },
      volumes: ['data:/var/lib/rabbitmq'],
      deploy: {
        labels,
        placement: { constraints: ['node.role == worker'] },
        update_config: { monitor: SHORT_WAITS.monitor },
      },
    };
    const file = join(root, 'compose.yaml');
    writeFileSync(file, JSON.stringify({ name: stack, services: { queue }, volumes: { data: {} } }));
    await ruche(`deploy --yes --pull never -f ${file}`, flags);
  }

  const inside = (stack: string, script: string) => ruche(`exec ${stack}_queue sh -ec`, [script]);

  /** Takes the next message from the queue. */
  async function expectMessage(stack: string): Promise<void> {
    expect(await inside(stack, 'hostname')).toBe(hostname);
    expect(await inside(stack, 'amqp-get --queue orders')).toMatch(/^order \d$/);
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-hostname-'));
    swarm = await LabSwarm.up('hostname', { managers: 1, workers: 2 });
    await importRabbitmq(swarm.socketOf('node1'));
    writeFileSync(join(root, 'password'), 'correct horse battery');
    await createFastRepository(join(root, 'backups'), join(root, 'password'));
    await ruche(`backup repository set ${root}/backups --password-file ${root}/password`);

    await deploy('shop', { 'ruche.volume.standby': '1s' });
    hostname = await inside('shop', 'hostname');
    await inside('shop', 'amqp-declare-queue --durable --queue orders');
    await inside(
      'shop',
      'for n in $(seq 9); do amqp-publish --persistent --routing-key orders --body "order $n"; done',
    );
    // This client does not wait for confirmations.
    await inside('shop', 'until grep -rq "order 9" /var/lib/rabbitmq; do sleep 0.2; done');
    // If RabbitMQ 3.10 is killed just after its first start, it sometimes loses a queue that is only in Mnesia's transaction log.
    await inside('shop', 'rabbitmqctl eval "mnesia:dump_log()."');
    await inside('shop', 'grep -q orders /var/lib/rabbitmq/mnesia/*/rabbit_durable_queue.DC*');
  }, LONG.timeout);
  afterAll(async () => {
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  }, LONG.timeout);

  test('through a crash', async () => {
    const { id, node } = await runningTask('shop_queue');
    const { docker } = commandsOn(() => swarm.socketOf(node));
    await docker(`kill ${await docker('ps -q --filter name=shop_queue')}`);
    await runningTask('shop_queue', id);
    await expectMessage('shop');
  });

  test('through a failover', async () => {
    const { id, node } = await runningTask('shop_queue');
    const hasCurrentStandby = async () => /\([0-3] s old\)/.test(await ruche('volume ls --no-size'));
    await waitFor('the standby is current', hasCurrentStandby, OPERATION_TIMEOUT_MS);
    await injectors['power failure'](swarm, node);
    // With one manager, only a user promotes a standby.
    const findRemedy = async () =>
      /volume move \S+ \S+ --accept-data-loss/.exec((await tryRuche('status')).stdout)?.[0];
    await ruche(`${await waitFor('the status names the command', findRemedy, OPERATION_TIMEOUT_MS)} --yes`);
    expect((await runningTask('shop_queue', id)).node).not.toBe(node);
    await expectMessage('shop');
  });

  test('through the restore of a backup into another stack, which a snapshot can undo', async () => {
    await ruche('backup now shop_queue');
    // The node that has lost its power is still down, so the plan cannot rule out that it has this volume.
    await deploy('copy', { 'ruche.volume.snapshots': '24h' }, '--allow-empty-volumes');
    const ownHostname = await inside('copy', 'hostname');
    expect(ownHostname).not.toBe(hostname);
    await ruche('volume snapshot create copy_queue');
    const snapshotsOf = async (volume: string): Promise<BackupSnapshot[]> =>
      JSON.parse(await ruche(`volume snapshot ls ${volume} --json`));
    const backup = (await snapshotsOf('shop_data')).find(({ Local }) => Local === undefined);
    const snapshot = (await snapshotsOf('copy_data')).find(({ Local }) => Local?.Reason === 'manual');

    await ruche(`volume restore shop_data --snapshot ${backup?.ID} --as copy_data --yes`);
    await expectMessage('copy');
    await ruche(`volume restore copy_data --snapshot ${snapshot?.ID} --yes`);
    expect(await inside('copy', 'hostname')).toBe(ownHostname);
  });
});
