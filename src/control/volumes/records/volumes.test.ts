import { describe, expect, test } from 'vitest';
import { only } from '../../../../test/support/control/drain-scenario.ts';
import { globalWeb, job, seconds, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import {
  acceptServiceSpec,
  type Mount,
  type NodeId,
  present,
  type ServiceSpec,
  type Task,
  type TaskSpec,
} from '../../../model/index.ts';
import { explainVolumes } from '../../placement/scheduler/index.ts';
import { findVolumeLocations, keepDeclaredLocations } from './locate.ts';

const data: Mount = { Type: 'volume', Source: 'data', Target: '/data' };
const mounting = (mount: Mount, task: TaskSpec = {}) => ({
  TaskTemplate: { ...task, ContainerSpec: { Image: 'db:1', Mounts: [mount] } },
});
const affinity = (value: string) => ({ Labels: { 'ruche.volume.affinity': value } });
const db = (overrides: Partial<ServiceSpec> = {}, task: TaskSpec = {}) =>
  web(1, { Name: 'db', ...mounting(data, task), ...affinity('prefer'), ...overrides });
const forceUpdate = (spec: ServiceSpec): ServiceSpec => ({
  ...spec,
  TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: Number(spec.TaskTemplate?.ForceUpdate ?? 0) + 1 },
});
const cpus = (count: number): TaskSpec => ({ Resources: { Reservations: { NanoCPUs: count * 1e9 } } });
const errorOf = (task: Task) => (present('task', task, 51).Status as { Err?: string }).Err;
const pinnedTo = (id: NodeId): TaskSpec => ({ Placement: { Constraints: [`node.id==${id}`] } });

describe('volume records', () => {
  /** Runs a service on host1, which is then made the busiest node, so that the usual ranking would avoid it. */
  function scenario(spec: ServiceSpec = db(), nodes = 3) {
    const world = new World();
    const home = world.addNode().ID;
    const { ID } = world.createService(spec);
    world.run(5);
    const others = world.addNodes(nodes - 1);
    world.createService(web(3, { Name: 'load', TaskTemplate: pinnedTo(home) }));
    world.run(5);
    const recover = () => {
      world.setState(home, 'ready');
      world.agents.powerOn(home);
    };
    return { world, ID, home, others, recover, current: () => only(world.live(ID)) };
  }

  type Scenario = ReturnType<typeof scenario>;

  function expectAtHome({ current, home }: Scenario): void {
    expect(current()).toMatchObject({ NodeID: home, Status: { State: 'running' } });
    expect(errorOf(current())).toBeUndefined();
  }

  function expectMoved({ current, home }: Scenario, reason: string): void {
    expect(current().Status.State).toBe('running');
    expect(current().NodeID).not.toBe(home);
    expect(errorOf(current())).toMatch(/^data left on host1: .* volume data \(/);
    expect(errorOf(current())).toContain(reason);
  }

  describe('on a healthy cluster', () => {
    test.each([5, 1, 0])('keeps a task on its node through updates and crashes with a history limit of %i', (limit) => {
      const s = scenario();
      s.world.changeSettings({ Orchestration: { TaskHistoryRetentionLimit: limit } });
      const first = s.current().ID;
      s.world.updateService(s.ID, forceUpdate);
      s.world.run(10);
      expect(s.current().ID).not.toBe(first);
      expectAtHome(s);
      for (let crashes = 0; crashes < 7; crashes++) {
        s.world.agents.exit(s.current(), 1);
        s.world.run(10);
        expectAtHome(s);
      }
    });

    test('returns to the node after a failed update and its rollback', () => {
      const s = scenario();
      s.world.changeSettings({ Orchestration: { TaskHistoryRetentionLimit: 0 } });
      s.world.agents.setBehavior('db:2', { missing: true });
      s.world.updateService(s.ID, (spec) => ({
        ...spec,
        UpdateConfig: { FailureAction: 'rollback' },
        TaskTemplate: { ContainerSpec: { Image: 'db:2', Mounts: [data] } },
      }));
      s.world.run(60);
      expect(s.world.service(s.ID).UpdateStatus?.State).toBe('rollback_completed');
      expectAtHome(s);
    });

    test('returns every slot to its own node after scaling to zero and a leader change', () => {
      const world = new World();
      const nodes = world.addNodes(3);
      const { ID } = world.createService(web(3, mounting({ ...data, Source: 'data-{{.Task.Slot}}' })));
      world.run(5);
      const placement = () => world.running(ID).map(({ Slot, NodeID }) => [Slot, NodeID]);
      const before = placement();
      world.updateService(ID, toReplicas(0));
      world.run(60);
      expect(world.tasks(ID)).toEqual([]);
      world.changeLeader();
      world.addNodes(3);
      for (const node of nodes) world.createService(web(1, { Name: node.ID, TaskTemplate: pinnedTo(node.ID) }));
      world.updateService(ID, toReplicas(3));
      world.run(5);
      expect(placement()).toEqual(before);
      expect(explainVolumes(world.view, ID).map(({ text }) => text)).toEqual(
        [1, 2, 3].map((slot) => `last ran here with volume data-${slot}`),
      );
    });

    test('ends the claims of a removed service, even across a leader change', () => {
      for (const changesLeader of [false, true]) {
        const { world, ID } = scenario();
        expect(world.view.count('volumeRecord')).toBe(1);
        world.removeService(ID);
        if (changesLeader) world.changeLeader();
        world.run(5);
        expect(findVolumeLocations(world.view, ID)).toEqual([]);
      }
    });

    test('writes a record again if the write was dropped', () => {
      const world = new World();
      world.addNode();
      let drops = 2;
      world.shouldDrop = ({ changes }) => changes.some((change) => change.table === 'volumeRecord') && drops-- > 0;
      world.createService(db());
      world.run(5);
      expect(world.view.count('volumeRecord')).toBe(1);
    });

    test('never starts a replacement while the old task is stopping, however long that takes', () => {
      const s = scenario();
      s.world.agents.setBehavior('db:1', { stopMs: 300_000 });
      s.world.updateService(s.ID, forceUpdate);
      s.world.run(290);
      expect(s.current().Status).toMatchObject({
        State: 'pending',
        Message: expect.stringContaining('to stop on host1'),
      });
      s.world.run(20);
      expectAtHome(s);
    });

    test('runs the retries and later runs of a job on the same node', () => {
      const s = scenario(job(1, 1, mounting(data)));
      s.world.agents.exit(s.current(), 1);
      s.world.run(10);
      expectAtHome(s);
      s.world.agents.exit(s.current(), 0);
      s.world.updateService(s.ID, forceUpdate);
      s.world.run(10);
      expectAtHome(s);
    });

    test('follows a first task that is still starting, because start-first lets it run', () => {
      const world = new World();
      const home = world.addNode().ID;
      world.agents.setBehavior('db:1', { startMs: 20_000 });
      const { ID } = world.createService(db({ UpdateConfig: { Order: 'start-first' } }));
      world.run(10);
      world.addNodes(2);
      const first = only(world.live(ID));
      expect(first.Status.State).toBe('starting');
      world.updateService(ID, forceUpdate);
      world.run(60);
      expect(only(world.live(ID)).ID).not.toBe(first.ID);
      expect(only(world.live(ID))).toMatchObject({ NodeID: home, Status: { State: 'running' } });
    });

    test('does not tie a slot to a node on which it never ran', () => {
      const world = new World();
      world.addNodes(2);
      world.agents.setBehavior('db:1', { missing: true });
      const { ID } = world.createService(db());
      world.run(20);
      expect(findVolumeLocations(world.view, ID)).toEqual([]);
    });
  });

  describe('when the node is full', () => {
    const hostPort = {
      EndpointSpec: { Ports: [{ TargetPort: 1, PublishedPort: 5432, PublishMode: 'host' as const }] },
    };
    const exclusive: ReadonlyArray<[string, Partial<ServiceSpec>, TaskSpec]> = [
      ['CPUs', {}, cpus(3)],
      ['a host port', hostPort, {}],
      ['the replica limit', {}, { Placement: { MaxReplicas: 1 } }],
    ];

    describe.each(['stop-first', 'start-first'] as const)('with %s', (Order) => {
      test.each(exclusive)('stays if only the old task uses %s', (_name, overrides, task) => {
        const s = scenario(db({ ...overrides, UpdateConfig: { Order } }, task));
        const first = s.current().ID;
        s.world.updateService(s.ID, forceUpdate);
        s.world.run(20);
        expect(s.current().ID).not.toBe(first);
        expectAtHome(s);
        const { State, Message = '' } = s.world.service(s.ID).UpdateStatus ?? {};
        expect(State).toBe('completed');
        expect(Message.includes('fell back to stop-first')).toBe(Order === 'start-first');
      });
    });

    test('gives the released capacity to the replacement before a task that has waited longer', () => {
      const s = scenario(db({}, cpus(3)));
      s.world.createService(web(1, { Name: 'rival', TaskTemplate: { ...cpus(3), ...pinnedTo(s.home) } }));
      s.world.run(5);
      s.world.updateService(s.ID, forceUpdate);
      s.world.run(10);
      expectAtHome(s);
    });

    test('moves if other tasks use the capacity', () => {
      const s = scenario(db({}, cpus(1)));
      s.world.createService(web(1, { Name: 'rival', TaskTemplate: { ...cpus(3), ...pinnedTo(s.home) } }));
      s.world.run(5);
      s.world.updateService(s.ID, () => db({}, cpus(2)));
      s.world.run(10);
      expectMoved(s, '2 CPUs requested');
    });
  });

  describe('without a label', () => {
    test.each(['loseNode', 'removeNode'] as const)('one replica never starts empty after %s', (action) => {
      const s = scenario(db({ Labels: {} }));
      s.world[action](s.home);
      s.world.run(3_600);
      expect(s.world.running(s.ID).filter(({ NodeID }) => NodeID !== s.home)).toEqual([]);
    });

    test('one replica waits for its drained node, and resumes there', () => {
      const s = scenario(db({ Labels: {} }));
      s.world.setAvailability(s.home, 'drain');
      s.world.run(300);
      expect(s.world.running(s.ID)).toEqual([]);
      s.world.setAvailability(s.home, 'active');
      s.world.run(10);
      expectAtHome(s);
    });

    test.each([
      ['a bind mount', 1, { Type: 'bind', Source: '/srv', Target: '/data' }],
      ['a read-only volume', 1, { ...data, ReadOnly: true }],
      ['two replicas', 2, data],
    ] as const)('a service with %s moves, as in Swarm', (_name, replicas, mount) => {
      const s = scenario(web(replicas, mounting(mount)));
      s.world.loseNode(s.home);
      s.world.run(70);
      const states = s.world.live(s.ID).map(({ NodeID, Status }) => (NodeID === s.home ? 'lost' : Status.State));
      expect(new Set(states)).toEqual(new Set(['running']));
    });
  });

  describe('when the node is down', () => {
    test('waits for it, and starts the replacement only after the old task has stopped', () => {
      const s = scenario();
      s.world.agents.setBehavior('db:1', { stopMs: 8_000 });
      s.world.loseNode(s.home);
      s.world.run(20);
      expect(errorOf(s.current())).toBe(
        'waiting for host1, which has the data in volume data (node is down; the task moves after 1m0s)',
      );
      s.recover();
      s.world.run(7);
      expect(s.current().Status.State).toBe('pending');
      s.world.run(5);
      expectAtHome(s);
    });

    test('moves after 60 s, even if the leader changes meanwhile, and then stays with the new data', () => {
      const s = scenario();
      s.world.loseNode(s.home);
      s.world.run(40);
      s.world.changeLeader();
      s.world.run(19);
      expect(s.current().Status.State).toBe('pending');
      s.world.run(3);
      expectMoved(s, 'node is down');
      const movedTo = s.current().NodeID;
      s.recover();
      s.world.updateService(s.ID, forceUpdate);
      s.world.run(10);
      expect(s.current().NodeID).toBe(movedTo);
    });

    test('does not move if the node returns before the move commits', () => {
      const s = scenario();
      s.world.loseNode(s.home);
      s.world.run(59);
      s.world.clock.advance(1_000);
      const move = s.world.decide();
      expect(move).toHaveLength(1);
      s.recover();
      s.world.apply(move);
      s.world.run(10);
      expectAtHome(s);
    });

    test('waits for a node that is reconnecting', () => {
      const s = scenario();
      s.world.setState(s.home, 'unknown');
      s.world.updateService(s.ID, forceUpdate);
      s.world.run(10);
      expect(errorOf(s.current())).toContain('node is reconnecting');
      s.recover();
      s.world.run(5);
      expectAtHome(s);
    });

    test('waits as long as the eviction pause lasts', () => {
      const s = scenario(db(), 5);
      for (const id of [s.home, ...s.others.slice(0, 2).map(({ ID }) => ID)]) s.world.loseNode(id);
      s.world.run(1);
      const pauseMs = (s.world.view.cluster()?.Internal.EvictionPause?.Until ?? 0) - s.world.clock.now();
      s.world.updateService(s.ID, forceUpdate);
      s.world.run(Math.max(58, pauseMs / 1000 - 1));
      expect(pauseMs).toBeGreaterThan(0);
      expect(s.current().Status.State).toBe('pending');
      s.world.run(10);
      expectMoved(s, 'node is down');
    });

    test('keeps waiting beyond 60 s if no other node is suitable', () => {
      const s = scenario(db(), 1);
      s.world.loseNode(s.home);
      s.world.run(100);
      expect(errorOf(s.current())).toMatch(/^no suitable node .*the task's data is on host1$/);
      s.recover();
      s.world.run(5);
      expectAtHome(s);
    });
  });

  describe('when the node is not eligible', () => {
    const causes: ReadonlyArray<[string, (s: Scenario) => void]> = [
      ['node availability is drain', (s) => s.world.setAvailability(s.home, 'drain')],
      ['node was removed', (s) => s.world.removeNode(s.home)],
      [
        'node.hostname!=host1 is not satisfied',
        (s) =>
          s.world.updateService(s.ID, (spec) => ({
            ...spec,
            TaskTemplate: { ...spec.TaskTemplate, Placement: { Constraints: ['node.hostname!=host1'] } },
          })),
      ],
    ];

    test.each(causes)('moves without waiting if %s', (reason, cause) => {
      const s = scenario();
      cause(s);
      s.world.run(10);
      expectMoved(s, reason);
    });

    test.each([...causes, ['node is down', (s) => s.world.loseNode(s.home)] satisfies (typeof causes)[number]])(
      'with require, waits if %s, until the label says prefer',
      (reason, cause) => {
        const s = scenario(db(affinity('require')));
        cause(s);
        s.world.run(2 * 24 * 3600);
        expect(errorOf(s.current())).toContain(`waiting for host1, which has the data in volume data (${reason}; `);
        s.world.updateService(s.ID, (spec) => ({ ...spec, ...affinity('prefer') }));
        s.world.run(10);
        expectMoved(s, reason);
      },
    );

    test('counts a task against the replica limit even if the service changed while the task was waiting', () => {
      const s = scenario(db(affinity('require'), { Placement: { MaxReplicas: 1 } }), 2);
      s.world.setAvailability(s.home, 'drain');
      s.world.run(10);
      s.world.updateService(s.ID, (spec) => ({ ...spec, ...affinity('prefer') }));
      s.world.run(10);
      expectMoved(s, 'drain');
      s.world.updateService(s.ID, toReplicas(2));
      s.world.run(10);
      expect(s.world.running(s.ID)).toHaveLength(1);
    });

    test('with require, stops a task on a drained node even with start-first, and resumes it there', () => {
      const s = scenario(db({ ...affinity('require'), UpdateConfig: { Order: 'start-first', Monitor: seconds(1) } }));
      s.world.setAvailability(s.home, 'drain');
      s.world.run(5);
      expect(s.world.running(s.ID)).toEqual([]);
      s.world.setAvailability(s.home, 'active');
      s.world.run(5);
      expectAtHome(s);
    });
  });

  describe('when the host leaves the swarm and joins it again', () => {
    /** Adds a node with the hostname of the original one, and makes it the busiest node. */
    function rejoin({ world }: Scenario): NodeId {
      const { ID } = world.addNode();
      world.changeNode(ID, (node) => ({ ...node, Description: { ...node.Description, Hostname: 'host1' } }));
      world.createService(web(3, { Name: 'more-load', TaskTemplate: pinnedTo(ID) }));
      world.run(5);
      return ID;
    }

    test('prefers the new node when the wait for the old one ends', () => {
      const s = scenario();
      s.world.loseNode(s.home);
      const rejoined = rejoin(s);
      s.world.run(60);
      expect(s.current()).toMatchObject({ NodeID: rejoined, Status: { State: 'running' } });
      expect(errorOf(s.current())).toBe(
        'host1 joined the swarm again: the task has the data in volume data only if that host kept it',
      );
    });

    test('does not wait for the old node if the new one also has its address', () => {
      const s = scenario();
      s.world.loseNode(s.home);
      const rejoined = rejoin(s);
      for (const id of [s.home, rejoined])
        s.world.changeNode(id, (node) => ({ ...node, Status: { ...node.Status, Addr: '192.0.2.1' } }));
      s.world.updateService(s.ID, forceUpdate);
      s.world.run(10);
      expect(s.current()).toMatchObject({ NodeID: rejoined, Status: { State: 'running' } });
    });

    test('moves to another host if the new node is not eligible', () => {
      const s = scenario();
      s.world.loseNode(s.home);
      const rejoined = rejoin(s);
      s.world.setAvailability(rejoined, 'pause');
      s.world.run(60);
      expectMoved(s, 'node is down');
      expect(s.current().NodeID).not.toBe(rejoined);
    });

    test.each(['loseNode', 'removeNode'] as const)(
      'with require after %s, explains how to use the new node',
      (action) => {
        const s = scenario(db(affinity('require')));
        s.world[action](s.home);
        s.world.updateService(s.ID, forceUpdate);
        const rejoined = rejoin(s);
        s.world.run(120);
        expect(s.current().Status.State).toBe('pending');
        expect(errorOf(s.current())).toContain(`ruche volume reset data --to ${rejoined}`);
        s.world.updateService(s.ID, (spec) => ({ ...spec, ...affinity('prefer') }));
        s.world.run(10);
        expect(s.current()).toMatchObject({ NodeID: rejoined, Status: { State: 'running' } });
      },
    );
  });

  describe('exemptions', () => {
    const local = (Options: Record<string, string>) => ({
      ...data,
      VolumeOptions: { DriverConfig: { Name: 'local', Options } },
    });

    test.each<[string, ServiceSpec]>([
      ['affinity none', db(affinity('none'))],
      ['a read-only mount', db(mounting({ ...data, ReadOnly: true }))],
      ['an anonymous volume', db(mounting({ Type: 'volume', Target: '/data' }))],
      ['a volume per task', db(mounting({ ...data, Source: 'data-{{ .Task.ID }}' }))],
      ['a bind mount', db(mounting({ Type: 'bind', Source: '/srv', Target: '/data' }))],
      ['NFS', db(mounting(local({ type: 'nfs', device: ':/export' })))],
      ['CIFS', db(mounting(local({ type: 'cifs', device: '//server/share' })))],
      ['a volume plugin', db(mounting({ ...data, VolumeOptions: { DriverConfig: { Name: 'rbd' } } }))],
    ])('places a task with %s like any other', (_name, spec) => {
      const s = scenario(spec);
      s.world.updateService(s.ID, forceUpdate);
      s.world.run(10);
      expect(s.current().NodeID).not.toBe(s.home);
      expect(errorOf(s.current())).toBeUndefined();
    });

    test('treats a local volume that binds a host directory as local', () => {
      const s = scenario(db(mounting(local({ type: 'none', o: 'bind', device: '/srv' }))));
      s.world.updateService(s.ID, forceUpdate);
      s.world.run(10);
      expectAtHome(s);
    });

    test('keeps no records for a global service', () => {
      const { world, ID } = scenario(globalWeb(mounting(data)));
      expect(world.running(ID)).toHaveLength(3);
      expect(world.view.count('volumeRecord')).toBe(0);
    });

    test('rejects an unknown affinity', () => {
      expect(() => acceptServiceSpec(db(affinity('required')), 51)).toThrow('one of prefer, require, none');
    });
  });

  test('starts each slot on the node that ruche.volume.nodes names, and then follows the usual affinity', () => {
    const world = new World();
    world.addNode();
    const second = world.addNode().ID;
    const { ID } = world.createService(
      web(3, { ...mounting(data), Labels: { 'ruche.volume.nodes': 'host2,host2,host3' } }),
    );
    const tasks = () => world.live(ID).toSorted((a, b) => a.Slot - b.Slot);
    world.run(120);
    expect(tasks().map(({ NodeID }) => NodeID)).toEqual([second, second, undefined]);
    expect(tasks().map(errorOf)[2]).toMatch(/^waiting for host3.*no node has this hostname/);
    const third = world.addNode().ID;
    world.run(5);
    expect(tasks().map(({ NodeID }) => NodeID)).toEqual([second, second, third]);
    world.setState(third, 'down');
    world.run(120);
    expect(tasks().map(errorOf)[2]).toMatch(/^data left on host3/);
  });

  test('an update keeps ruche.volume.nodes until the replicas have run, unless it sets the label', () => {
    const world = new World();
    world.addNode();
    const service = world.createService(db({ Labels: { 'ruche.volume.nodes': 'host2' } }));
    const label = (spec: ServiceSpec) =>
      keepDeclaredLocations(world.view, service, spec).Labels?.['ruche.volume.nodes'];
    world.run(5);
    expect(label(db())).toBe('host2');
    expect(label(db({ Labels: { 'ruche.volume.nodes': '' } }))).toBe('');
    world.addNode();
    world.run(5);
    expect(label(db())).toBeUndefined();
  });
});
