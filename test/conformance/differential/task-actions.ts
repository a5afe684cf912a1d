// Services in the group `app` run containers. Those in the group `pending` have tasks that no node can run.
import { LOGGING_COMMAND, listContainers, logQuery } from './container-actions.ts';
import { inspectNetwork, listNetworks, removeNetwork } from './network-actions.ts';
import { type Actions, merge, type Scenario } from './scenario.ts';
import {
  container,
  fileReference,
  IMAGE,
  listServices,
  listServicesWithCli,
  rollBack,
  task,
  updateService,
} from './service-actions.ts';
import { reference } from './steps.ts';

/** The default monitor period would add five seconds to every update. */
const rollout = { Parallelism: 0, Monitor: 1e8 };

export function createApp(s: Scenario): void {
  const base = {
    Name: s.newName('app'),
    Labels: s.labels(),
    Mode: s.chance(80) ? { Replicated: { Replicas: 1 } } : { Global: {} },
    UpdateConfig: rollout,
    RollbackConfig: rollout,
    ...container({ Image: IMAGE, Command: LOGGING_COMMAND, Labels: s.labels() }),
  };
  const [network = ''] = s.names('network');
  const parts = [
    task({ Networks: [{ Target: s.refer('network', network) }] }),
    task({ Networks: [{ Target: network, Aliases: ['alias'] }] }),
    fileReference(s, 'config', s.names('config')[0]),
    container({ Env: ['SERVICE={{.Service.Name}}'], Hostname: 'app', Dir: '/tmp' }),
  ];
  s.post('/services/create', { body: merge(base, ...s.some(parts, 1, 2)) });
}

function createPending(s: Scenario): void {
  const obstacle = s.pick([
    { Placement: { Constraints: ['node.labels.zone==none'] } },
    { Resources: { Reservations: { NanoCPUs: 1e12 } } },
  ]);
  const base = { Name: s.newName('pending'), Labels: s.labels(), Mode: { Replicated: { Replicas: s.pick([1, 2]) } } };
  s.post('/services/create', { body: merge(base, container({ Image: IMAGE }), task(obstacle)) });
}

function update(s: Scenario): void {
  const name = s.name('app');
  updateService(s, name, s.pick([{}, container({ Env: [`REVISION=${s.next()}`] }), task({ ForceUpdate: s.next() })]));
  if (s.chance(30)) rollBack(s, name);
}

function scale(s: Scenario): void {
  const name = s.name('app');
  s.cli('service', 'update', '--detach', '--label-add', `revision=${s.next()}`, '--replicas', '2', name);
}

function listTasks(s: Scenario): void {
  const name = s.name(s.pick(['app', 'app', 'pending']));
  s.list('/tasks', [
    { service: [s.refer('service', name)] },
    { service: [s.name('app'), s.name('app')] },
    // Without the second dot, the filter would also match a global task on a node whose random ID starts with 1.
    { name: [s.pick([name, `${name}.1.`, s.prefix])] },
    { id: [reference('task', 'service', name)] },
    { 'desired-state': s.some(['running', 'shutdown', 'accepted', 'asleep'], 1, 2) },
    s.labelFilter(),
    s.chance(20) ? { node: ['nosuch'] } : {},
  ]);
}

function listTasksWithCli(s: Scenario): void {
  const format = '{{.Name}} {{.Image}} {{.DesiredState}}';
  s.cliRead(
    'service',
    'ps',
    '--filter',
    'desired-state=running',
    '--format',
    format,
    s.refer('service', s.name('app')),
  );
}

function logs(s: Scenario): void {
  const name = s.name('app');
  const path = s.chance(70) ? `/services/${s.refer('service', name)}` : `/tasks/${reference('task', 'service', name)}`;
  if (s.chance(85)) s.get(`${path}/logs`, logQuery(s));
  else s.cliRead('service', 'logs', '--raw', name);
}

export const taskActions: Actions = [
  [1, createPending],
  [2, update],
  [1, scale],
  [5, listTasks],
  [1, listTasksWithCli],
  [2, (s) => s.get(`/tasks/${reference('task', 'service', s.name('app'))}`)],
  [2, (s) => s.get(`/containers/${reference('task-container', 'service', s.name('app'))}/json`)],
  [5, logs],
  [5, listContainers],
  [2, (s) => listServices(s, 'app')],
  [1, listServicesWithCli],
  [2, inspectNetwork],
  [1, listNetworks],
  [1, removeNetwork],
];
