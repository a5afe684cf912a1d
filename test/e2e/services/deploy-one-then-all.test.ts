import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Task } from '../../../src/model/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { run } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

const BUNDLE = resolve('dist/ruche.mjs');
const SERVE = 'trap "exit 0" TERM; httpd -f -p 80 & wait';

let swarm: LabSwarm;
let directory: string;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-one-then-all-'));
  swarm = await LabSwarm.up('one-then-all', { managers: 1, workers: 1 });
});
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true, force: true });
});

/** Deploys four replicas with the default update settings, and returns the tasks of that version, oldest first. */
async function release(script: string) {
  const web = { image: 'busybox', command: ['sh', '-c', script], ports: ['8080:80'], deploy: { replicas: 4 } };
  const file = join(directory, 'compose.yaml');
  await writeFile(file, JSON.stringify({ name: 'shop', services: { web } }));
  const socket = swarm.socketOf('node1');
  const result = await run(process.execPath, [BUNDLE, 'deploy', '--yes', '-f', file, '-H', `unix://${socket}`]);
  const all = (await apiCallOk(socket, 'GET', '/tasks')) as readonly Task[];
  const tasks = all.filter((task) => JSON.stringify(task).includes(JSON.stringify(script)));
  return { ...result, tasks: tasks.toSorted((a, b) => Date.parse(a.CreatedAt) - Date.parse(b.CreatedAt)) };
}

test('a release replaces one replica and then the others together, and a bad one reaches only the first', async () => {
  expect(await release(`: first; ${SERVE}`)).toMatchObject({ status: 0 });

  const good = await release(`sleep 4; ${SERVE}`);
  expect(good).toMatchObject({ status: 0, tasks: { length: 4 } });
  const [firstReadyAt = 0, ...othersReadyAt] = good.tasks.map(({ Status }) => Date.parse(Status.Timestamp));
  const othersCreatedAt = good.tasks.slice(1).map(({ CreatedAt }) => Date.parse(CreatedAt));
  expect(Math.min(...othersCreatedAt)).toBeGreaterThanOrEqual(firstReadyAt);
  expect(Math.max(...othersCreatedAt)).toBeLessThan(Math.min(...othersReadyAt));

  const bad = await release('sleep 1; exit 1');
  expect(bad.status).toBe(1);
  expect(new Set(bad.tasks.map(({ Slot }) => Slot)).size).toBe(1);
});
