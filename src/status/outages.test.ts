import { expect, test } from 'vitest';
import { RouteWorld, routed } from '../../test/support/control/route-world.ts';
import { service } from '../../test/support/control/stack-world.ts';
import type { Node, NodeId } from '../model/index.ts';
import { assessCluster } from './cluster-status.ts';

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

  assess() {
    const manager = { view: () => this.view, storeNow: () => this.clock.now(), leader: () => undefined };
    const environment = { now: 0, sha256: (text: string) => text };
    const steps = assessCluster(manager, {
      probes: undefined,
      own: undefined,
      permissions: undefined,
      accessWarnings: [],
      environment,
    });
    for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
  }
}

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
  site.report(proxy, { Proxy: { Ports: [80] } });
  expect(site.finish().State).toBe('succeeded');
});
