import { expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { StackWorld } from '../../../../test/support/control/stack-world.ts';
import { acceptServiceSpec, COMMIT_ALLOWANCE_MS, FENCING_DELAY_MS, type ServiceSpec } from '../../../model/index.ts';
import { nodeRemoval } from '../../cluster/members/index.ts';
import { replaceUnstarted } from '../restart/index.ts';

const Labels = { 'ruche.unreachable.action': 'stop' };
const spec = (Image = 'db:1', Replicas = 1): ServiceSpec => ({
  Name: 'db',
  Labels,
  Mode: { Replicated: { Replicas } },
  TaskTemplate: { ContainerSpec: { Image } },
});

function running(initial = spec()) {
  const world = new StackWorld();
  const { ID } = world.createService(initial);
  world.run(10);
  const old = world.assignedTask(ID);
  const hasReplacement = () => world.running(ID).some((task) => task.ID !== old.ID);
  return { world, ID, node: old.NodeID, hasReplacement };
}

type Cluster = ReturnType<typeof running>;

test.each<[string, (cluster: Cluster) => void]>([
  ['nothing else happens', () => undefined],
  ['the node is drained', ({ world, node }) => world.setAvailability(node, 'drain')],
  ['the service is updated', ({ world, ID }) => world.updateService(ID, () => spec('db:2'))],
  ['the leader changes', ({ world }) => world.changeLeader()],
  [
    'the service is scaled to zero and back',
    ({ world, ID }) => {
      world.updateService(ID, () => spec('db:1', 0));
      world.settle();
      world.updateService(ID, () => spec());
    },
  ],
])('the task of a lost node is replaced only after its lease if %s', (_, act) => {
  const cluster = running();
  cluster.world.loseNode(cluster.node, { By: cluster.node, LostCount: 1 });
  cluster.world.settle();
  act(cluster);
  cluster.world.run(FENCING_DELAY_MS / 1_000 - 0.1);
  expect(cluster.hasReplacement()).toBe(false);
  cluster.world.run(5);
  expect(cluster.hasReplacement()).toBe(true);
});

test('the fencing delay starts when the leader sees that the node is down, however old its timestamp is', () => {
  const { world, node, hasReplacement } = running();
  world.agents.powerOff(node);
  world.changeNode(node, (stored) => ({
    ...stored,
    Status: { ...stored.Status, State: 'down' },
    Internal: { ...stored.Internal, DownSince: world.clock.now() - 20_000, MarkedDown: { By: node, LostCount: 1 } },
  }));
  world.run(FENCING_DELAY_MS / 1_000 - 0.1);
  expect(hasReplacement()).toBe(false);
  world.run(5);
  expect(hasReplacement()).toBe(true);
});

test('a replacement waits for a slow stop without a deadline', () => {
  const { world, ID, hasReplacement } = running();
  world.agents.setBehavior('db:1', { stopMs: 300_000 });
  world.updateService(ID, () => spec('db:2'));
  world.run(290);
  expect(hasReplacement()).toBe(false);
  world.run(20);
  expect(hasReplacement()).toBe(true);
});

test('a task that no longer meets its constraints is replaced only when its node has stopped it', () => {
  const Placement = { Constraints: ['node.labels.retired != yes'] };
  const { world, node, hasReplacement } = running({ ...spec(), TaskTemplate: { ...spec().TaskTemplate, Placement } });
  world.agents.setBehavior('db:1', { stopMs: 300_000 });
  world.changeNode(node, (stored) => ({ ...stored, Spec: { ...stored.Spec, Labels: { retired: 'yes' } } }));
  world.run(290);
  expect(hasReplacement()).toBe(false);
  world.run(20);
  expect(hasReplacement()).toBe(true);
});

test('a task that is given up before it runs still holds up its replacement', () => {
  const { world, ID } = running();
  const service = world.view.get('service', ID) ?? expect.unreachable();
  const task = world.assignedTask(ID);
  const starting = { ...task, Status: { ...task.Status, State: 'starting' } } as const;
  const context = { now: 0, random: new SeededRandom(1) };
  const [stopped] = replaceUnstarted(world.view, service, starting, { Message: 'moved' }, context).changes;
  expect(stopped).toMatchObject({ object: { DesiredState: 'shutdown', Status: { State: 'starting' } } });
});

test('the task of a dead daemon is replaced only when its node is removed', () => {
  const { world, node, hasReplacement } = running();
  world.agents.powerOff(node);
  world.setState(node, 'down', { By: node, LostCount: 1, HasLostDaemon: true });
  world.run(3_600);
  expect(hasReplacement()).toBe(false);
  world.removeNode(node);
  world.run(10);
  expect(hasReplacement()).toBe(true);
});

test.each([
  ['until the lease has ended', {}, 'try again in', false],
  ['as long as its daemon is dead', { HasLostDaemon: true } as const, 'start its daemon', true],
])('a down node is removed only by force %s', (_, cause, advice, isStillRefused) => {
  const { world, node } = running();
  world.agents.powerOff(node);
  world.setState(node, 'down', { By: node, LostCount: 1, ...cause });
  const stored = world.view.get('node', node) ?? expect.unreachable();
  const remove = (isForced: boolean, afterMs: number) => () =>
    nodeRemoval(world.view, stored, isForced, (stored.Internal.DownSince ?? 0) + COMMIT_ALLOWANCE_MS + afterMs);
  expect(remove(false, FENCING_DELAY_MS - 1)).toThrow(advice);
  expect(remove(true, 0)).not.toThrow();
  if (isStillRefused) expect(remove(false, FENCING_DELAY_MS)).toThrow(advice);
  else expect(remove(false, FENCING_DELAY_MS)).not.toThrow();
});

test('a task that was created without the label has no lease to wait out', () => {
  const { world, ID, node, hasReplacement } = running({ ...spec(), Labels: {} });
  world.agents.powerOff(node);
  world.updateService(ID, () => spec());
  world.setState(node, 'down');
  world.run(600);
  expect(hasReplacement()).toBe(false);
});

test.each<[ServiceSpec, string]>([
  [{ UpdateConfig: { Order: 'start-first' } }, 'start-first runs two tasks'],
  [{ RollbackConfig: { Order: 'start-first' } }, 'start-first runs two tasks'],
  [{ Labels: { ...Labels, 'ruche.drain.order': 'start-first' } }, 'start-first runs two tasks'],
  [{ Mode: { Global: {} } }, 'only a replicated service'],
])('rejects %j', (change, message) => {
  expect(() => acceptServiceSpec({ ...spec(), ...change })).toThrow(message);
});
