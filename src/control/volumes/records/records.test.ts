// @slow

import { describe, expect, test } from 'vitest';
import { only } from '../../../../test/support/control/drain-scenario.ts';
import { SPREAD, toReplicas } from '../../../../test/support/control/specs.ts';
import { Labels, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import {
  type Mount,
  type Node,
  nameOf,
  Permissions,
  STACK_LABEL,
  type VolumeCheck,
  type VolumeRecord,
} from '../../../model/index.ts';
import { explainVolumes } from '../../placement/scheduler/index.ts';
import { runToCompletion } from '../../runtime/steps.ts';
import { Forecast } from '../../services/forecast/index.ts';
import { untrackedDataWarnings } from '../../stacks/deployment/index.ts';
import { volumeCheckJob } from './check-job.ts';
import { recordRemoval, volumeReset } from './discard.ts';
import { volumeRecordProblems } from './problems.ts';
import { tasksOfRecord } from './records.ts';
import { dataRelocation } from './relocation.ts';

const volume = (name: string): Mount => ({
  Type: 'volume',
  Source: `shop_${name}`,
  Target: `/${name.slice(0, 4)}`,
  VolumeOptions: { Labels },
});
const hostPath = (Source: string): Mount => ({ Type: 'bind', Source, Target: '/data' });

function stateful(
  key: string,
  { Mounts = [volume('data')], Replicas = 1, on = '', affinity = 'require', labels = {} } = {},
) {
  return service(key, 'db:1', {
    container: { Mounts },
    Labels: { 'ruche.volume.affinity': affinity, ...labels },
    Mode: { Replicated: { Replicas } },
    TaskTemplate: { Placement: { ...SPREAD, Constraints: on === '' ? [] : [`node.hostname==${on}`] } },
  });
}

class DataWorld extends StackWorld {
  get records(): VolumeRecord[] {
    return [...this.view.list('volumeRecord')];
  }

  get problems(): string[] {
    return volumeRecordProblems(this.view, undefined).map(({ Message }) => Message);
  }

  get context() {
    return { now: this.clock.now(), random: this.random };
  }

  host(name: string): Node {
    return this.view.byName('node', name)[0] ?? expect.unreachable();
  }

  /** Returns the hosts of a service's running tasks, by slot. */
  hostsOf(key: string): string[] {
    return this.running(this.named(key).ID).map(({ NodeID }) => (NodeID ? nameOf('node', this.node(NodeID)) : ''));
  }

  /** Stores what a node reports about its only volume. */
  report(host: string, check: VolumeCheck): void {
    const job = volumeCheckJob({ check: () => expect.unreachable(), supersede: () => expect.unreachable() });
    const transaction = job.record(this.view, this.host(host).ID, { kind: 'succeeded', result: [check] }, this.context);
    this.apply(transaction === undefined ? [] : [transaction]);
  }
}

describe.each([
  ['a volume', volume('data'), volume('data')],
  ['a host path', hostPath('/srv/app'), hostPath('/srv/app/uploads/')],
])('%s', (_kind, mount, shared) => {
  test.each(['host1', 'host2', 'host3'])('on %s keeps its ID and its node through a removal and a rename', (on) => {
    const world = new DataWorld();
    world.deploy([stateful('db', { Mounts: [mount], on })]);
    const [{ ID } = expect.unreachable()] = world.records;
    world.remove();
    world.changeLeader();
    world.deploy([stateful('postgres', { Mounts: [mount] })]);
    expect(world.hostsOf('postgres')).toEqual([on]);
    expect(only(world.live(world.named('postgres').ID)).Internal.Volumes).toMatchObject([
      { ID, State: expect.stringContaining('marked') },
    ]);
  });

  test.each([
    ['together with', 'a', true],
    ['together with', 'z', true],
    ['after', 'a', false],
  ])('attracts a reader that is deployed %s its writer (%s)', (_when, key, isTogether) => {
    for (const on of ['host1', 'host3']) {
      const world = new DataWorld();
      // Before the data has a record, only this label, which the translation of a Compose file adds, keeps them
      // together.
      const labels = isTogether ? { 'ruche.placement.with': `${key},db` } : {};
      const writer = stateful('db', { Mounts: [mount], on, labels });
      if (!isTogether) world.deploy([writer]);
      world.deploy([stateful(key, { Mounts: [{ ...shared, ReadOnly: true }], Replicas: 2, labels }), writer]);
      expect(world.hostsOf(key)).toEqual([on, on]);
    }
  });

  test('is named in the forecast for a drain of its node', () => {
    const world = new DataWorld();
    world.deploy([stateful('db', { Mounts: [mount] })]);
    const [{ NodeID } = expect.unreachable()] = world.records;
    const forecast = runToCompletion(Forecast.of(world.view, world.clock.now(), world.random));
    const { services } = runToCompletion(forecast.predict({ drain: [NodeID] }));
    expect(services).toMatchObject([
      { replicas: [{ kind: 'pending', lostData: { NodeID, Volumes: [mount.Source] } }] },
    ]);
  });

  test('is explained with its problem, also for a renamed service that has not run yet', () => {
    const world = new DataWorld();
    const explain = (key: string) =>
      explainVolumes(world.view, world.named(key).ID).map(({ hostname, text }) => `${hostname}: ${text}`);
    const problem = expect.stringContaining(`${mount.Source} is missing on host2`);
    world.deploy([stateful('db', { Mounts: [mount], on: 'host2' })]);
    world.report('host2', { problem: 'missing' });
    expect(explain('db')).toEqual([expect.stringContaining('host2: last ran here'), problem]);
    world.remove();
    world.setAvailability(world.host('host2').ID, 'drain');
    world.createService(stateful('postgres', { Mounts: [mount] }).Spec ?? {});
    world.run(10);
    expect(explain('postgres')).toEqual([expect.stringContaining('host2: needs'), problem]);
  });

  test('is created on one node for services that start together', () => {
    const world = new DataWorld();
    world.deploy([stateful('a', { Mounts: [mount] }), stateful('b', { Mounts: [shared] })]);
    expect([...world.hostsOf('a'), ...world.hostsOf('b')]).toEqual(Array(2).fill(world.records[0]?.Hostname));
  });
});

test.each(['host1', 'host2', 'host3'])('a host path on %s is found by a stack with another name', (on) => {
  const world = new DataWorld();
  const Mounts = [hostPath('/srv/app')];
  const { Spec } = stateful('old', { Mounts, on });
  const { ID } = world.createService({ ...Spec, Labels: { ...Spec?.Labels, [STACK_LABEL]: 'former' } });
  world.run(10);
  world.removeService(ID);
  world.deploy([stateful('db', { Mounts })]);
  expect(world.hostsOf('db')).toEqual([on]);
});

test('a redeployed service follows data that has left the node in its label ruche.volume.nodes', () => {
  const world = new DataWorld();
  const { Spec } = stateful('db');
  const declared = { Spec: { ...Spec, Labels: { ...Spec?.Labels, 'ruche.volume.nodes': 'host1' } } };
  world.deploy([declared]);
  world.remove();
  const relocated = [{ volume: { Name: 'shop_data', Labels }, record: world.records[0] }];
  world.apply([dataRelocation(world.view, { nodeId: world.host('host2').ID, relocated, slots: [] }, world.context)]);
  world.deploy([declared]);
  expect(world.hostsOf('db')).toEqual(['host2']);
});

describe('a successor', () => {
  test('waits for the task of a removed service, also outside a deployment', () => {
    const world = new DataWorld();
    world.agents.setBehavior('db:1', { stopMs: 100_000 });
    world.deploy([stateful('db', { on: 'host2' })]);
    world.removeService(world.named('db').ID);
    world.createService(stateful('postgres').Spec ?? {});
    world.run(90);
    expect(world.hostsOf('postgres')).toEqual([]);
    world.run(20);
    expect(world.hostsOf('postgres')).toEqual(['host2']);
  });

  test('never writes together with a service that exchanges volumes with it', () => {
    const world = new DataWorld();
    const pair = (a: string, b: string) => [
      stateful('a', { Mounts: [volume(a)] }),
      stateful('b', { Mounts: [volume(b)] }),
    ];
    world.agents.setBehavior('db:1', { stopMs: 8_000 });
    world.deploy(pair('one', 'two'));
    const hosts = [world.hostsOf('a'), world.hostsOf('b')];
    world.start(pair('two', 'one'));
    const { State } = world.finish(() => {
      for (const record of world.records) expect(tasksOfRecord(world.view, record).length).toBeLessThan(2);
    });
    expect([State, world.hostsOf('b'), world.hostsOf('a')]).toEqual(['succeeded', ...hosts]);
  });
});

test('a plan refuses a task whose volumes are on two nodes', () => {
  const world = new DataWorld();
  const web = stateful('web', { on: 'host1' });
  world.deploy([web, stateful('worker', { Mounts: [volume('cache')], on: 'host2' })]);
  const worker = stateful('worker', { Mounts: [volume('cache'), volume('data')] });
  expect(() => world.start([web, worker])).toThrow('ruche volume move shop_worker host1');
});

describe('replicas', () => {
  test('return to their own copies after scaling and after a rename', () => {
    const world = new DataWorld();
    world.deploy([stateful('db', { Replicas: 3 })]);
    const hosts = world.hostsOf('db');
    expect(new Set(hosts).size).toBe(3);
    world.addNodes(3);
    for (const [key, Replicas] of [
      ['db', 1],
      ['pg', 1],
      ['pg', 3],
      ['db', 3],
      ['db', 0],
      ['db', 2],
    ] as const) {
      world.deploy([stateful(key, { Replicas })]);
      world.run(20);
      expect(world.hostsOf(key)).toEqual(hosts.slice(0, Replicas));
    }
    expect(world.problems).toEqual([]);
  });

  test('return to the data that a slot had last, if it has continued without an earlier copy', () => {
    const world = new DataWorld();
    const deploy = (Replicas: number) => {
      world.deploy([stateful('db', { Replicas, affinity: 'prefer', Mounts: [volume('data{{.Task.Slot}}')] })]);
      world.run(20);
      return world.hostsOf('db')[1] ?? '';
    };
    const first = deploy(2);
    deploy(1);
    world.setAvailability(world.host(first).ID, 'drain');
    const second = deploy(2);
    deploy(1);
    world.setAvailability(world.host(first).ID, 'active');
    expect(second).not.toBe(first);
    expect(deploy(2)).toBe(second);
  });

  test('keep the oldest data when they are scaled down while it is unavailable', () => {
    const world = new DataWorld();
    world.deploy([stateful('db')]);
    const [home = ''] = world.hostsOf('db');
    world.deploy([stateful('db', { Replicas: 3 })]);
    world.setAvailability(world.host(home).ID, 'drain');
    world.run(20);
    world.updateService(world.named('db').ID, toReplicas(1));
    world.run(20);
    world.setAvailability(world.host(home).ID, 'active');
    world.run(20);
    expect(world.hostsOf('db')).toEqual([home]);
  });

  test('are not created for an invalid name that a template yields', () => {
    const world = new DataWorld();
    const Mounts = [volume('data{{if eq .Task.Slot "2"}}$(id){{end}}')];
    world.deploy([stateful('db', { Replicas: 2, Mounts })]);
    expect(world.records.map(({ Name }) => Name)).toEqual(['shop_data']);
  });

  test.each(['data', 'data{{.Task.Slot}}'])(
    'return to the slot that has used %s last, after scaling to zero',
    (name) => {
      const world = new DataWorld();
      world.deploy([stateful('db', { Replicas: 2, Mounts: [volume(name)] })]);
      const { ID } = world.named('db');
      // The first slot now has the newer data, so scaling down keeps the second.
      const first = world.records.find(({ Claims }) => Claims[0]?.Slot === 1) ?? expect.unreachable();
      world.loseNode(first.NodeID);
      world.removeNode(first.NodeID);
      world.apply([
        volumeReset(world.view, world.view.get('volumeRecord', first.ID) ?? first, undefined, world.context),
      ]);
      world.run(60);
      const slotsAt = (replicas: number) => {
        world.updateService(ID, toReplicas(replicas));
        world.run(30);
        return world
          .running(ID)
          .map(({ Slot }) => Slot)
          .sort();
      };
      expect([1, 0, 1, 2, 0, 1, 0, 3].map(slotsAt)).toEqual([[2], [], [2], [1, 2], [], [2], [], [1, 2, 3]]);
    },
  );

  test('share one record on each node, even if more start than fit in a transaction', () => {
    const world = new DataWorld();
    world.createService(stateful('db', { Replicas: 450 }).Spec ?? {});
    world.run(10);
    expect(world.records.map(({ Claims }) => Claims.filter(({ IsPending }) => !IsPending).length)).toEqual([
      150, 150, 150,
    ]);
  }, 120_000);
});

test('a task with required data is still running when its node returns', () => {
  const world = new DataWorld();
  world.deploy([stateful('db', { on: 'host2' })]);
  const tasks = world.taskIds('db');
  world.setState(world.host('host2').ID, 'down');
  world.run(3_600);
  world.setState(world.host('host2').ID, 'ready');
  world.run(60);
  expect([world.taskIds('db'), world.hostsOf('db')]).toEqual([tasks, ['host2']]);
});

describe('lost data', () => {
  test('blocks deployments and cannot be removed, until a reset gives the service a new ID', () => {
    const world = new DataWorld();
    world.deploy([stateful('db', { on: 'host2' })]);
    world.report('host2', { problem: 'missing' });
    const [lost = expect.unreachable()] = world.records;
    expect(world.problems).toEqual([expect.stringContaining('shop_data is missing on host2')]);
    expect(() => world.start([stateful('postgres')])).toThrow('ruche volume reset shop_data');
    expect(() => recordRemoval(world.view, lost, world.clock.now())).toThrow('is used by shop_db');
    world.apply([volumeReset(world.view, lost, world.host('host2'), world.context)]);
    world.run(20);
    expect([world.records, world.problems, world.hostsOf('db')]).toMatchObject([
      [{ Replaces: lost.ID, State: 'marked' }],
      [],
      ['host2'],
    ]);
  });

  test('on a removed node keeps the task waiting until a reset', () => {
    const world = new DataWorld();
    world.deploy([stateful('db')]);
    const [lost = expect.unreachable()] = world.records;
    world.removeNode(lost.NodeID);
    world.run(600);
    expect([world.hostsOf('db'), world.problems]).toEqual([[], [expect.stringContaining('which was removed')]]);
    world.apply([volumeReset(world.view, lost, undefined, world.context)]);
    world.run(20);
    expect([world.hostsOf('db').length, world.problems]).toEqual([1, []]);
  });

  test('that a task has left behind is reported, and the task can return to it', () => {
    const world = new DataWorld();
    world.deploy([stateful('db', { affinity: 'prefer' })]);
    const [{ ID, NodeID, Hostname } = expect.unreachable()] = world.records;
    for (const availability of ['drain', 'active'] as const) {
      world.setAvailability(NodeID, availability);
      world.run(20);
    }
    expect(world.problems).toEqual([expect.stringContaining(`shop_data behind on ${Hostname}`)]);
    const empty = world.records.find((record) => record.ID !== ID) ?? expect.unreachable();
    world.apply([volumeReset(world.view, empty, world.node(NodeID), world.context)]);
    world.run(20);
    world.report(empty.Hostname, { problem: 'missing' });
    expect([world.hostsOf('db'), world.records, world.problems]).toMatchObject([[Hostname], [{ ID }], []]);
    // The node may have an older disk by now, so its data does not continue the copies on other nodes.
    expect(world.records[0]?.Generation).toBe(2);
  });
});

test('warns about a stack that was never deployed completely until it is, even without a change', () => {
  const world = new DataWorld();
  const Mode = { Replicated: { Replicas: 2 } };
  const services = [
    stateful('db'),
    service('files', 'web:1', { Mode, container: { Mounts: [hostPath('/srv/files')] } }),
    service('web', 'web:1', { Mode }),
  ];
  world.deploy(services);
  const { TracksDataSince: _since, ...partial } = world.stack;
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'stack', object: partial }] }]);
  world.run(10);
  const tasks = world.taskIds('db');
  expect(untrackedDataWarnings(world.view, undefined)).toEqual([
    { Stack: 'shop', Message: expect.stringContaining('of shop_db, shop_files can lose') },
  ]);
  expect(untrackedDataWarnings(world.view, new Permissions([{ Role: 'viewer', Stack: 'blog' }]))).toEqual([]);
  world.deploy(services);
  expect([untrackedDataWarnings(world.view, undefined), world.taskIds('db')]).toEqual([[], tasks]);
});

test('the highest generation that a node can report allows for later moves', () => {
  const world = new DataWorld();
  world.deploy([stateful('db', { on: 'host1' })]);
  world.report('host1', { generation: 7 });
  expect(world.records).toMatchObject([{ Generation: 7 }]);
  world.report('host1', { generation: 2 ** 31 });
  expect(world.records).toMatchObject([{ Generation: 2 ** 30 }]);
});
