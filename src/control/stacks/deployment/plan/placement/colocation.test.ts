// @slow

import { beforeEach, expect, test } from 'vitest';
import { stackOf } from '../../../../../../test/support/compose-model.ts';
import { OperationWorld } from '../../../../../../test/support/control/operation-world.ts';
import type { StartedPlan } from '../../../../../../test/support/control/stack-world.ts';
import { stackRequestOf } from '../../../../../compose/index.ts';
import type { NodeId } from '../../../../../model/index.ts';
import { planMove } from '../../../../data/operations/index.ts';
import { AffinityCheck, locateInStore } from '../../../../placement/affinity/index.ts';
import { relationsOf, servicesTiedTo } from '../../../../placement/groups/index.ts';
import { requireAttachable } from '../../../../replicas/tasks/index.ts';
import { runToCompletion } from '../../../../runtime/steps.ts';
import { compareStack } from '../../revisions/compare.ts';
import { taskEffects } from '../effects/change-effects.ts';
import { requestedRevision } from '../proposed-revision.ts';
import { acceptStackRequest } from '../request/accept-request.ts';
import { resolveNames } from '../request/resolve-names.ts';
import { checksBeforeColocation, withColocation } from './colocation.ts';
import { planRegrouping } from './regrouping.ts';
import type { HostState } from './start-requirements.ts';

const app = { image: 'app:1', restart: 'always' };
const reader = { ...app, volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro'] };
const proxy = { ...reader, image: 'traefik:3' };
const web = { ...app, labels: { 'traefik.enable': 'true' } };
const db = { ...app, volumes: ['data:/data'] };
const files = { ...app, volumes: ['files:/files'] };
const loopback = (port: number) => ({ ...app, ports: [`127.0.0.1:${port}:80`] });
const on = (host: string) => ({ deploy: { placement: { constraints: [`node.hostname==${host}`] } } });
const withNode = (node: string) => ({ deploy: { labels: { 'ruche.placement.node': node } } });

let world: OperationWorld;
beforeEach(() => {
  world = new OperationWorld();
});

function requestOf(services: object) {
  const file = JSON.stringify({ services, volumes: { data: {}, files: {} } });
  return stackRequestOf(stackOf({ files: { 'compose.yaml': file } }));
}

function plan(services: object, hosts?: ReadonlyMap<NodeId, HostState>) {
  const request = runToCompletion(acceptStackRequest('shop', requestOf(services)));
  const proposed = resolveNames(requestedRevision(world.view, request.stack, request.services), request, {
    ...world.context,
    permissions: undefined,
    visible: (view) => view,
  });
  const { content, findings } = withColocation(proposed, undefined, hosts);
  const changes = compareStack(world.view, 'shop', content, { now: world.clock.now(), runsJobs: true });
  const notes = findings
    .filter(({ severity, isWarning }) => severity === 'note' && !isWarning)
    .map(({ message }) => message);
  const warnings = [...findings.filter(({ isWarning }) => isWarning), ...planRegrouping(proposed, changes).findings];
  return {
    groups: notes.map((note) => note.replace(/, because.*/, '').replaceAll('shop_', '')),
    warnings: warnings.map(({ message }) => message).join('\n'),
    needsConfirmation: warnings.some(({ code }) => code === 'regrouped'),
  };
}

/** Also checks that the same project then changes nothing and needs no confirmation. */
function deploy(services: object): void {
  const { Services = [], ...rest } = requestOf(services);
  expect(world.deploy(Services, rest).State).toBe('succeeded');
  expect(world.start(Services, rest).transaction).toBeUndefined();
  expect(plan(services).needsConfirmation).toBe(false);
}

const nodeOf = (key: string) => world.assignedTask(world.named(key).ID).NodeID;

function hostsOf(...keys: string[]) {
  const tasks = keys.flatMap((key) => world.running(world.named(key).ID));
  expect(tasks.length).toBeGreaterThanOrEqual(keys.length);
  return [...new Set(tasks.map(({ NodeID = '' }) => world.view.get('node', NodeID)?.Description?.Hostname))];
}

test.each([
  ['a proxy and its backends', { proxy, web, db }, ['proxy, web: kept on one node']],
  ['nginx-proxy', { proxy, app: { ...app, environment: ['VIRTUAL_HOST=a'] }, db }, ['app, proxy: kept on one node']],
  ['Caddy', { proxy, app: { ...app, labels: { caddy_0: 'a' } }, db }, ['app, proxy: kept on one node']],
  ['a shared volume', { proxy, web: { ...web, ...db }, db, app }, ['db, proxy, web: kept on one node']],
  [
    'Swarm mode turned off',
    { proxy: { ...proxy, environment: ['TRAEFIK_PROVIDERS_SWARM=false'] }, web },
    ['proxy, web: kept on one node'],
  ],
  ['a log reader', { reader, web, db }, ['db, reader, web: kept on one node']],
  ['loopback ports', { a: loopback(1), b: loopback(2), db }, ['a, b: kept on host1']],
  ['a chosen node', { a: loopback(1), b: { ...loopback(2), ...withNode('host3') } }, ['a, b: kept on host3']],
  [
    'the host network',
    { a: { ...app, network_mode: 'host' }, b: { ...app, extra_hosts: ['h:host-gateway'] }, db },
    ['a, b: kept on host1'],
  ],
  ['a global log reader', { reader: { ...reader, deploy: { mode: 'global' } }, db }, []],
  ['the read-only socket', { proxy: { ...proxy, deploy: { labels: { 'ruche.api.role': 'viewer' } } }, db }, []],
  ['a service that opts out', { proxy: { ...proxy, ...withNode('any') }, web }, []],
  ['equal constraints', { proxy: { ...proxy, ...on('host2') }, web: { ...web, ...on('host2') } }, []],
])('plans a project with %s without a warning', (_title, services, groups) => {
  expect(plan(services)).toEqual({ groups, warnings: '', needsConfirmation: false });
});

test.each([
  ['shop_proxy is global', { proxy: { ...proxy, deploy: { mode: 'global' } }, web }],
  ['shop_web has its own placement', { proxy, web: { ...web, ...on('host2') } }],
  ['shop_db has its own placement', { proxy, web: { ...web, ...db }, db: { ...db, ...on('host2') } }],
  [
    'shop_web has its own placement',
    { proxy, web, app: { ...app, deploy: { labels: { 'ruche.placement.apart': 'web' } } } },
  ],
  ['replicas with their own data', { reader, db: { ...db, scale: 2 } }],
  ['replicas that need the same port', { a: { ...loopback(1), scale: 2 } }],
  ['serves the Swarm API', { proxy: { ...proxy, command: '--providers.swarm' }, app }],
  ['serves the Swarm API', { proxy, app: { ...app, deploy: { labels: web.labels } } }],
  [
    'serves the Swarm API',
    { reader, proxy: { ...app, command: '--providers.swarm.endpoint=tcp://reader:2375' }, app: { ...app, scale: 6 } },
  ],
  [
    'serves the Swarm API',
    { socket: reader, proxy: { ...app, image: 'traefik:3' }, app: { ...app, deploy: { labels: web.labels } } },
  ],
  ['ruche.http.host', { web }],
  ['make it global', { reader }],
])('warns instead of grouping: %s', (text, services) => {
  expect(plan(services)).toEqual({ groups: [], warnings: expect.stringContaining(text), needsConfirmation: false });
});

test('a proxy and its backends leave a failed node together', () => {
  deploy({ proxy, web: { ...web, scale: 2 }, api: web, db });
  expect(servicesTiedTo(world.view, [world.named('web')])).toHaveLength(3);
  const [before] = hostsOf('proxy');
  world.loseNode(nodeOf('proxy'));
  world.run(120);
  const nodes = ['proxy', 'web', 'api']
    .flatMap((key) => world.live(world.named(key).ID))
    .map(({ NodeID = '' }) => NodeID);
  const hostnames = new Set(nodes.map((id) => world.view.get('node', id)?.Description?.Hostname));
  expect([...hostnames]).toEqual([expect.stringMatching(/^host/)]);
  expect(hostnames).not.toContain(before);
});

test('loopback ports wait for their node, until the user names another one', () => {
  const services = { a: loopback(1), b: loopback(2) };
  deploy(services);
  world.setAvailability(nodeOf('a'), 'drain');
  world.run(60);
  expect(world.live(world.named('a').ID)).toMatchObject([
    { Status: { Err: expect.stringMatching(/ruche.placement.node=host1.*another hostname/) } },
  ]);
  expect(plan(services).groups).toEqual(['a, b: kept on host1']);
  deploy({ a: { ...services.a, ...withNode('host2') }, b: { ...services.b, depends_on: ['a'] } });
  expect(hostsOf('a', 'b')).toEqual(['host2']);
});

test('loopback ports get a node on which all of them fit', () => {
  world.addNode({ memoryMiB: 8_192 });
  const large = (port: number) => ({ ...loopback(port), mem_reservation: '3g' });
  expect(plan({ a: large(1), b: large(2) }).groups).toEqual(['a, b: kept on host4']);
});

test.each(['app:1', 'app:2'])('a running stack is regrouped at its data, and separated again (%s)', (image) => {
  const chain = { app, web: { ...app, depends_on: ['app'] }, db: { ...db, depends_on: ['web'] } };
  const apart = {
    app: { ...app, ...on('host1') },
    web: { ...chain.web, ...on('host2') },
    db: { ...chain.db, ...on('host3') },
  };
  deploy(apart);
  const database = world.taskIds('db');
  const together = { ...chain, app: { ...app, image }, reader, files };
  expect(plan(together).needsConfirmation).toBe(true);
  deploy(together);
  expect(hostsOf('app', 'web', 'db', 'reader', 'files')).toEqual(['host3']);
  expect(plan({ ...together, added: app }).needsConfirmation).toBe(false);
  deploy(apart);
  expect(hostsOf('app', 'web', 'db')).toHaveLength(3);
  expect(world.taskIds('db')).toEqual(database);
});

test('a deployment that only regroups ends after the tasks have moved', () => {
  deploy({ proxy: { ...proxy, ...on('host1') }, web: { ...web, ...on('host2') }, api: { ...web, ...on('host3') } });
  deploy({ proxy, web: { ...web, depends_on: ['proxy'] }, api: { ...web, depends_on: ['web'] } });
  expect(hostsOf('proxy', 'web', 'api')).toHaveLength(1);
});

test('services whose data is on different nodes stay apart, and the one beside the reader stays with it', () => {
  deploy({ db: { ...db, ...on('host1') }, files: { ...files, ...on('host2') }, reader: { ...reader, ...on('host2') } });
  expect(plan({ db, files, reader })).toMatchObject({
    groups: ['files, reader: kept on one node'],
    warnings: expect.stringContaining('the data is on host1 and host2'),
  });
});

test.each([
  ['a log reader', { reader, db, files }],
  ['a loopback port', { db: { ...loopback(1), ...db } }],
])('a move takes the whole group of %s along', (_title, services) => {
  deploy(services);
  world.startMove('db');
  world.work(60);
  expect(hostsOf(...Object.keys(services))).toEqual(['host4']);
  expect(plan(services).needsConfirmation).toBe(false);
});

test('only the node of a service with the API socket can attach containers to its networks', () => {
  deploy({ app });
  const network = world.view.byName('network', 'shop_default')[0] ?? expect.unreachable();
  expect(() => requireAttachable(world.view, network)).toThrow('attachable');
  deploy({ app, reader });
  expect(() => requireAttachable(world.view, network, nodeOf('reader'))).not.toThrow();
  const other = world.addNode();
  expect(() => requireAttachable(world.view, network, other.ID)).toThrow('attachable');
});

test('the labels for the API socket replace a task only for its container_name or for a change of the file', () => {
  const named = { ...app, container_name: 'named' };
  const labelsOf = (key: string) => world.named(key).Spec.TaskTemplate?.ContainerSpec?.Labels;
  deploy({ db, named });
  deploy({ db, named, proxy, web });
  expect(labelsOf('db')).not.toHaveProperty(['com.docker.compose.service']);
  expect(labelsOf('named')).toMatchObject({ 'ruche-container-name': 'named' });
  deploy({ db: { ...db, image: 'app:2' }, named, proxy, web: { ...web, expose: [81] } });
  expect(labelsOf('db')).toMatchObject({ 'com.docker.compose.service': 'db' });
  expect(labelsOf('web')).toMatchObject({ 'ruche-exposed-ports': '81/tcp' });
});

test('warns once that replicas lose their redundancy, and names the service that causes it', () => {
  const services = { reader, app: { ...app, scale: 3 } };
  expect(plan(services).warnings).toMatch(/^shop_app: all replicas run on one node.*=any on shop_reader$/);
  deploy(services);
  expect(plan(services).warnings).toBe('');
});

test('loopback ports get the node that has the host paths of all members', () => {
  const services = { a: loopback(1), b: { ...loopback(2), volumes: ['/srv/certs:/certs:ro'] } };
  const request = runToCompletion(acceptStackRequest('shop', requestOf(services)));
  const checks = checksBeforeColocation(
    world.view,
    request.services.map(({ Spec }) => Spec),
  );
  const paths = checks.flatMap((check) => check.paths);
  const hosts = new Map(
    checks
      .flatMap(({ nodes }) => nodes)
      .map(({ ID, Description }) => {
        const missingPaths = new Set(Description?.Hostname === 'host2' ? [] : paths);
        return [ID, { missingPaths, ulimitCeilings: {} }];
      }),
  );
  expect(plan(services, hosts).groups).toEqual(['a, b: kept on host2']);
});

function start(services: object): StartedPlan {
  const { Services = [], ...rest } = requestOf(services);
  return world.start(Services, rest);
}

const messagesOf = ({ warnings, questions }: StartedPlan, code: string) =>
  [...warnings, ...questions].filter((finding) => finding.code === code).map(({ message }) => message);

test('a rollback that regroups a running stack needs confirmation', () => {
  const spread = { ...app, scale: 3 };
  deploy({ reader, app: spread });
  deploy({ reader: { ...reader, ...withNode('any') }, app: { ...spread, image: 'app:2' } });
  expect(hostsOf('app').length).toBeGreaterThan(1);
  expect(messagesOf(world.startRollback(), 'regrouped')).toEqual([
    expect.stringContaining('from now on kept on one node'),
  ]);
});

test.each([
  ['a loopback port', { db: { ...loopback(1), ...db } }],
  ['a log reader', { reader, db, files }],
])('after a move, the group of %s has nothing to deploy', (_title, services) => {
  deploy({ db });
  deploy(services);
  world.startMove('db');
  world.work(60);
  const unchanged = start(services);
  expect(unchanged.transaction).toBeUndefined();
  expect(messagesOf(unchanged, 'placement')).toEqual([]);
  deploy({ ...services, added: loopback(2) });
  expect(hostsOf(...Object.keys(services), 'added')).toEqual(['host4']);
});

test.each([
  ['the same mounts', db],
  ['other mounts', { ...db, volumes: ['data:/data', 'files:/files'] }],
])('a rollback from %s does not name the node that the data has left', (_title, later) => {
  deploy({ db: { ...loopback(1), ...db } });
  world.startMove('db');
  world.work(60);
  deploy({ db: { ...loopback(1), ...later, environment: ['A=b'] } });
  const labels = world.named('db').Spec.Labels;
  const plan = world.startRollback(1);
  expect(plan.changes[0]?.desired?.Spec.Labels?.['ruche.placement.node']).toBe(labels?.['ruche.placement.node']);
  expect(messagesOf(plan, 'placement')).toEqual([]);
});

test('loopback ports stay on their node when the data that has moved them there is gone', () => {
  deploy({ web: loopback(1), db: { ...db, ...loopback(2) } });
  world.startMove('db');
  world.work(60);
  expect(plan({ web: loopback(1) }).groups).toEqual(['web: kept on host4']);
});

test('a moved group does not explain its placement with the label of its former node', () => {
  deploy({ db: { ...loopback(1), ...db } });
  const former = world.node(nodeOf('db') ?? expect.unreachable());
  world.startMove('db');
  world.work(60);
  const relations = relationsOf(world.view, world.named('db')) ?? expect.unreachable();
  const unmet = new AffinityCheck(world.view, relations, locateInStore(world.view)).blocking(former);
  expect(unmet).toEqual({ rule: 'ruche.placement.with of shop_db', reason: 'the group is on host4' });
});

test('the plan of a regrouping counts the tasks that move, and starts no completed service', () => {
  const before = { db, app: { ...app, scale: 3 }, seed: { image: 'seed:1' } };
  world.agents.setBehavior('seed:1', { exitsAfterMs: 1_000, completes: true });
  deploy(before);
  const away = world.running(world.named('app').ID).filter(({ NodeID }) => NodeID !== nodeOf('db'));
  expect(away.length).toBeGreaterThan(0);
  const { view } = world;
  const submission = start({ ...before, reader });
  const effects = Object.fromEntries(submission.changes.map((change) => [change.name, taskEffects(view, change)]));
  expect(effects).toMatchObject({
    shop_db: { replaced: 0 },
    shop_app: { replaced: away.length },
    shop_seed: { started: 0, replaced: 0 },
  });
  expect(messagesOf(submission, 'regrouped').join()).toContain('; tasks of shop_app stop');
});

test('the plan says that a loopback port leaves its node', () => {
  deploy({ web: loopback(1), db: { ...db, ...on('host2') } });
  expect(messagesOf(start({ web: loopback(1), db: { ...db, ...loopback(2) } }), 'outage')).toEqual(
    expect.arrayContaining([
      'shop_web: its ports on the loopback address or the host network of host1 stop answering',
      'shop_web: expect an outage for its published ports, because it moves to host2',
    ]),
  );
});

test.each([
  ['a new image with a volume', { db: { ...db, image: 'app:2' }, app }, 1],
  ['a new variable with a volume', { db: { ...db, environment: ['A=b'] }, app }, 0],
  ['a new image without a volume', { db, app: { ...app, image: 'app:2' } }, 0],
])('the plan announces whether a release cannot roll back: %s', (_title, services, count) => {
  deploy({ db, app });
  expect(messagesOf(start(services), 'no-rollback')).toHaveLength(count);
});

test('the plan of a move names the members without data that follow', () => {
  deploy({ reader, db });
  const { warnings } = planMove(world.view, { service: world.named('db'), slot: undefined, target: world.addNode() });
  expect(warnings).toMatchObject([{ subject: 'shop_reader', message: expect.stringContaining('starts on host4') }]);
});
