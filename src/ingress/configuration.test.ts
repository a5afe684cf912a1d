import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { IngressRecords, NODE_ID, routeLabels } from '../../test/support/ingress/records.ts';
import { skipUnless } from '../../test/support/skip.ts';
import { assert } from '../base/index.ts';
import { type HttpRoute, labelRegistry } from '../model/index.ts';
import { exec } from '../os/index.ts';
import { configurationId, paths, renderConfiguration } from './configuration.ts';
import { type ProxyPlan, planProxy } from './plan.ts';
import { createUntrustedCertificate } from './untrusted-certificate.ts';

const HAPROXY = '/usr/sbin/haproxy';
const host = { hasIpv6: true, sourceAddress: '127.0.0.1', publishAddresses: ['192.0.2.1', '2001:db8::/32'] };

function plan(records: IngressRecords, previous?: ProxyPlan): ProxyPlan {
  const result = planProxy(records.map, NODE_ID, previous);
  assert(result !== undefined, 'the node runs a proxy');
  return result;
}

test("does not use HAProxy's HTTP client, which verifies no certificates", () => {
  const records = new IngressRecords({});
  records.putService('web', { host: 'a.test', port: 80, 'forward-auth': 'http://web' });
  const lines = [...renderConfiguration(plan(records), host).values()].join('\n').split('\n');
  // OCSP updates and HAProxy's own ACME support use that client too.
  const uses = lines.filter((line) => /httpclient|ocsp-update|^\s*acme /.test(line));
  expect(uses.map((line) => line.trim())).toEqual(['httpclient.ssl.verify none']);
});

test("removes a visitor's identity headers before it asks the authentication service", () => {
  const records = new IngressRecords({});
  records.putService('web', { host: 'a.test', port: 80, 'forward-auth': 'http://web' });
  const configuration = renderConfiguration(plan(records), host).get(paths.configuration) ?? '';

  const backends = configuration.split(/^backend /m);
  const protectedBackend = backends.find((backend) => backend.includes('lua.authenticate'));
  expect(protectedBackend).toMatch(/del-header .*x\.auth\.request.*lua\.authenticate/s);
});

test('HAProxy accepts every option at its limit', skipUnless(existsSync(HAPROXY), 'requires HAProxy'), async () => {
  const ranges = Array.from({ length: 100 }, (_, index) =>
    index % 2 ? `10.${index}.0.0/16` : `2001:db8:${index}::/48`,
  );
  const records = new IngressRecords({
    HttpsPort: 8443,
    TrustedProxies: ranges,
    ProxyProtocol: true,
    ErrorPage: '{{message}}'.repeat(20).padEnd(24 * 1024, '<'),
  });
  const longest = `*.${['a', 'b', 'c'].map((letter) => letter.repeat(63)).join('.')}.${'d'.repeat(59)}`;
  const options = {
    host: `${longest.slice(2)},${longest}`,
    'redirect-from': Array.from({ length: 20 }, (_, index) => `h${index}${longest.slice(5)}`).join(),
    'strip-path': 'true',
    'basic-auth': 'secret:users',
    port: 65_535,
    path: `/${'~'.repeat(199)}`,
    protocol: 'h2c',
    sticky: 'true',
    timeout: '1h',
    allow: ranges.join(),
    compress: 'true',
    headers: `A: ${'%'.repeat(4_093)}`,
    'max-body': '7p',
    'rate-limit': '1000000/h',
    'forward-auth': `http://web/${'%'.repeat(500)}`,
  };
  const named = Object.entries(options).map(([name, value]) => [`${'n'.repeat(63)}.${name}`, value]);
  records.putService('web', { host: 'a.test', port: 80, tls: 'off', ...Object.fromEntries(named) });
  records.putTask('t1', 'web', '10.0.0.2');
  expect(plan(records).routing.backends).toHaveLength(2);
  const cwd = await mkdtemp(join(tmpdir(), 'ruche-haproxy-'));
  onTestFinished(() => rm(cwd, { recursive: true }));
  await writeFile(join(cwd, paths.defaultCertificate), (await createUntrustedCertificate('a.test')).pem);
  const { routing, servers } = plan(records);
  const users = new Map([['users', [{ name: 'u'.repeat(64), password: '"'.repeat(128), isHashed: false }]]]);
  for (const [path, content] of [
    ...renderConfiguration({ routing: { ...routing, users }, servers }, host),
    [paths.certificateList, ''] as const,
  ])
    await writeFile(join(cwd, path), content);
  const { code, stderr } = await exec(HAPROXY, ['-c', '-f', paths.configuration], { cwd });
  const messages = stderr.split('\n').filter((line) => /ALERT|WARNING/.test(line));
  expect({ code, messages }).toEqual({ code: 0, messages: [] });
});

test('a change of tasks keeps the routing and needs no reload, but a change of a route does', () => {
  const records = new IngressRecords();
  records.putService('web', { host: 'a.test', port: 80 });
  const before = plan(records);
  records.putTask('t1', 'web', '10.0.0.2');
  records.putTask('t2', 'web', '10.0.0.3', false);
  const after = plan(records, before);
  expect(after.routing).toBe(before.routing);
  expect([...after.servers]).toEqual([['web', [{ name: 't1', address: '10.0.0.2' }]]]);
  records.putService('web', { host: 'b.test', port: 80 });
  expect(configurationId(plan(records, after).routing, host)).not.toEqual(configurationId(before.routing, host));
});

test('the configuration does not depend on the order of the records', () => {
  const idOf = (...names: string[]) => {
    const records = new IngressRecords();
    for (const name of names) records.putService(name, { host: `${name}.test,same.test`, port: 80 }, name);
    return configurationId(plan(records).routing, host);
  };
  expect(idOf('a', 'b')).toEqual(idOf('b', 'a'));
});

test.each<Partial<Record<keyof HttpRoute, unknown>>>([
  { Name: 'x\nINJECTED' },
  { Hosts: ['a.test INJECTED'] },
  { Hosts: ['a.test,INJECTED'] },
  { Path: '/ INJECTED' },
  { Port: '80 INJECTED' },
  { Protocol: 'INJECTED' },
  { Redirect: { From: ['a INJECTED'], To: 'a.test' } },
  { Redirect: { From: ['b.test'], To: '%[env(INJECTED)]' } },
  { StripPrefix: "/' INJECTED" },
  { BasicAuth: 'a) INJECTED' },
  { Headers: [{ Name: 'A INJECTED', Value: '' }] },
  { Headers: [{ Name: 'A', Value: 'b\r\nINJECTED: c' }] },
  { MaxBodyBytes: '1 INJECTED' },
  { RateLimit: { Requests: '1 INJECTED', Period: 's' } },
  { RateLimit: { Requests: 1, Period: 'INJECTED' } },
  { ForwardAuth: { Service: 'bad', Port: 80, Path: "/' INJECTED" } },
  { TimeoutMs: '1000 INJECTED' },
  { Allow: ['10.0.0.0/8 INJECTED'] },
])('skips a route with %j and keeps the others', (corruption) => {
  const records = new IngressRecords({ TrustedProxies: ['INJECTED'] });
  records.putService('bad', { host: 'bad.test', port: 80 }, 'evil', corruption as Partial<HttpRoute>);
  records.putService('web', { host: 'a.test', port: 80 });
  records.putTask('t1 INJECTED', 'web', '10.0.0.2');
  const result = plan(records);
  expect([result.skipped, [...result.routing.hosts.keys()]]).toEqual([['bad'], ['a.test']]);
  expect([...renderConfiguration(result, host).values()].join()).not.toContain('INJECTED');
});

test('every label of a route changes the digest, except for the port and the wait, which need no reload', () => {
  const changes = {
    host: 'b.test',
    port: 81,
    path: '/a',
    tls: 'off',
    protocol: 'h2c',
    sticky: 'true',
    timeout: '5s',
    allow: '10.0.0.0/8',
    'redirect-from': 'c.test',
    'strip-path': 'true',
    'basic-auth': 'secret:users',
    maintenance: 'true',
    compress: 'true',
    headers: 'A: b',
    'max-body': '1m',
    'rate-limit': '1/s',
    'forward-auth': 'http://web',
    wait: 'off',
  };
  const labels = Object.keys(labelRegistry).filter((name) => name.startsWith('ruche.http.'));
  expect(Object.keys(routeLabels(changes)).sort()).toEqual(labels.sort());
  const records = new IngressRecords();
  const digestWith = (options: Record<string, string | number>) => {
    records.putService('web', { host: 'a.test', port: 80, ...options });
    const { routing } = planProxy(records.map, NODE_ID) ?? expect.unreachable('no plan');
    return configurationId(routing, { hasIpv6: false, sourceAddress: '10.0.0.1', publishAddresses: [] }).digest;
  };
  const original = digestWith({});
  records.putTask('t1', 'web', '10.0.0.2');
  expect(digestWith({})).toBe(original);
  for (const [name, value] of Object.entries(changes))
    expect(digestWith({ [name]: value }) === original, name).toBe(name === 'port' || name === 'wait');
});
