import { expect, test } from 'vitest';
import { ComposeWorld } from '../../../../test/support/control/compose-world.ts';
import { routeLabels } from '../../../../test/support/ingress/records.ts';
import { httpRoutes, routeTarget, serviceKind } from '../../../model/index.ts';
import { unrestrictedCaller } from '../../stacks/deployment/plan/inputs.ts';
import { desiredCertificate } from './certificate-sources.ts';
import { findHostConflict } from './hosts.ts';

const HOST = 'shop.test';
const top = { 'x-ruche': { domain: HOST } };
const proxy = { ports: ['443:443'] };
const routed = (options: object) => ({ labels: routeLabels({ host: HOST, port: 80, ...options }) });

test('the cluster orders no certificate for the name, and no other stack can have it', () => {
  const world = new ComposeWorld();
  world.up({ proxy: { ports: ['80:80', '443:443'] } }, { top });
  expect(desiredCertificate(world.view, HOST)).toBeUndefined();
  const Labels = { ...routeLabels({ host: HOST, port: 80, path: '/a' }), 'com.docker.stack.namespace': 'other' };
  expect(findHostConflict(world.view, { Labels })?.code).toBe('host-in-other-stack');
  expect([...(serviceKind.features?.(world.named('proxy')) ?? [])]).toMatchObject([{ name: 'TLS passthrough' }]);
});

test.each([
  [{ path: '/api' }, /the route shop\.test\/api would get no HTTPS request/],
  [{ path: '/api', tls: 'off', allow: '192.0.2.7' }, /the allowlist of the route shop\.test\/api would not apply/],
])('refuses the route %j of another service, in a deployment and by hand', (options, message) => {
  const world = new ComposeWorld();
  expect(() => world.up({ proxy, api: routed(options) }, { top })).toThrow(message);
  world.up({ proxy, api: {} }, { top });
  const { labels } = routed(options);
  expect(() => world.updateByHand('api', (spec) => ({ ...spec, Labels: { ...spec.Labels, ...labels } }))).toThrow(
    message,
  );
});

test.each(['/', '/admin'])('does not take over the guarded path %s without the value off', (path) => {
  const world = new ComposeWorld();
  world.up({ web: routed({ path, allow: '192.0.2.7' }) });
  expect(() => world.up({ web: {}, proxy }, { top })).toThrow(/would lose its allowlist/);
  world.up({ web: {}, proxy: { ...proxy, labels: { 'ruche.http.allow': 'off' } } }, { top });
});

test('the refusal of the ports prints the line, instead of advising an address or a privilege', () => {
  const world = new ComposeWorld();
  world.changeSettings({ Labels: { 'ruche.ingress.enabled': 'true' } });
  world.up({ proxy }, { top });
  const line = 'x-ruche: {domain: example.com}';
  expect(() => world.plan({ proxy })).toThrow(line);
  const authorizeRevision = () => expect.unreachable('an operator would be told to ask for port:443');
  expect(() => world.plan({ proxy }, {}, { ...unrestrictedCaller(), authorizeRevision })).toThrow(line);
});

test('a task gets no TLS on a port for plain HTTP, and the reverse', () => {
  const plain = httpRoutes(routed({}).labels);
  const unopened = httpRoutes(routed({ tls: 'passthrough' }).labels);
  expect(unopened.map((route) => routeTarget(route, plain))).toEqual([undefined]);
  expect(plain.map((route) => routeTarget(route, unopened))).toEqual([undefined]);
});
