import { expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { routeLabels } from '../../../../test/support/ingress/records.ts';
import { clusterObject, nodeObject, put, serviceObject, write } from '../../../../test/support/store/fixtures.ts';
import { CLUSTER_RESTORE_ID, type Node, type ProxyReport } from '../../../model/index.ts';
import { type Change, Store } from '../../../store/index.ts';
import type { JobOutcome } from '../../runtime/leader-job.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { payloadCreation } from '../../services/writes/payload.ts';
import { acmeAccountUpdate } from './acme-account.ts';
import { certificateJobs } from './certificate-jobs.ts';
import { desiredCertificate } from './certificate-sources.ts';
import { certificateRenewal } from './certificate-writes.ts';
import type { RenewalWindow } from './renewal-information-job.ts';

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const HOST = 'shop.example.com';

/** Runs the jobs as the leader does, so a key is examined only if a commit has named it or it is waiting for a time. */
function setUp() {
  const store = new Store();
  const random = new SeededRandom(1);
  const ca = {
    error: undefined as Error | undefined,
    orderMinutes: [] as number[],
    window: undefined as RenewalWindow | undefined,
  };
  let now = 0;
  const issued = (by: string) => ({
    certificate: `${by} on day ${Math.floor(now / DAY_MS)}`,
    privateKey: 'key',
    expiresAt: now + 90 * DAY_MS,
  });
  const jobs = certificateJobs({
    createCa: async () => ({ certificate: 'CA', privateKey: 'key' }),
    issue: async () => issued('internal'),
    createAccountKey: async () => ({ privateKey: 'key', thumbprint: 'thumbprint' }),
    order: async ({ directoryUrl }) => {
      ca.orderMinutes.push(now / MINUTE_MS);
      if (ca.error !== undefined) throw ca.error;
      return issued(new URL(directoryUrl).hostname);
    },
    renewalWindow: async () => ca.window,
    readSecret: async (data) => {
      if (atob(data) === 'junk') throw new Error('it is junk');
      return issued(atob(data));
    },
  }).map((job) => ({ job, keys: new Set<string>() }));
  store.onCommit((commit) => {
    for (const { job, keys } of jobs) for (const key of job.changedKeys(commit, store)) keys.add(key);
  });
  /** Applies changes at a time, and returns the resulting certificates. */
  const at = async (time: number, ...changes: Change[]) => {
    now = time;
    write(store, changes, now);
    for (const { job, keys } of jobs)
      for (const key of [...keys]) {
        const input = job.input(store, key);
        const dueAt = input === undefined ? undefined : job.dueAt(store, key, undefined);
        if (dueAt === undefined) keys.delete(key);
        if (dueAt === undefined || dueAt > now) continue;
        const outcome = await job.perform(input, new AbortController().signal).then(
          (result): JobOutcome<unknown> => ({ kind: 'succeeded', result }),
          (error): JobOutcome<unknown> => ({ kind: 'failed', error, failures: 1 }),
        );
        write(store, job.record(store, key, outcome, { now, random })?.changes ?? [], now);
      }
    return Array.from(store.list('certificate'), ({ Internal }) => Internal.Chain);
  };
  const secret = (Name: string, text: string) =>
    payloadCreation(store, 'secret', { Name, Data: btoa(text) }, { now, random }).transaction.changes;
  return { store, ca, at, secret, on: (day: number, ...changes: Change[]) => at(day * DAY_MS, ...changes) };
}

function routed(options: Record<string, string> = {}, number = 1): Change {
  const service = serviceObject({}, number);
  const Labels = routeLabels({ host: HOST, port: 80, ...options });
  return put('service', { ...service, Spec: { ...service.Spec, Labels } });
}

function swarm(settings: Record<string, string> = {}): Change {
  const entries = Object.entries({ enabled: 'true', ...settings });
  const Labels = Object.fromEntries(entries.map(([name, value]) => [`ruche.ingress.${name}`, value]));
  return { kind: 'put', table: 'cluster', object: clusterObject({ Labels }) };
}

function node(number: number, report?: ProxyReport): Change {
  const object = nodeObject({}, number);
  const Internal = { ...object.Description?.Internal, ...(report && { Proxy: report }) };
  return put('node', { ...object, Description: { ...object.Description, Internal } } as Node);
}

const running = (number = 1) => node(number, { Ports: [80, 443] });
const LETS_ENCRYPT = 'acme-v02.api.letsencrypt.org';

test('issues a certificate once the ingress is enabled, renews it after 60 days, and removes it with its route', async () => {
  const { on } = setUp();
  expect(await on(0, swarm({ enabled: 'false' }), routed({ tls: 'internal' }))).toEqual([]);
  expect(await on(1, swarm())).toEqual(['internal on day 1']);
  expect(await on(60)).toEqual(['internal on day 1']);
  expect(await on(61)).toEqual(['internal on day 61']);
  expect(await on(62, routed({ tls: 'off' }))).toEqual([]);
});

test('orders by default once no proxy is starting, renews, and orders again from another directory', async () => {
  const { on } = setUp();
  expect(await on(0, swarm(), routed(), running(1), node(2))).toEqual([]);
  expect(await on(0, node(2, { Ports: [], Problem: 'the port is in use' }))).toEqual([`${LETS_ENCRYPT} on day 0`]);
  expect(await on(59, node(2))).toEqual([`${LETS_ENCRYPT} on day 0`]);
  expect(await on(61)).toEqual([`${LETS_ENCRYPT} on day 61`]);
  expect(await on(62, running(2), swarm({ 'acme-directory': 'https://ca.test/dir' }))).toEqual(['ca.test on day 62']);
});

test('orders for a name whose route has got its challenges only after the proxies have reloaded', async () => {
  const { at, ca } = setUp();
  await at(0, swarm(), routed({ tls: 'off' }), running());
  const service = serviceObject();
  const specWith = (tls: string) => ({ ...service.Spec, Labels: routeLabels({ host: HOST, port: 80, tls }) });
  const object = { ...service, Spec: specWith('acme'), PreviousSpec: specWith('off') };
  await at(MINUTE_MS, { kind: 'put', table: 'service', object, newVersion: true });
  await at(2 * MINUTE_MS);
  expect(ca.orderMinutes).toEqual([2]);
});

test("renews within the CA's window if that is earlier, and otherwise at the usual time", async () => {
  const { on, ca } = setUp();
  await on(0, swarm(), routed(), running());
  ca.window = { start: 10 * DAY_MS, end: 11 * DAY_MS };
  for (const day of [5, 9.9]) expect(await on(day)).toEqual([`${LETS_ENCRYPT} on day 0`]);
  expect(await on(11)).toEqual([`${LETS_ENCRYPT} on day 11`]);
  ca.window = { start: 200 * DAY_MS, end: 201 * DAY_MS };
  for (const day of [12, 70]) expect(await on(day)).toEqual([`${LETS_ENCRYPT} on day 11`]);
  expect(await on(72)).toEqual([`${LETS_ENCRYPT} on day 72`]);
});

test.each([true, false])('orders certificates after a restore, unless it is a rehearsal (%s)', async (IsRehearsal) => {
  const { on, ca, store } = setUp();
  const Spec = { Location: '/backups', SavedAt: '', IsRehearsal, FormerNodes: [], Images: [], Warnings: [] };
  const object = { ID: CLUSTER_RESTORE_ID, ...initialMeta(store, 0), Spec, IsStarted: true, Internal: { Revision: 0 } };
  await on(0, { kind: 'put', table: 'clusterRestore', object }, swarm(), routed(), running());
  await on(61);
  expect(ca.orderMinutes).toHaveLength(IsRehearsal ? 0 : 2);
});

test('waits for a running proxy, but only a minute for one that never starts', async () => {
  const { at, ca } = setUp();
  await at(0, swarm(), routed(), node(1), node(2));
  await at(MINUTE_MS / 2, running(1));
  await at(MINUTE_MS);
  await at(70 * DAY_MS, node(1));
  expect(ca.orderMinutes).toEqual([1]);
});

test('keeps an unused ACME certificate until its renewal time, so that a new deployment needs no order', async () => {
  const { on, ca } = setUp();
  await on(0, swarm(), routed(), running());
  await on(1, routed({ tls: 'off' }));
  await on(2, routed());
  expect(await on(59, routed({ tls: 'off' }))).toHaveLength(1);
  expect(await on(60)).toEqual([]);
  expect(ca.orderMinutes).toEqual([0]);
});

test('backs off after failures, even if the route is removed and added again, until a user requests a renewal', async () => {
  const { at, ca, store } = setUp();
  ca.error = new Error('no such\nhost');
  await at(0, swarm(), routed(), running());
  for (let minute = 1; minute <= 150; minute++)
    await at(minute * MINUTE_MS, routed(minute === 30 ? { tls: 'off' } : {}));
  expect(ca.orderMinutes).toEqual([0, 1, 5, 21, 81, 141]);
  expect(desiredCertificate(store, HOST)?.failure).toMatchObject({ Reason: 'no such host', Failures: 6 });
  ca.error = undefined;
  const now = 151 * MINUTE_MS;
  expect(await at(now, ...certificateRenewal(store, HOST, now).changes)).toHaveLength(1);
  expect([...store.list('certificateFailure')]).toEqual([]);
});

test.each(['internal', 'secret:junk'])('keeps the backoff while a route uses %s for a moment', async (tls) => {
  const { at, ca, secret, store } = setUp();
  ca.error = new Error('no such host');
  await at(0, swarm(), routed(), running(), ...secret('junk', 'junk'));
  for (let minute = 1; minute <= 30; minute++) await at(minute * MINUTE_MS, routed(minute === 10 ? { tls } : {}));
  expect(ca.orderMinutes).toEqual([0, 1, 5, 21]);
  await at(DAY_MS, routed({ tls: 'internal' }));
  expect([...store.list('certificateFailure')]).toEqual([]);
});

test('waits as long as the CA requests, and keeps the certificate while its renewal fails', async () => {
  const { on, ca } = setUp();
  await on(0, swarm(), routed(), running());
  ca.error = Object.assign(new Error('too many orders'), { retryAfterMs: 2 * DAY_MS });
  expect(await on(60)).toEqual([`${LETS_ENCRYPT} on day 0`]);
  ca.error = undefined;
  expect(await on(61)).toEqual([`${LETS_ENCRYPT} on day 0`]);
  expect(await on(62)).toEqual([`${LETS_ENCRYPT} on day 62`]);
});

test('serves the certificate of a secret, and keeps it while its successor is unusable', async () => {
  const { on, secret, store } = setUp();
  await on(0, swarm(), routed({ tls: 'secret:v1' }));
  expect(await on(1, ...secret('v1', 'first'), ...secret('v2', 'junk'), ...secret('v3', 'third'))).toEqual([
    'first on day 1',
  ]);
  expect(await on(89)).toEqual(['first on day 1']);
  expect(await on(89, routed({ tls: 'secret:v2' }))).toEqual(['first on day 1']);
  expect(desiredCertificate(store, HOST)?.failure?.Reason).toBe('it is junk');
  expect(await on(89, routed({ tls: 'secret:v3' }))).toEqual(['third on day 89']);
});

test.each([
  [HOST, {}, 'acme'],
  [HOST, { 'default-tls': 'internal' }, 'internal'],
  ['*.example.com', {}, 'internal'],
  ['shop.internal', {}, 'internal'],
  ['shop', {}, 'internal'],
  ['shop.internal', { 'acme-directory': 'https://ca.internal/acme' }, 'acme'],
])('the default source of %s with the settings %o is %s', (host, settings, source) => {
  const store = new Store();
  write(store, [swarm(settings), routed({ host })]);
  expect(desiredCertificate(store, host)?.source).toBe(source);
});

test('a named source beats the default, and the shortest path decides among named ones', () => {
  const store = new Store();
  const routes = [routed(), routed({ path: '/a/b', tls: 'acme' }, 2), routed({ path: '/a', tls: 'internal' }, 3)];
  write(store, [swarm(), ...routes]);
  expect(desiredCertificate(store, HOST)).toMatchObject({ source: 'internal', overruled: ['acme'] });
});

test('orders a wildcard once there is a DNS provider, retries with new credentials, and keeps the provider while needed', async () => {
  const { store, ca, on } = setUp();
  const provider = { Name: 'rfc2136', Credentials: {}, Resolvers: [] };
  const update = (DNSProvider: typeof provider | null) =>
    acmeAccountUpdate(store, { privateKey: 'other', thumbprint: 'other' }, { DNSProvider }, 0).changes;
  expect(await on(0, swarm(), running(), routed({ host: '*.example.com' }))).toEqual(['internal on day 0']);
  ca.error = new Error('the token is wrong');
  expect(await on(1, ...update(provider))).toEqual(['internal on day 0']);
  ca.error = undefined;
  expect(await on(1, ...update(provider))).toEqual([`${LETS_ENCRYPT} on day 1`]);
  expect(() => update(null)).toThrow('cannot validate the wildcard *.example.com');
  await on(2, routed({ host: '*.example.com', tls: 'internal' }));
  await on(2, ...update(null));
  expect(store.get('acmeAccount', 'acme-account')?.Internal).toEqual({ Key: 'key', Revision: expect.any(Number) });
});

test('the first order for a wildcard in the zone waits for the delegation, and a renewal does not', async () => {
  const { on } = setUp();
  const zone = swarm({ 'dns-zone': 'apps.example.com', 'dns-servers': 'node1' });
  const nameServer = (...Delegation: string[]) => {
    const Zone = { Name: 'apps.example.com', IsServing: true, Unhealthy: [], Silent: [], Delegation };
    const Internal = { Proxy: { Ports: [80, 443], Zone } };
    return put('node', nodeObject({ labels: { 'ruche.public-address': '203.0.113.1' }, description: { Internal } }));
  };
  expect(await on(0, zone, routed({ host: '*.apps.example.com' }), nameServer())).toEqual([]);
  expect(await on(1, nameServer('203.0.113.1'))).toEqual([`${LETS_ENCRYPT} on day 1`]);
  expect(await on(62, nameServer())).toEqual([`${LETS_ENCRYPT} on day 62`]);
});
