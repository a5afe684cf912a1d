import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { IngressRecords, NODE_ID, routeLabels } from '../../test/support/ingress/records.ts';
import { type BasicAuthUser, httpRoutes, labelRegistry, MAX_PROXY_LOAD_MS, ProxyLoad } from '../model/index.ts';
import { excessCertificates } from './certificates.ts';
import { summarizeOmissions } from './omitted-routes.ts';
import { planProxy, type Routing } from './plan.ts';
import { RouteSelection, type Selection } from './route-selection.ts';

const range = (length: number) => Array.from({ length }, (_, index) => index);
const usersOf = (isHashed: boolean): BasicAuthUser[] =>
  range(100).map((index) => ({ name: `u${index}`, password: 'x', isHashed }));
const HASHED = usersOf(true);
const PLAIN = usersOf(false);

/** The secrets whose names start with `hashed` have 100 hashes, and all others have 100 plain passwords. */
function planOf(records: IngressRecords) {
  const { routing, servers } = planProxy(records.map, NODE_ID) ?? expect.unreachable('no plan');
  const secrets = routing.backends.flatMap(({ route }) => route.BasicAuth ?? []);
  const users = new Map(secrets.map((secret) => [secret, secret.startsWith('hashed') ? HASHED : PLAIN]));
  return { routing: { ...routing, users }, servers };
}

const select = (records: IngressRecords) => new RouteSelection(new ManualClock()).select(planOf(records));
const omittedServices = ({ omissions }: Selection) => omissions.map(({ backend }) => backend.serviceId);
const omittedStacks = ({ omissions }: Selection) => [...new Set(omissions.map(({ backend }) => backend.stack))];
const hostsOf = (id: string) => range(20).map((index) => `h${index}.${id}.test`);

test('a stack with too many hashes loses only the routes that add some, and a shared file counts once', () => {
  const records = new IngressRecords();
  for (const id of range(7))
    records.putService(`a${id}`, { host: `a${id}.test`, port: 80, 'basic-auth': `secret:hashed${id}` }, 'eve');
  records.putService('shared', { host: 'shared.test', port: 80, 'basic-auth': 'secret:hashed0' }, 'eve');
  records.putService('plain', { host: 'a6.test', path: '/open', port: 80, 'basic-auth': 'secret:plain' }, 'eve');
  records.putService('bank', { host: 'bank.test', port: 80, 'basic-auth': 'secret:hashed9' }, 'bank');
  const selection = select(records);
  const { routing, omissions } = selection;
  expect(omittedServices(selection)).toEqual(['a5', 'a6']);
  expect(routing.users?.has('hashed5')).toBe(false);
  expect([...(routing.hosts.get('a6.test')?.values() ?? [])]).toEqual(['closed', 'plain._']);
  expect(summarizeOmissions(omissions)).toMatchObject([{ Count: 2, Reason: expect.stringContaining('500 hashed') }]);
});

test.each<[string, number, (id: string) => Record<string, string>, number]>([
  ['certificates', 200, (id) => ({ host: hostsOf(id).join(), tls: 'internal' }), 0],
  ['plain passwords', 2_500, (id) => ({ 'basic-auth': `secret:${id}` }), 0],
  ['sticky tasks', 2, () => ({ sticky: 'true' }), 10_000],
])('a stack with too many %s costs no other stack a route', (_what, services, optionsOf, tasks) => {
  const records = new IngressRecords();
  for (const id of range(services).map((index) => `a${index}`)) {
    records.putService(id, { host: `${id}.test`, port: 80, tls: 'off', ...optionsOf(id) }, 'eve');
    for (const task of range(tasks)) records.putTask(`${id}t${task}`, id, '10.0.0.2');
  }
  records.putService('small', { host: 'small.test', port: 80, tls: 'off' }, 'eve');
  records.putService('web', { host: hostsOf('web').join(), port: 80 }, 'bank');
  const selection = select(records);
  expect(omittedStacks(selection)).toEqual(['eve']);
  expect(omittedServices(selection)).not.toContain('small');
  const load = new ProxyLoad((secret) => selection.routing.users?.get(secret) ?? []);
  for (const { route } of selection.routing.backends) load.add(route, route.Sticky ? tasks : 0);
  expect(load.total.ms).toBeLessThanOrEqual(MAX_PROXY_LOAD_MS);
  expect(load.total.ms).toBeGreaterThan(MAX_PROXY_LOAD_MS / 2);
});

test('a large stack keeps its routes while there is room, and two of them share it', () => {
  const records = new IngressRecords();
  const addStack = (stack: string) => {
    for (const id of range(150).map((index) => `${stack}${index}`))
      records.putService(id, { host: hostsOf(id).join(), port: 80 }, stack);
  };
  addStack('a');
  expect(select(records).omissions).toEqual([]);
  addStack('b');
  expect(summarizeOmissions(select(records).omissions).map(({ Count }) => Count)).toEqual([68, 68]);
});

test('every label of a route has a cost in ProxyLoad, or adds only a fixed number of rules', () => {
  const counted = {
    host: 'a.test,b.test',
    'redirect-from': 'b.test',
    tls: 'internal',
    allow: '10.0.0.0/8',
    'strip-path': 'true',
    'basic-auth': 'secret:plain',
    sticky: 'true',
    headers: 'A: b',
    'max-body': '1m',
    'rate-limit': '1/s',
    'forward-auth': 'http://auth',
  };
  const costOf = (options: Record<string, string>) => {
    const [route] = httpRoutes(routeLabels({ host: 'a.test', port: 80, tls: 'off', ...options }));
    return new ProxyLoad(() => PLAIN).totalWith(route ?? expect.unreachable('no route'), 10).ms;
  };
  for (const [name, value] of Object.entries(counted))
    expect(costOf({ [name]: value }), name).toBeGreaterThan(costOf({}));
  const fixed = ['port', 'path', 'protocol', 'timeout', 'wait', 'maintenance', 'compress'];
  const labels = Object.keys(labelRegistry).filter((name) => name.startsWith('ruche.http.'));
  expect(labels.sort()).toEqual([...Object.keys(counted), ...fixed].map((name) => `ruche.http.${name}`).sort());
});

test('loads every certificate that is in use, but only some of the others', () => {
  const records = new IngressRecords({ DefaultCertificate: 'y.test' });
  records.putService('web', { host: 'z.test', port: 80 });
  const unused = range(302).map((index) => `h${1_000 + index}.test`);
  expect([...excessCertificates([...unused, 'y.test', 'z.test'], planOf(records).routing)]).toEqual(unused.slice(300));
});

function setUpStacks() {
  const records = new IngressRecords();
  for (const id of range(64)) records.putService(`s${id}`, { host: `s${id}.test`, port: 80 }, `stack${id % 8}`);
  const clock = new ManualClock();
  return { records, clock, selection: new RouteSelection(clock) };
}

const rejecting =
  (...ids: string[]) =>
  async ({ backends }: Routing) =>
    backends.some(({ serviceId }) => ids.includes(serviceId)) ? 'invalid' : undefined;

test('leaves out exactly the rejected routes, until they change or some time has passed', async () => {
  const { records, clock, selection } = setUpStacks();
  const plan = planOf(records);
  expect(await selection.rejectFailing(plan.routing, rejecting('s3', 's60'))).toBe(true);
  expect(omittedServices(selection.select(plan))).toEqual(['s3', 's60']);
  expect(selection.select(plan).routing).toBe(selection.select(plan).routing);
  records.putService('s3', { host: 's3.test', port: 81 }, 'stack3');
  expect(omittedServices(selection.select(planOf(records)))).toEqual(['s60']);
  await clock.advance(600_000);
  expect(selection.select(plan).routing).toBe(plan.routing);
});

test('blames no route if the configuration also fails without routes, or only with all of them', async () => {
  const { records, selection } = setUpStacks();
  const { routing } = planOf(records);
  expect(await selection.rejectFailing(routing, async () => 'invalid')).toBe(false);
  const failsAsWhole = async ({ backends }: Routing) => (backends.length === 64 ? 'it timed out' : undefined);
  expect(await selection.rejectFailing(routing, failsAsWhole)).toBe(false);
});

test('a slow search ends with the failing stack, and spares all others', async () => {
  const { records, clock, selection } = setUpStacks();
  const plan = planOf(records);
  await selection.rejectFailing(plan.routing, async (routing) => {
    await clock.advance(30_000);
    return rejecting('s3')(routing);
  });
  expect(omittedStacks(selection.select(plan))).toEqual(['stack3']);
  expect(selection.select(plan).omissions).toHaveLength(8);
});
