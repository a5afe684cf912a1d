import { describe, expect, test } from 'vitest';
import { Labels, placeholder, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { RUN_LEASE_MS, type ServiceId, type Task, taskTemplateContext } from '../../../model/index.ts';
import { planBackup } from '../../data/backups/index.ts';
import { serviceUpdate } from '../../services/writes/index.ts';
import { findRunTask, type RunRequest, runCreation, runRenewal, runStart } from './index.ts';

const LEASE_SECONDS = RUN_LEASE_MS / 1_000;
const contextOf = (world: StackWorld) => ({ now: world.clock.now(), random: world.random });
const volume = (Source: string) => ({ container: { Mounts: [{ Type: 'volume' as const, Source, Target: '/data' }] } });

function createRun(world: StackWorld, key: string, options: Partial<RunRequest> = {}): ServiceId {
  const request = { command: ['ls'], env: [], hasTerminal: false, hasInput: true, ...options };
  const { id, transaction } = runCreation(world.view, world.named(key), request, contextOf(world));
  world.apply([transaction]);
  world.run(3);
  return id as ServiceId;
}

const taskOf = (world: StackWorld, id: ServiceId): Task =>
  findRunTask(world.view, world.service(id)) ?? expect.unreachable('no task');

function start(world: StackWorld, id: ServiceId): void {
  world.apply([runStart(world.view, world.service(id), taskOf(world, id).ID)]);
  world.run(2);
}

function deployed(...services: Parameters<StackWorld['deploy']>[0]): StackWorld {
  const world = new StackWorld();
  world.deploy(services);
  return world;
}

test('a run has the pinned image, secrets and networks of its service, but nothing that attracts traffic', () => {
  const world = new StackWorld();
  world.createNetwork({ Name: 'ingress', Ingress: true });
  const kept = { 'ruche.container.shm-size': '1g' };
  const web = service('web', 'web:1', {
    Labels: { 'ruche.http.host': 'a.test', 'ruche.http.port': '80', 'traefik.enable': '1', 'ruche.api.role': 'viewer' },
    EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] },
    TaskTemplate: { Networks: [{ Target: 'shop_net', Aliases: ['web'] }] },
    container: {
      Command: ['entry'],
      Args: ['serve'],
      Hostname: 'web',
      Env: ['A=1', 'B=2'],
      Labels: { caddy: 'a.test', ...kept },
      Secrets: [{ SecretName: 'shop_key', File: { Name: 'key' } }],
    },
  });
  const Secrets = [{ Name: 'shop_key', Labels, Data: btoa('one') }];
  world.deploy([web], { Networks: [{ Name: 'shop_net', Labels }], Secrets });
  const origin = world.named('web');
  const run = world.service(createRun(world, 'web', { env: ['B={{x}}'] }));
  const { ContainerSpec, Networks } = run.Spec.TaskTemplate ?? {};
  expect(run.Internal.Image).toEqual(origin.Internal.Image);
  expect(run.Spec.Labels).toEqual({ ...Labels, 'ruche.api.role': 'viewer' });
  expect(ContainerSpec).toMatchObject({ Command: ['entry'], Args: ['ls'], Env: ['A=1', 'B={{"{{"}}x}}'] });
  expect(ContainerSpec?.Secrets).toEqual(origin.Spec.TaskTemplate?.ContainerSpec?.Secrets);
  expect([ContainerSpec?.Labels, ContainerSpec?.Hostname]).toEqual([kept, undefined]);
  expect(Networks).toEqual([{ Target: world.view.byName('network', 'shop_net')[0]?.ID }]);
  expect([run.Endpoint?.VirtualIPs ?? [], run.Endpoint?.Ports ?? []]).toEqual([[], []]);
  expect(taskOf(world, run.ID).NetworksAttachments).toHaveLength(1);
});

test('a run waits for its client, starts once, and is not replaced when its node is drained', () => {
  const world = deployed(service('web', 'web:1'));
  const id = createRun(world, 'web');
  world.changeLeader();
  world.run(10);
  expect(taskOf(world, id)).toMatchObject({ DesiredState: 'ready', Status: { State: 'ready' } });
  start(world, id);
  const task = taskOf(world, id);
  expect(task.Status.State).toBe('running');
  expect(runStart(world.view, world.service(id), task.ID).changes).toEqual([]);
  expect(() => runStart(world.view, world.service(id), 'other')).toThrow('not waiting to be started');
  const update = { spec: world.service(id).Spec, credentials: undefined, permissions: undefined };
  expect(() => serviceUpdate(world.view, world.service(id), update, contextOf(world))).toThrow('cannot be updated');
  world.setAvailability(task.NodeID ?? expect.unreachable(), 'drain');
  world.run(10);
  expect(world.tasks(id)).toMatchObject([{ ID: task.ID, Status: { State: 'shutdown' } }]);
});

test('a run is removed once its client stops renewing it, and a new leader gives it a full lease', () => {
  const world = deployed(service('web', 'web:1'));
  const id = createRun(world, 'web');
  start(world, id);
  for (let renewal = 0; renewal < 3; renewal++) {
    world.apply([runRenewal(world.service(id), world.clock.now())]);
    world.run(LEASE_SECONDS - 5);
  }
  world.changeLeader();
  world.run(LEASE_SECONDS - 5);
  expect(world.running(id)).toHaveLength(1);
  world.run(20);
  expect([world.view.get('service', id), world.tasks(id)]).toEqual([undefined, []]);
});

test('a deployment leaves a run alone, and the stack cannot be removed beneath it', () => {
  const world = deployed(service('web', 'web:1'));
  const id = createRun(world, 'web');
  expect(world.start([service('web', 'web:1')]).transaction).toBeUndefined();
  expect(world.deploy([service('web', 'web:2')]).State).toBe('succeeded');
  expect(() => world.remove()).toThrow(`docker service rm ${world.service(id).Spec.Name}`);
});

describe('a run of a service with a local volume', () => {
  const replicas = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } });

  test('goes to the node of the chosen replica, and its templates expand as those of that replica', () => {
    const world = deployed(service('db', 'db:1', { ...volume('data-{{.Task.Slot}}'), ...replicas(3) }));
    for (const { Slot, NodeID } of world.running(world.named('db').ID)) {
      const task = taskOf(world, createRun(world, 'db', Slot === 1 ? {} : { slot: Slot }));
      const template = world.view.template(task.ServiceID, task.Internal.SpecVersion) ?? expect.unreachable();
      const context = taskTemplateContext({ ...task, NodeID: NodeID ?? expect.unreachable() }, template, {});
      expect([task.NodeID, context.Service.Name, context.Task.Slot]).toEqual([NodeID, 'shop_db', String(Slot)]);
    }
  });

  test('finds the data of a service without replicas, also through the volumes of its stack', () => {
    const tool = service('tool', 'db:1', { ...volume('data'), ...replicas(0) });
    const world = deployed(service('filler', 'db:1'), service('db', 'db:1', volume('data')), tool);
    const { NodeID } = world.assignedTask(world.named('db').ID);
    world.deploy([service('db', 'db:1', { ...volume('data'), ...replicas(0) }), tool]);
    for (const key of ['db', 'tool']) expect(taskOf(world, createRun(world, key)).NodeID).toBe(NodeID);
  });

  test('leaves its data to a placeholder, whose backups then have it', () => {
    const world = deployed(placeholder('tool', volume('data')));
    const backup = () => planBackup(world.view, world.named('tool'), false);
    expect(backup()).toEqual({ targets: [], errors: [] });
    const id = createRun(world, 'tool');
    start(world, id);
    const { NodeID } = taskOf(world, id);
    world.run(2 * LEASE_SECONDS);
    expect(world.view.get('service', id)).toBeUndefined();
    expect(backup()).toMatchObject({ targets: [{ node: { ID: NodeID }, volumes: [{ Name: 'data' }] }], errors: [] });
  });

  test("a service without replicas fails its backup only if no other one has its volume's data", () => {
    const Labels = { 'ruche.backup.schedule': '@daily' };
    const tool = service('tool', 'db:1', { ...volume('data'), ...replicas(0), Labels });
    const errorsBeside = (options: object) => {
      const world = deployed(service('db', 'db:1', { ...volume('data'), ...options }), tool);
      return planBackup(world.view, world.named('tool'), false).errors;
    };
    expect(errorsBeside({ Labels })).toEqual([]);
    expect(errorsBeside({})).toEqual([expect.stringContaining('has no task')]);
  });

  test('treats a required host path like a volume', () => {
    const container = { Mounts: [{ Type: 'bind', Source: '/srv/db', Target: '/data' }] } as const;
    const options = { container, Labels: { 'ruche.volume.affinity': 'require' } };
    const world = deployed(service('db', 'db:1', options), service('tool', 'db:1', { ...options, ...replicas(0) }));
    const { NodeID } = world.assignedTask(world.named('db').ID);
    expect(() => createRun(world, 'db', { command: [] })).toThrow('would run twice');
    expect(taskOf(world, createRun(world, 'tool')).NodeID).toBe(NodeID);
  });

  test('is refused if it would miss the data or run the same program on it twice', () => {
    const unused = service('new', 'db:1', { ...volume('other'), ...replicas(0) });
    const world = deployed(service('db', 'db:1', volume('data')), unused);
    const { NodeID } = world.assignedTask(world.named('db').ID);
    const nodeId = [...world.view.list('node')].find(({ ID }) => ID !== NodeID)?.ID;
    expect(() => createRun(world, 'db', { command: [] })).toThrow('would run twice on the same volume');
    expect(() => createRun(world, 'db', { nodeId })).toThrow('its volumes are on node');
    expect(() => createRun(world, 'db', { slot: 2 })).toThrow('no replica has run in slot 2');
    expect(() => createRun(world, 'new')).toThrow('choose a node with --node');
    expect(taskOf(world, createRun(world, 'new', { nodeId })).NodeID).toBe(nodeId);
    world.setState(NodeID, 'down');
    expect(() => createRun(world, 'db')).toThrow('which has its data, is down');
  });
});
