// @slow

import { expect, test } from 'vitest';
import { ComposeWorld, POSTGRES } from '../../test/support/control/compose-world.ts';
import { RouteWorld, routed } from '../../test/support/control/route-world.ts';
import { service } from '../../test/support/control/stack-world.ts';
import { acceptStackRequest, putIfUnchanged } from '../control/index.ts';
import { runToCompletion } from '../control/runtime/steps.ts';
import { type ManagerProbe, type Node, type NodeId, Permissions, STACK_LABEL, stackId } from '../model/index.ts';
import { assessCluster } from './cluster-status.ts';
import { findingsOf } from './findings.ts';
import { errorProblems } from './outages.ts';

const staysOnNode = { Labels: { 'ruche.unreachable.timeout': '1h' } };

class Site extends RouteWorld {
  constructor(services = [routed('app', 'app:1', ['a.test/'], staysOnNode), service('db', 'db:1', staysOnNode)]) {
    super();
    this.changeSettings({ Labels: { 'ruche.ingress.enabled': 'true' } });
    this.deploy(services);
  }

  nodeOf(key: string): NodeId {
    return this.assignedTask(this.named(key).ID).NodeID;
  }

  report(id: NodeId, fields: NonNullable<Node['Description']>['Internal']): void {
    this.changeNode(id, (node) => ({
      ...node,
      Description: { ...node.Description, Internal: { ...node.Description?.Internal, ...fields } },
    }));
  }

  assess(permissions?: Permissions, probes?: readonly ManagerProbe[]) {
    const manager = { view: () => this.view, storeNow: () => this.clock.now(), leader: () => undefined };
    const environment = { now: 0, sha256: (text: string) => text };
    const steps = assessCluster(manager, {
      probes,
      own: undefined,
      permissions,
      accessWarnings: [],
      standbyResponses: new Map(),
      environment,
    });
    for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
  }
}

test('without a quorum, the status names the services that stop', () => {
  expect(new Site().assess(undefined, []).Quorum.Problem).toMatch(/ Tasks keep running\.$/);
  const exclusive = { Labels: { 'ruche.unreachable.action': 'stop' }, UpdateConfig: { Order: 'stop-first' } } as const;
  const site = new Site([service('db', 'db:1', exclusive), service('worker', 'worker:1')]);
  expect(site.assess(undefined, []).Quorum.Problem).toContain('to prevent two writers: shop_db. Other tasks');
});

test('a worker that has missed the new address of its only manager gets the command that reconnects it', () => {
  const site = new Site();
  const [worker, manager] = [site.nodeOf('app'), site.nodeOf('db')];
  const move = () =>
    site.changeNode(manager, (node) => ({
      ...node,
      ManagerStatus: { Reachability: 'reachable', Addr: '192.0.2.2:2377' },
      Internal: { ...node.Internal, FormerManagerAddr: { Addr: '192.0.2.1:2377', Until: site.clock.now() } },
    }));
  move();
  site.run(600);
  site.setState(worker, 'down');
  expect(site.assess().Diagnosis?.Remedy).toContain('check the power');
  move();
  expect(site.assess().Diagnosis).toEqual({
    Cause: expect.stringContaining('still calls 192.0.2.1:2377'),
    Remedy: expect.stringContaining('ruche join-token worker'),
    Remedies: expect.arrayContaining([{ Kind: 'print-join-command' }]),
  });
});

test('a full disk names the services that fill it, to those who may see them', () => {
  const site = new Site();
  const Users = [
    { ServiceID: site.named('app').ID, Place: 'containers', Amount: 3 * 2 ** 30 },
    { ServiceID: site.named('db').ID, Place: 'volumes', Amount: 2 ** 30 },
  ] as const;
  site.report(site.nodeOf('app'), { DiskPressure: { Path: '/', Resource: 'space', Users } });
  const notes = (permissions?: Permissions) =>
    site.assess(permissions).Warnings.filter(({ Code }) => Code === 'disk-use');
  expect(notes().map(({ Message }) => Message)).toEqual([
    expect.stringMatching(/^shop_app has 3 GiB on the full disk of .* outside its volumes; .* ruche restart shop_app$/),
    expect.stringMatching(/^shop_db has 1 GiB .* in its volumes$/),
  ]);
  expect(notes(new Permissions([{ Role: 'operator', Stack: 'blog' }]))).toEqual([]);
});

test('a disk that will be full is reported with its directory', () => {
  const site = new Site();
  site.report(site.nodeOf('app'), { DiskGrowth: { Path: '/srv', HoursLeft: 144, BytesPerDay: 2 ** 30 } });
  expect(site.assess().Warnings.find(({ Code }) => Code === 'disk-growth')?.Message).toMatch(
    /^the disk of \/srv on .* grows by 1 GiB a day, and would be full in about 6 days/,
  );
});

test('a stopped daemon is no outage, unless its host is gone too', () => {
  const site = new Site();
  const [lost, other] = [site.nodeOf('app'), site.nodeOf('db')];
  site.setState(lost, 'down', { By: other, LostCount: 1, HasLostDaemon: true });
  expect(site.assess()).toMatchObject({
    Health: 'degraded',
    Diagnosis: { Remedy: expect.stringContaining('systemctl start') },
    Nodes: { Attention: [{ Message: 'its daemon has stopped' }] },
  });
  site.report(other, { UnreachablePeers: { Nodes: [lost], ReachesNone: false } });
  expect(site.assess()).toMatchObject({
    Health: 'outage',
    Diagnosis: { Cause: expect.stringContaining('does not respond') },
  });
});

test('problems have typed remedies, and the one that loses nothing comes first', () => {
  const site = new Site();
  const [lost, other] = [site.nodeOf('app'), site.nodeOf('db')];
  site.setState(lost, 'down', { By: other, LostCount: 1, HasLostDaemon: true });
  const { Nodes, Services, Warnings } = site.assess();
  const [node] = Nodes.Attention;
  expect(node?.Remedies).toEqual([
    { Kind: 'start-daemon', RunsOn: node?.Name },
    { Kind: 'replace-node', NodeID: lost },
  ]);
  const explain = [{ Kind: 'explain', Service: 'shop_app' }];
  expect(Services.Unconverged[0]?.Remedies).toEqual(explain);
  expect(Warnings.find(({ Code }) => Code === 'route')?.Remedies).toEqual(explain);
});

test("a route with errors is an outage, which the loss of the database's node explains", () => {
  const site = new Site();
  site.report(site.nodeOf('app'), {
    Proxy: { Ports: [80], FailingRoutes: [{ ServiceID: site.named('app').ID, Name: 'r0' }] },
  });
  expect(site.assess()).toMatchObject({ Health: 'outage', Diagnosis: { Remedy: 'run: ruche logs shop_app' } });
  site.loseNode(site.nodeOf('db'));
  expect(site.assess().Diagnosis?.Cause).toMatch(/^node .* does not respond$/);
});

test('a canary with errors is promoted automatically only after they have ended', () => {
  const spec = {
    Mode: { Replicated: { Replicas: 2 } },
    Labels: { 'ruche.update.canary': '1', 'ruche.update.promote': '20s' },
  };
  const site = new Site([routed('app', 'app:1', ['a.test/'], spec)]);
  const stable = site.taskIds('app');
  site.start([routed('app', 'app:2', ['a.test/'], spec)]);
  site.run(10);
  const FailingTasks = site
    .live(site.named('app').ID)
    .map(({ ID }) => ID)
    .filter((id) => !stable.includes(id));
  const proxy = site.addNode().ID;
  site.report(proxy, { Proxy: { Ports: [80], FailingTasks } });
  site.run(30);
  expect(site.assess()).toMatchObject({
    Health: 'degraded',
    Diagnosis: { Remedy: 'run: ruche rollout cancel shop_app' },
  });
  const FailingRoutes = [{ ServiceID: site.named('app').ID, Name: 'r0' }];
  site.report(proxy, { Proxy: { Ports: [80], FailingTasks, FailingRoutes } });
  expect(site.assess()).toMatchObject({
    Health: 'outage',
    Diagnosis: { Remedy: 'run: ruche rollout cancel shop_app' },
  });
  site.report(proxy, { Proxy: { Ports: [80] } });
  expect(site.finish().State).toBe('succeeded');
});

test('the diagnosis does not reveal a warning that the user may not read', () => {
  const site = new Site();
  site.report(site.nodeOf('app'), { Proxy: { Ports: [80], Problem: 'cannot load hidden.test' } });
  expect(site.assess().Diagnosis?.Cause).toContain('hidden.test');
  expect(site.assess(new Permissions([{ Role: 'viewer', Stack: 'shop' }])).Diagnosis).toBeUndefined();
});

test('a site is down while its authentication service has no task, but not while that has only lost its daemon', () => {
  const app = routed('app', 'app:1', ['a.test/'], { Labels: { 'ruche.http.r0.forward-auth': 'http://auth/' } });
  const site = new Site([app, routed('auth', 'auth:1', ['b.test/'], staysOnNode)]);
  const authNode = site.nodeOf('auth');
  site.setState(authNode, 'down', { By: site.nodeOf('app'), LostCount: 1, HasLostDaemon: true });
  expect(site.assess().Health).toBe('degraded');
  site.setState(authNode, 'ready');
  site.deploy([app, routed('auth', 'auth:1', ['b.test/'], { Mode: { Replicated: { Replicas: 0 } } })]);
  const { Health, Diagnosis } = site.assess();
  expect(Health).toBe('outage');
  expect(Diagnosis).toEqual({ Cause: expect.stringMatching(/a\.test.*ruche explain shop_auth/) });
});

test('a crashing preview is listed last, and affects neither the health, the diagnosis nor the notifications', () => {
  const site = new Site();
  const preview = 'shop--preview-bad';
  site.apply([putIfUnchanged('stack', { ...site.stack, Previews: { Enabled: true, Limit: 1, TTLSeconds: 3_600 } })]);
  const web = routed('web', 'crash:1', ['bad.a.test/'], { Name: `${preview}_web`, Labels: { [STACK_LABEL]: preview } });
  const sent = { Services: [web] };
  site.submit({ kind: 'deploy', accepted: runToCompletion(acceptStackRequest(preview, sent)), sent });
  site.run(120);
  expect(site.view.get('stack', stackId(preview))?.History).toMatchObject([{ State: 'failed' }]);

  const status = site.assess();
  expect(status).toMatchObject({ Health: 'healthy', Services: { Unconverged: [{ Service: { Stack: preview } }] } });
  expect(status.Diagnosis).toBeUndefined();
  expect(status.Warnings.filter(({ Stack }) => Stack === preview)).toEqual([
    { Code: 'preview', Subject: preview, Stack: preview, Message: expect.stringContaining('bad.a.test') },
  ]);
  expect(findingsOf(site.view, status)).toEqual({ problems: [], failures: [] });

  site.report(site.nodeOf('app'), { Proxy: { Ports: [80], Problem: 'cannot load' } });
  expect(site.assess()).toMatchObject({
    Health: 'degraded',
    Diagnosis: { Cause: expect.stringContaining('cannot load') },
  });
  site.loseNode(site.nodeOf('db'));
  expect(site.assess().Services.Unconverged.map(({ Service }) => Service.Stack)).toEqual(['shop', preview]);
});

test('errors after the rollback of a new database password get the advice of its result', () => {
  const world = new ComposeWorld({ db: { ...POSTGRES, databaseVersion: '17' } });
  const project = (POSTGRES_PASSWORD: string, image: string) => ({
    db: { volumes: [`data:${POSTGRES.dataDirectory}`], environment: { POSTGRES_PASSWORD } },
    app: { image, deploy: { labels: { 'ruche.http.r0.host': 'a.test', 'ruche.http.r0.port': '80' } } },
  });
  world.changeSettings({ Labels: { 'ruche.ingress.enabled': 'true' } });
  world.up(project('old', 'app:1'));
  world.up(project('new', 'crash:1'), { state: 'rolled-back' });
  const proxy = { Ports: [80], FailingRoutes: [{ ServiceID: world.named('app').ID, Name: 'r0' }] };
  world.changeNode(world.addNode().ID, (node) => ({ ...node, Description: { Internal: { Proxy: proxy } } }));
  const advice = world.record.Notes?.find((note) => note.includes('needs no rollback of the data'));
  expect(errorProblems(world.view, world.view, Date.parse(world.record.EndedAt ?? ''))).toMatchObject([
    { Message: expect.stringContaining(`after the rollback of revision 2. ${advice}`) },
  ]);
});
