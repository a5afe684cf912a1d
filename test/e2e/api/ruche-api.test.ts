import { get } from 'node:http';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { ApiEvent } from '../../../src/api/index.ts';
import { clusterUsageSchema, nodeUsageSchema, workloadUsageSchema } from '../../../src/contract/cluster.ts';
import type { ClusterUsage, FeedMessage, NodeUsage, WorkloadUsage } from '../../../src/contract/index.ts';
import { findViolation } from '../../../src/model/index.ts';
import { apiCall } from '../../support/api-call.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { runUntilStopped } from '../../support/engines.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

/** Three managers, a worker with the embedded engine (node4) and a worker with a Docker Engine (node5). */
let swarm: LabSwarm;
let manager = 'node1';

const docker = (...args: string[]) => succeed('docker', ['-H', `unix://${swarm.socketOf(manager)}`, ...args]);
const ruche = (...args: string[]) =>
  run(process.execPath, ['dist/ruche.mjs', ...args, '--socket', swarm.socketOf(manager)]);
const create = (name: string, ...args: string[]) =>
  docker('service', 'create', '-qd', '--no-resolve-image', '--stop-grace-period=1s', '--name', name, ...args);
const read = async <T>(path: string, host = manager) =>
  (await apiCall(swarm.socketOf(host), 'GET', `/ruche/v1/${path}`)).body as T;
const poll = <T>(value: () => T) => expect.poll(value, { interval: 500 });

/** Collects the JSON lines of a stream until the test ends or the connection is lost. */
function follow<T>(path: string): Promise<T[]> {
  return new Promise((resolve, reject) => {
    const request = get({ socketPath: swarm.socketOf(manager), path }, (input) => {
      const lines: T[] = [];
      createInterface({ input })
        .on('line', (line) => lines.push(JSON.parse(line)))
        .on('error', reject);
      resolve(lines);
    }).on('error', reject);
    onTestFinished(() => void request.destroy());
  });
}

beforeAll(async () => {
  swarm = await LabSwarm.up(`v1-${process.pid}`, { managers: 3, workers: 2 });
  await swarm.switchToDockerEngine('node5');
  await docker('network', 'create', '-d', 'overlay', 'load');
  const load =
    'while :; do dd if=/dev/zero of=/data/f bs=64k count=1 conv=fsync; nc -w1 load 9; sleep 1; done 2>/dev/null';
  await create(
    'load',
    '--mode=global',
    '--constraint=node.role==worker',
    '--network=load',
    '--mount=dst=/data',
    'busybox',
    'sh',
    '-c',
    load,
  );
});
afterAll(() => swarm?.down());

const crash = ['busybox', 'sh', '-c', 'echo cannot open the database >&2; exit 3'];
const unhealthy = [
  '--health-cmd=echo connection refused; false',
  '--health-interval=200ms',
  'busybox',
  ...runUntilStopped(),
];

test.each([
  ...['node4', 'node5'].flatMap((node) => {
    const on = `--constraint=node.hostname==${node}`;
    return [
      { name: `crash-${node}`, args: [on, ...crash], output: /Crashed.*exit \(3\).*\| cannot open the database/s },
      { name: `health-${node}`, args: [on, ...unhealthy], output: /Unhealthy.*exit code 1: connection refused/s },
      {
        name: `pull-${node}`,
        args: [on, '127.0.0.1:1/missing'],
        output: /Cannot pull the image.*127.0.0.1:1\/missing/s,
      },
    ];
  }),
  { name: 'huge', args: ['--reserve-memory=9t', 'busybox'], output: /Cannot be placed.*9 TiB of memory requested/s },
])('explains why the service $name does not run', async ({ name, args, output }) => {
  await create(name, '--restart-delay=1m', ...args);
  onTestFinished(async () => void (await docker('service', 'rm', name)));
  await poll(async () => (await ruche('explain', name)).stdout).toMatch(output);
  expect((await ruche('explain', `${name}.1`)).stdout).toMatch(output);
  expect(await ruche('status')).toMatchObject({ status: 2, stdout: expect.stringContaining(name) });
});

test('explains a full network, and warns about it', async () => {
  await docker('network', 'create', '-d', 'overlay', '--subnet=10.99.0.0/29', 'tiny');
  await create('crowd', '--network=tiny', '--replicas=8', 'busybox', ...runUntilStopped());
  onTestFinished(async () => void (await docker('service', 'rm', 'crowd')));
  await poll(async () => (await ruche('explain', 'crowd')).stdout).toMatch(
    /network address.*\n.*no available IP addresses in network tiny/,
  );
  await poll(async () => (await ruche('status')).stdout).toMatch(/Warnings.*network tiny/s);
});

test('every manager reports the usage of tasks on both engines', async () => {
  const isBusy = ({ Sample }: WorkloadUsage['Tasks'][number]) =>
    Math.min(Sample.NanoCPUs, Sample.MemoryBytes, Sample.NetworkTransmitRate) > 0;
  for (const host of swarm.managers) {
    await poll(async () => (await read<WorkloadUsage>('services/load/usage', host)).Tasks.map(isBusy)).toEqual([
      true,
      true,
    ]);
    const usage = await read<ClusterUsage>('usage', host);
    expect(findViolation(clusterUsageSchema, usage)).toBeUndefined();
    expect(usage).toMatchObject({ Nodes: { length: 5 }, Missing: [] });
  }
  const task = await read<WorkloadUsage>('tasks/load.node5/usage?window=10');
  expect(findViolation(workloadUsageSchema, task)).toBeUndefined();
  expect(task.Samples).toEqual([task.Tasks[0]?.Sample]);
  const node = await read<NodeUsage>('nodes/node4/usage');
  expect(findViolation(nodeUsageSchema, node)).toBeUndefined();
  expect(node.Samples[0]?.DiskBytes).toBeGreaterThan(0);
});

test('the docker CLI shows task and rollout events only on request', async () => {
  await create('web', 'busybox', ...runUntilStopped());
  await poll(async () => (await ruche('status')).status).toBe(0);
  await docker('service', 'update', '-d', '--args=false', '--update-failure-action=rollback', 'web');
  const events = (...filters: string[]) =>
    docker('events', '--since=1', '--until=0s', '--format={{.Type}} {{.Action}}', '-f', 'service=web', ...filters);
  await poll(() => events('-f', 'type=task', '-f', 'type=rollout')).toMatch(
    /rollout updating.*task failed.*rollback_started.*rollback_completed/s,
  );
  expect(await events()).not.toMatch(/task|rollout/);
  expect((await ruche('explain', 'web')).stdout).toMatch(/rollback completed.*Crashed \(since replaced\)/s);
});

test('the feed and the events resume on another manager, and the status follows the quorum', async () => {
  const leader = await swarm.leader();
  const [follower = '', other = ''] = swarm.managers.filter((host) => host !== leader);
  manager = leader;
  const feed = await follow<FeedMessage>('/ruche/v1/feed?kinds=service');
  const eventsPath = `/events?filters=${encodeURIComponent('{"type":["service"],"event":["create","remove"]}')}&cursor=`;
  const events = await follow<ApiEvent>(eventsPath);
  const ID = await create('before', '--replicas=0', 'busybox');
  const { cursor } = await waitFor('an event arrives', async () => events[0]);
  const { Cursor } = await waitFor('the snapshot ends', async () =>
    feed.findLast((message) => message.Type === 'sync'),
  );

  await swarm.kill(leader);
  manager = follower;
  await poll(() => ruche('status')).toMatchObject({ status: 2, stdout: expect.stringContaining('2 of 3 reachable') });
  await docker('service', 'rm', 'before');
  await create('after', '--replicas=0', 'busybox');
  const resumed = await follow<FeedMessage>(`/ruche/v1/feed?kinds=service&cursor=${Cursor}`);
  await poll(() => resumed[0]).toMatchObject({
    Put: expect.arrayContaining([expect.objectContaining({ Name: 'after' })]),
    Remove: [{ ID }],
  });
  const missed = await follow<ApiEvent>(eventsPath + cursor);
  await poll(() => missed.map(({ Action, Actor }) => `${Action} ${Actor.Attributes.name}`)).toEqual([
    'remove before',
    'create after',
  ]);

  await swarm.kill(other);
  await poll(() => ruche('status')).toMatchObject({
    status: 3,
    stdout: expect.stringContaining('1 of 3 reachable, 2 required'),
  });
  await poll(() => resumed.at(-1)).toEqual({ Type: 'sync', Cursor: expect.any(String) });
});
