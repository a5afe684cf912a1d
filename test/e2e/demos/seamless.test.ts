// Changes the README's application, with its standby, while visitors read and write through all three nodes. The tests
// run in order.

import { appendFile, cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { Agent } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { waitFor } from '../../support/command.ts';
import { injectors } from '../../support/game-day/faults.ts';
import { send, statusOf, type Target } from '../../support/ingress/client.ts';
import { findFaults, type Visitor, visitDuring } from '../../support/ingress/note-visitors.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { OPERATION_TIMEOUT_MS, TEST_TIMEOUT_MS } from '../../support/timing.ts';

const RELEASES = Number(process.env.RELEASES ?? 20);
const patient = { timeout: OPERATION_TIMEOUT_MS, interval: 500 };

/** With this wait, a request that waits by mistake fails its test. */
const OVERRIDE = `services:
  web:
    secrets: [token]
    labels: {ruche.http.wait: 10m}
secrets:
  token: {file: ./token}
`;

describe("planned changes of the README's application", { ...requiresBtrfs, timeout: 3 * TEST_TIMEOUT_MS }, () => {
  let swarm: LabSwarm;
  let root: string;
  let ca: string;
  let manager = 'node1';
  const { ruche, rucheWithInput, docker, runningTask } = commandsOn(() => swarm.socketOf(manager));
  const siteOn = (name: string): Target => ({
    name: 'notes.example.com',
    host: labHostAddress(swarm.lab, { name }),
    ca,
  });

  async function release(version: string, ...files: string[]): Promise<string> {
    await appendFile(join(root, 'notes/index.cgi'), `# ${version}\n`);
    const flags = ['compose.yaml', ...files].flatMap((file) => ['-f', join(root, 'notes', file)]);
    return await ruche('deploy --yes --builder cluster', flags);
  }

  /** Runs a change under traffic. No request may fail, and each note must be stored once. */
  async function expectUnnoticed(change: () => Promise<unknown>): Promise<void> {
    const agent = new Agent({ keepAlive: true });
    const visitor: Visitor = ({ host, method, note }) =>
      statusOf({
        ...siteOn(host),
        agent,
        method,
        signal: AbortSignal.timeout(OPERATION_TIMEOUT_MS),
        path: `/?${note}`,
      });
    const visits = await visitDuring(swarm.hosts, visitor, change).finally(() => agent.destroy());
    expect(findFaults(visits, (await send(siteOn(manager))).body)).toEqual([]);
  }

  async function waitForStandby(): Promise<void> {
    const health = async () => JSON.parse(await ruche('status --json').catch(() => '{}')).Health;
    await expect.poll(health, patient).toBe('healthy');
  }

  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'ruche-e2e-seamless-'));
    await cp('examples/notes', join(root, 'notes'), { recursive: true });
    await writeFile(join(root, 'notes/token'), 'first');
    await writeFile(join(root, 'notes/secret.yaml'), OVERRIDE);
    const order =
      'services: {web: {deploy: {update_config: {order: start-first}, labels: {ruche.update.overlap: always}}}}';
    await writeFile(join(root, 'notes/overlap.yaml'), order);
    swarm = await LabSwarm.up(`seamless-${process.pid}`, { managers: 3, workers: 0 }, '--separate-images');
    await ruche('ingress enable');
    ca = await ruche('ingress ca');
    await release('first');
    for (const host of swarm.hosts)
      await waitFor(`${host} serves the site`, async () => (await statusOf(siteOn(host))) === 200, patient.timeout);
  }, TEST_TIMEOUT_MS);

  afterAll(async () => {
    await swarm?.down();
    await rm(root, { recursive: true, force: true });
  }, TEST_TIMEOUT_MS);

  test(`${RELEASES} releases fail no request`, async () => {
    await expectUnnoticed(async () => {
      for (let version = 1; version <= RELEASES; version++)
        expect(await release(`release ${version}`)).toContain('(stop-first)');
    });
  });

  test('a restart and a rotation fail no request', async () => {
    await release('with a secret', 'secret.yaml');
    await expectUnnoticed(async () => {
      const first = await runningTask('notes_web');
      await ruche('restart notes_web');
      const second = await runningTask('notes_web', first.id);
      await rucheWithInput('second', 'secret rotate notes_token -');
      await runningTask('notes_web', second.id);
    });
  });

  test('a drain fails no request', async () => {
    await waitForStandby();
    const { id, node } = await runningTask('notes_web');
    await expectUnnoticed(async () => {
      await ruche(`node update --availability drain --yes ${node}`);
      expect((await runningTask('notes_web', id)).node).not.toBe(node);
    });
    await ruche(`node update --availability active ${node}`);
  });

  test('a crash gives the error page without a wait', async () => {
    await docker('service update --quiet --no-resolve-image --restart-delay 20s notes_web');
    const task = await runningTask('notes_web');
    const container = await docker(`inspect --format {{.Status.ContainerStatus.ContainerID}} ${task.id}`);
    await commandsOn(() => swarm.socketOf(task.node)).docker(`kill ${container}`);
    await expect.poll(() => statusOf(siteOn(manager)), patient).toBe(503);
    await runningTask('notes_web', task.id);
    await expect.poll(() => statusOf(siteOn(manager)), patient).toBe(200);
  });

  test('start-first runs both tasks on the node of the data, and keeps the failover', async () => {
    const before = await runningTask('notes_web');
    await expectUnnoticed(async () => {
      expect(await release('overlap', 'secret.yaml', 'overlap.yaml')).toContain('(start-first)');
    });
    const primary = await runningTask('notes_web', before.id);
    expect(primary.node).toBe(before.node);
    await waitForStandby();

    manager = swarm.hosts.find((host) => host !== primary.node) ?? expect.unreachable();
    await injectors['power failure'](swarm, primary.node);
    await expect.poll(() => statusOf(siteOn(manager)), patient).toBe(503);
    await expect.poll(() => statusOf(siteOn(manager)), patient).toBe(200);
    expect((await runningTask('notes_web', primary.id)).node).not.toBe(primary.node);
  });
});
