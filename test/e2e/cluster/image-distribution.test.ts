// Images without a registry, on hosts that each have their own image store. The tests build on each other.
import { afterAll, beforeAll, expect, test } from 'vitest';
import { importImages } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

let swarm: LabSwarm;

const docker = (host: string, line: string) =>
  succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...line.split(' ')]);
const imagesOn = (host: string) => docker(host, 'image ls -q --no-trunc');

/** Runs an image on every host, and returns the image ID of each host's container. */
async function runEverywhere(name: string, image: string): Promise<string[]> {
  const options = `-dq --no-resolve-image --mode global --stop-signal KILL --name ${name}`;
  await docker('node1', `service create ${options} ${image} sleep 999`);
  return await Promise.all(
    swarm.hosts.map(async (host) => {
      const container = () => docker(host, `ps -q -f name=${name}`);
      await expect.poll(container, { interval: 250 }).not.toBe('');
      return await docker(host, `inspect -f {{.Image}} ${await container()}`);
    }),
  );
}

beforeAll(async () => {
  swarm = await LabSwarm.up(
    `images-${process.pid}`,
    { managers: 1, workers: 2, heartbeat: 'long' },
    '--separate-images',
  );
});
afterAll(() => swarm?.down());

test("a manager's image reaches a worker only when a task needs it", async () => {
  const id = await imagesOn('node1');
  expect(await Promise.all(swarm.workers.map(imagesOn))).toEqual(['', '']);
  expect(await runEverywhere('by-name', 'busybox')).toEqual([id, id, id]);
});

test("a worker's image runs on all hosts by its ID", async () => {
  await importImages({ socket: swarm.socketOf('node2') }, { 'made-there:1': ['LABEL made=there'] });
  const id = await docker('node2', 'image ls -q --no-trunc made-there:1');
  for (const host of ['node1', 'node3']) expect(await imagesOn(host)).not.toContain(id);
  expect(await runEverywhere('by-id', id)).toEqual([id, id, id]);
});
