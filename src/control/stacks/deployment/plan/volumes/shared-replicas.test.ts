import { expect, test } from 'vitest';
import { ComposeWorld, POSTGRES } from '../../../../../../test/support/control/compose-world.ts';
import { toReplicas } from '../../../../../../test/support/control/specs.ts';

const app = (replicas: number, deploy = {}) => ({ volumes: ['files:/files'], deploy: { replicas, ...deploy } });
const db = (replicas: number, labels = {}) => ({
  volumes: [`data:${POSTGRES.dataDirectory}`],
  deploy: { replicas, labels },
});

test('replicas share their volume on one node, and a note says that they fail together', () => {
  const world = new ComposeWorld();
  const { questions, notes } = world.up({ app: app(3) });
  expect(world.running(world.named('app').ID)).toHaveLength(3);
  expect(world.nodesOf('app')).toHaveLength(1);
  expect([questions, notes]).toEqual([[], expect.stringContaining('run on one node and fail together')]);
});

test.each([
  { placement: { max_replicas_per_node: 1 } },
  { placement: { preferences: [{ spread: 'node.labels.zone' }] } },
  { labels: { 'ruche.placement.apart': 'app' } },
  { labels: { 'ruche.volume.affinity': 'none' } },
  { labels: { 'ruche.volume.ignore': '/files' } },
  { labels: { 'ruche.volume.rebuild': 'true' } },
])('replicas keep their own copies with %j', (deploy) => {
  const world = new ComposeWorld();
  world.up({ app: app(3, deploy) });
  expect(world.nodesOf('app')).toHaveLength(3);
});

test('replicas that have their own copies keep them when the rule that has spread them is removed', () => {
  const world = new ComposeWorld();
  world.up({ app: app(3, { placement: { max_replicas_per_node: 1 } }) });
  expect(world.up({ app: app(3) }).notes).toContain('several nodes have that data already');
  expect(world.nodesOf('app')).toHaveLength(3);
});

test('an autoscaled service shares its volume', () => {
  const world = new ComposeWorld();
  const labels = { 'ruche.autoscale.min': '1', 'ruche.autoscale.max': '3', 'ruche.autoscale.cpu': '70' };
  const deploy = { labels, resources: { reservations: { cpus: '0.1' } } };
  expect(world.up({ app: { volumes: ['files:/files'], deploy } }).notes).toContain('run on one node');
});

test('going from one writer to several asks once, and the new replicas join the data', () => {
  const world = new ComposeWorld();
  world.up({ app: app(1) });
  const home = world.nodesOf('app');
  expect(world.up({ app: app(2) }).questions).toEqual([expect.stringContaining('its replicas all write to')]);
  expect(world.up({ app: app(3) }).questions).toEqual([]);
  expect(world.nodesOf('app')).toEqual(home);
});

test('replicas that are added by hand join the data too', () => {
  const world = new ComposeWorld();
  world.up({ app: app(1) });
  const home = world.nodesOf('app');
  world.updateByHand('app', toReplicas(3));
  expect(world.running(world.named('app').ID)).toHaveLength(3);
  expect(world.nodesOf('app')).toEqual(home);
});

test('several servers of a database are refused one data directory, unless a label says that it is none', () => {
  const world = new ComposeWorld({ db: POSTGRES });
  expect(() => world.up({ db: db(2) })).toThrow('several database servers would open');
  world.up({ db: db(1) });
  expect(() => world.updateByHand('db', toReplicas(2))).toThrow('several database servers would open');
  world.volumeInputs = undefined;
  world.up({ db: db(2, { 'ruche.database': 'off' }) });
  expect(world.running(world.named('db').ID)).toHaveLength(2);
});
