import { expect, onTestFinished, test } from 'vitest';
import { startApi } from '../../../test/conformance/harness/start-api.ts';
import { type ClusterInput, cluster, type TaskInput } from '../../../test/support/store/fixtures.ts';
import { explanationSchema, statusSchema } from '../../contract/index.ts';
import { WAITING_MESSAGE } from '../../control/index.ts';
import { findViolation, interruptionMessages } from '../../model/index.ts';
import { RECENT_FAILURE_MS } from '../../status/services/problems.ts';

async function serve(input: ClusterInput) {
  const api = await startApi(cluster({ nodes: 1, service: { name: 'web' }, storeTime: Date.now(), ...input }));
  onTestFinished(api.stop);
  return async (path: string) => (await api.request('GET', `/ruche/v1/${path}`)).body;
}

const running: TaskInput = { node: 'node1', slot: 1, state: 'running' };
const crashed: TaskInput = {
  ...running,
  state: 'failed',
  desired: 'shutdown',
  status: { Err: 'task: non-zero exit (3)', ErrReason: 'exit' },
};
const rebooted: TaskInput = { ...crashed, status: { Message: interruptionMessages.reboot, Reason: 'host-restarted' } };
const restarting: TaskInput = { ...running, state: 'ready', desired: 'ready' };
const healthReport = 'the health check failed once, most recently with exit code 1: refused';

test.each<[string, string, TaskInput[]]>([
  ['placement', 'no suitable node', [{ state: 'pending', status: { Err: 'no suitable node' } }]],
  [
    'network',
    'no available IP',
    [{ status: { Message: WAITING_MESSAGE, Reason: 'allocation-pending', Err: 'no available IP' } }],
  ],
  [
    'image',
    'No such image: x',
    [
      { ...crashed, state: 'rejected', status: { Err: 'No such image: x', ErrReason: 'image-unavailable' } },
      restarting,
    ],
  ],
  ['start', 'invalid mount', [{ ...crashed, state: 'rejected', status: { Err: 'invalid mount' } }]],
  ['crash', 'task: non-zero exit (3)', [crashed, restarting]],
  [
    'health',
    healthReport,
    [{ ...running, state: 'starting', status: { Message: healthReport, Reason: 'health-check-failed' } }],
  ],
  ['exited', 'the container exited with code 0', [{ ...crashed, state: 'complete' }, restarting]],
  ['node', "the task's node was removed", [{ ...running, node: 'gone' }]],
  ['waiting', 'the node has not accepted the task yet', [{ ...running, state: 'assigned' }]],
])('explains a problem of kind %s for the service and its task', async (Reason, Message, tasks) => {
  const get = await serve({ tasks });
  for (const path of ['services/web', 'tasks/web.1']) {
    const explanation = await get(`${path}/explanation`);
    expect(findViolation(explanationSchema, explanation)).toBeUndefined();
    expect(explanation.Problems).toMatchObject([{ Reason, Message, Current: true }]);
  }
});

test('groups recent failures of running replicas, and omits old ones', async () => {
  const old = { ...crashed, internal: { AppliedAt: Date.now() - 2 * RECENT_FAILURE_MS } };
  const tasks = [crashed, crashed, old].flatMap((task, at) => [
    { ...task, slot: at + 1 },
    { ...running, slot: at + 1 },
  ]);
  const get = await serve({ tasks });
  expect((await get('services/web/explanation')).Problems).toMatchObject([{ Current: false, Count: 2 }]);
});

const global = { mode: { Global: {} } };
const oneShot = { spec: { TaskTemplate: { RestartPolicy: { Condition: 'none' as const } } } };

test.each<[string, string, ClusterInput]>([
  ['healthy', 'all replicas run', { tasks: [running] }],
  ['degraded', 'a replica is missing', { tasks: [crashed] }],
  ['healthy', 'a replica has crashed once', { tasks: [crashed, running] }],
  ['degraded', 'a replica runs between crashes', { tasks: [crashed, crashed, running] }],
  ['healthy', 'a host has restarted twice', { tasks: [rebooted, rebooted, running] }],
  ['healthy', 'a crash loop has ended', { tasks: [{ ...crashed, internal: { AppliedAt: 1 } }, crashed, running] }],
  [
    'healthy',
    'a crashing replica was scaled away',
    { tasks: [running, { ...crashed, slot: 2 }, { ...crashed, slot: 2 }] },
  ],
  ['degraded', 'a node is down', { tasks: [running], nodes: [{}, { state: 'down' }] }],
  ['healthy', 'a drained node is down', { tasks: [running], nodes: [{}, { state: 'down', availability: 'drain' }] }],
  [
    'degraded',
    'a global task awaits its restart',
    {
      service: global,
      tasks: [
        { ...crashed, slot: 0 },
        { ...restarting, slot: 0 },
      ],
    },
  ],
  [
    'healthy',
    'a global task failed on a drained node',
    { service: global, nodes: [{ availability: 'drain' }], tasks: [{ ...crashed, slot: 0 }] },
  ],
  [
    'healthy',
    'a service that runs once has finished',
    { service: oneShot, tasks: [{ ...crashed, state: 'complete' }] },
  ],
])('the cluster is %s if %s', async (health, _, input) => {
  const status = await (await serve(input))('status');
  expect(findViolation(statusSchema, status)).toBeUndefined();
  expect(status.Health).toBe(health);
});

test.each([[[crashed]], [[crashed, restarting]]])('a failing global service still desires its task', async (tasks) => {
  const get = await serve({ service: global, tasks: tasks.map((task) => ({ ...task, slot: 0 })) });
  expect((await get('status')).Services.Unconverged).toMatchObject([{ Service: { RunningTasks: 0, DesiredTasks: 1 } }]);
});

test.each(['feed?cursor=12', 'feed?kinds=task,pod', 'nodes/node1/usage?window=1h'])('rejects %s', async (path) => {
  expect((await (await serve({}))(path)).message).toMatch(/^invalid (cursor|kinds|window) /);
});

test('every reference in the OpenAPI description resolves', async () => {
  const document = await (await serve({}))('openapi.json');
  const names = Array.from(JSON.stringify(document).matchAll(/#\/components\/schemas\/(\w+)/g), ([, name]) => name);
  expect(new Set(names)).toEqual(new Set(Object.keys(document.components.schemas)));
  expect(document.paths['/ruche/v1/tasks/{id}/usage'].get.parameters).toMatchObject([
    { name: 'id' },
    { name: 'window' },
  ]);
});
