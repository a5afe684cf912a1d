import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { problemsIn, requestOf, stackOf } from '../../../test/support/compose-model.ts';
import { httpRoutes } from '../../model/index.ts';
import { loadProject } from '../load/project.ts';
import { asPreview } from './preview.ts';
import type { Stack } from './stack.ts';
import { translateProject } from './translate.ts';

type Services = Record<string, object>;

function projectOf(services: Services, domain: unknown = 'shop.test') {
  const complete = Object.entries(services).map(([key, keys]) => [key, { image: 'web', ...keys }]);
  const file = { 'x-ruche': { domain }, services: Object.fromEntries(complete) };
  return { files: { 'compose.yaml': JSON.stringify(file) } };
}

const translate = (services: Services, domain?: unknown) => stackOf(projectOf(services, domain));

function previewOf(services: Services): Stack {
  const request = requestOf(projectOf(services));
  return translateProject(asPreview(loadProject(request), 'pr-1'), request.files);
}

const routesOf = ({ services }: Stack) =>
  services.flatMap(({ key, spec }) =>
    httpRoutes(spec.Labels).map(({ Hosts, Tls, Port }) => `${Hosts} ${Tls} ${key}:${Port}`),
  );

test.each([
  [{ web: { ports: ['80:3000'] } }, ['shop.test default web:3000']],
  [{ web: { ports: ['443:5601'] } }, ['shop.test passthrough web:5601']],
  [{ web: { ports: ['80:8080', '443:8443'] } }, ['shop.test passthrough web:8443', 'shop.test off web:8080']],
  [{ a: { ports: ['80:80'] }, b: { ports: ['443:443'] } }, ['shop.test off a:80', 'shop.test passthrough b:443']],
  [{ web: { ports: ['0.0.0.0:80:80', '[::]:80:80'] } }, ['shop.test default web:80']],
  [{ web: { ports: [{ published: 80, target: 80, mode: 'host' }] } }, ['shop.test default web:80']],
  [
    { web: { ports: ['80:80'], labels: { 'ruche.http.host': 'admin.test', 'ruche.http.port': '81' } } },
    ['admin.test default web:81', 'shop.test default web:80'],
  ],
])('turns the ports of %j into routes', (services, routes) => {
  const stack = translate(services);
  expect(routesOf(stack)).toEqual(routes);
  expect(stack.services.flatMap(({ spec }) => spec.EndpointSpec?.Ports ?? [])).toEqual([]);
  expect(stack.protection).toBeUndefined();
});

test('publishes every other port, and no port that the ingress needs', () => {
  const port = fc.constantFrom('80:80', '443:443', '443:443/udp', '80:80/udp', '8080:80', '8443:443', '25:25');
  const check = (ports: string[]) => {
    const [service] = translate({ web: { ports: [...new Set([...ports, '443:443'])] } }).services;
    const published = (service?.spec.EndpointSpec?.Ports ?? []).map(
      ({ PublishedPort, TargetPort, Protocol }) => `${PublishedPort}:${TargetPort}${Protocol === 'udp' ? '/udp' : ''}`,
    );
    expect(published.sort()).toEqual(ports.filter((each) => each !== '80:80' && !each.startsWith('443:')).sort());
  };
  fc.assert(fc.property(fc.uniqueArray(port), check), { seed: 1, numRuns: 30 });
});

test('takes several domains, and says that it leaves out UDP port 443', () => {
  const stack = translate({ web: { ports: ['443:443', '443:443/udp'] } }, ['Shop.test', '*.shop.test']);
  expect(routesOf(stack)).toEqual(['shop.test,*.shop.test passthrough web:443']);
  expect(stack.notes.filter(({ level }) => level === 'notice')).toMatchObject([
    { message: expect.stringContaining('UDP') },
  ]);
});

test('applies an allowlist to both ports', () => {
  const [service] = translate({
    web: { ports: ['80:80', '443:443'], labels: { 'ruche.http.allow': '192.0.2.7' } },
  }).services;
  expect(httpRoutes(service?.spec.Labels).map(({ Allow }) => Allow)).toEqual([['192.0.2.7/32'], ['192.0.2.7/32']]);
});

test.each([[['80:80']], [['80:80', '443:443']]])('does not let %j bypass the guard of another route', (ports) => {
  const admin = { 'ruche.http.host': 'admin.test', 'ruche.http.port': '80', 'ruche.http.allow': '192.0.2.7' };
  const withAdmin = (labels: object) => translate({ web: { ports, labels: { ...admin, ...labels } } });
  const [problem] = problemsIn(() => withAdmin({}));
  expect(problem?.message).toContain('the pages of admin.test without their allowlist');
  const [label = ''] = problem?.message.match(/ruche\.http\.[\w.-]+/) ?? [];
  expect(routesOf(withAdmin({ [label]: 'off' }))).toHaveLength(ports.length + 1);
  expect(routesOf(withAdmin({ 'ruche.http.domain.allow': '192.0.2.7' }))).toHaveLength(ports.length + 1);
});

test('lets another route guard a path of the domain', () => {
  const labels = { host: 'shop.test', path: '/admin', port: '80', allow: '192.0.2.7' };
  const admin = Object.entries(labels).map(([name, value]) => `ruche.http.admin.${name}=${value}`);
  expect(routesOf(translate({ web: { ports: ['80:80'], labels: admin } }))).toHaveLength(2);
});

const withLabels = (labels: object) => ({ web: { ports: ['443:443'], labels } });

test.each([
  [{ web: { ports: ['8080:80'] } }, 'shop.test', /no enabled service publishes port 80 or 443/],
  [{ web: { ports: ['80:80'] } }, 'https://shop.test', /without a scheme/],
  [{ web: { ports: ['127.0.0.1:80:80'] } }, 'shop.test', /to everyone, and not only on 127\.0\.0\.1/],
  [{ a: { ports: ['80:80'] }, b: { ports: ['80:80'] } }, 'shop.test', /the service a also publishes port 80/],
  [withLabels({ 'ruche.http.rate-limit': '5/s' }), 'shop.test', /rate-limit cannot take effect/],
  [withLabels({ 'ruche.http.forward-auth': 'http://web:81/' }), 'shop.test', /forward-auth cannot take effect/],
  [withLabels({ 'ruche.http.tls': 'acme' }), 'shop.test', /remove the label ruche\.http\.tls, or this port/],
])('refuses %j with the domain %j', (services, domain, message) => {
  expect(problemsIn(() => translate(services, domain))).toMatchObject([{ message: expect.stringMatching(message) }]);
});

test('gives a preview its own name, but no route to a port on one address', () => {
  const routes = routesOf(previewOf({ web: { ports: ['80:80', '443:443'] } }));
  expect(routes).toEqual(['pr-1.shop.test passthrough web:443', 'pr-1.shop.test off web:80']);
  expect(routesOf(previewOf({ web: { ports: ['127.0.0.1:80:80'] } }))).toEqual([]);
});
