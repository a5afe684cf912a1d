// Deploys the README's application with the default settings, and switches off its node. The tests run in order.
// Set SCREENSHOTS=docs/images to draw the README's picture again.

import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { VolumeOperationInfo } from '../../../src/contract/index.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { waitFor } from '../../support/command.ts';
import { differences } from '../../support/documented-output.ts';
import { renderFailover, type Write } from '../../support/failover-chart.ts';
import { injectors } from '../../support/game-day/faults.ts';
import { send, statusOf, type Target } from '../../support/ingress/client.ts';
import { FloatingCluster } from '../../support/ingress/floating-cluster.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { OPERATION_TIMEOUT_MS, TEST_TIMEOUT_MS } from '../../support/timing.ts';
import { firstBlock } from '../../support/tutorial.ts';

/** The README promises about one interval of 10 seconds. A sync on a busy machine can take two more. */
const MAX_LOSS_MS = 30_000;
const WRITE_INTERVAL_MS = 1_000;
const REQUEST_TIMEOUT_MS = 3_000;
/** The notes that are saved before the failure, and again after it. They span several copies to the standby. */
const NOTES_PER_NODE = 25;

const readme = await readFile('README.md', 'utf8');

describe("the README's application", { ...requiresBtrfs, timeout: TEST_TIMEOUT_MS }, () => {
  let swarm: LabSwarm;
  let root: string;
  let manager = 'node1';
  const { ruche, tryRuche, docker, runningTask } = commandsOn(() => swarm.socketOf(manager));
  const deployCommand = () => `deploy --yes --builder cluster -f ${root}/notes/compose.yaml`;

  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'ruche-e2e-readme-'));
    await cp('examples/notes', join(root, 'notes'), { recursive: true });
    swarm = await LabSwarm.up(`readme-${process.pid}`, { managers: 3, workers: 0 }, '--separate-images');
  }, TEST_TIMEOUT_MS);

  afterAll(async () => {
    await swarm?.down();
    await rm(root, { recursive: true, force: true });
  }, TEST_TIMEOUT_MS);

  /** Enables a floating address that a given node holds, and returns the site at that address. */
  async function serveThrough(node: string): Promise<Target> {
    const cluster = new FloatingCluster(swarm);
    // The first ingress node keeps the address.
    await ruche(`node update --label-add edge=true ${node}`);
    await ruche(`ingress enable --node-label edge=true --floating-address ${cluster.address}`);
    await ruche('ingress enable --no-node-label');
    expect(await cluster.holders()).toEqual([node]);
    return { name: 'notes.example.com', host: cluster.address, ca: await ruche('ingress ca') };
  }

  test('is refused with an unsupported key, before anything changes', async () => {
    const override = join(root, 'override.yaml');
    await writeFile(override, 'services: {web: {uts: host}}');
    const { status, stderr } = await tryRuche(`${deployCommand()} -f ${override}`);
    expect(status).toBe(1);
    expect(stderr).toContain('services.web.uts');
    expect(JSON.parse(await ruche('stack ls --json'))).toEqual([]);
    expect(await docker('service ls -q')).toBe('');
  });

  test('is deployed with the output that the README shows', async () => {
    const output = await ruche(deployCommand());
    console.log(output);
    const [, documented = expect.unreachable()] = firstBlock(readme, 'console').split('$ ruche deploy\n');
    expect(differences(output, documented)).toEqual([]);
  });

  test('returns at its address with its notes after the node that has both loses power', async () => {
    const primary = await runningTask('notes_web');
    manager = swarm.hosts.find((host) => host !== primary.node) ?? expect.unreachable();
    const site = await serveThrough(primary.node);

    using visitor = startVisitor(site);
    await visitor.waitForNotes();
    const failedAt = Date.now();
    await injectors['power failure'](swarm, primary.node);
    await visitor.waitForNotes();
    const writes = await visitor.finish();

    const [failover]: VolumeOperationInfo[] = JSON.parse(await ruche('volume history --json'));
    const successor = await runningTask('notes_web', primary.id);
    expect(failover).toMatchObject({ Kind: 'standby', Source: primary.node, Target: successor.node });

    const missingSince = Date.parse(failover?.WritesMissingSince ?? '');
    expect(failedAt - missingSince).toBeLessThan(MAX_LOSS_MS);
    const earlierWrites = writes.filter(({ endedAt }) => endedAt < missingSince);
    const earlierOutcomes = earlierWrites.map(({ outcome }) => outcome);
    expect(earlierOutcomes).toContain('kept');
    expect(earlierOutcomes).not.toContain('lost');
    expect(writes.slice(-NOTES_PER_NODE).map(({ outcome }) => outcome)).not.toContain('lost');

    if (process.env.SCREENSHOTS) {
      const chart = renderFailover({ writes, failedAt, source: primary.node, target: successor.node });
      await writeFile(join(process.env.SCREENSHOTS, 'failover.svg'), chart);
    }
  });
});

/** Posts a numbered note at each interval, without waiting for the previous response. */
function startVisitor(site: Target) {
  const requests: Array<ReturnType<typeof post>> = [];
  let savedCount = 0;
  const timer = setInterval(() => requests.push(post(String(requests.length))), WRITE_INTERVAL_MS);

  async function post(note: string) {
    const sentAt = Date.now();
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    const isSaved = (await statusOf({ ...site, method: 'POST', path: `/?${note}`, signal })) === 200;
    if (isSaved) savedCount++;
    return { note, isSaved, sentAt, endedAt: Date.now() };
  }

  return {
    /** Waits until the site has acknowledged `NOTES_PER_NODE` further notes. */
    async waitForNotes(): Promise<void> {
      await Promise.all(requests);
      const goal = savedCount + NOTES_PER_NODE;
      await waitFor('the site saves notes', async () => savedCount >= goal, OPERATION_TIMEOUT_MS);
    },

    /** Stops posting, and looks up each note on the site. */
    async finish(): Promise<Write[]> {
      clearInterval(timer);
      const responses = await Promise.all(requests);
      const storedNotes = (await send(site)).body.split('\n');
      return responses.map(({ note, isSaved, ...times }) => {
        if (!isSaved) return { ...times, outcome: 'failed' };
        return { ...times, outcome: storedNotes.includes(note) ? 'kept' : 'lost' };
      });
    },

    [Symbol.dispose]: () => clearInterval(timer),
  };
}
