import { expect, test } from 'vitest';
import { type ServiceSpec, STACK_LABEL } from '../../../model/index.ts';
import { describeReachablePorts, describeSharedCookies, parseBudget } from './previews.ts';

function service(stack: string, key: string, EndpointSpec: NonNullable<ServiceSpec['EndpointSpec']> = {}) {
  return { Spec: { Name: `${stack}_${key}`, Labels: { [STACK_LABEL]: stack }, EndpointSpec } };
}

test('names the published ports of the stack, which its previews can reach', () => {
  const services = [
    service('shop', 'db', { Ports: [{ PublishedPort: 15_432, TargetPort: 5_432 }] }),
    service('shop', 'cache', { Ports: [{ TargetPort: 6_379, PublishMode: 'host' }] }),
    service('shop', 'web'),
    service('blog', 'web'),
  ];
  expect(describeReachablePorts('shop', services)).toContain(': shop_cache (a random port for 6379), shop_db (15432).');
  expect(describeReachablePorts('blog', services)).toBeUndefined();
});

test('a budget needs a unit', () => {
  expect(parseBudget('50g')).toBe(50 * 1024 ** 3);
  for (const text of ['50', '0', 'much']) expect(() => parseBudget(text)).toThrow('with a unit');
});

test.each([
  [undefined, 'staging.example.com'],
  ['previews.example.com', 'staging.example.com'],
  ['previews.example.org', 'www.example.org'],
  ['previews.example.net', undefined],
])('with the domain %s, previews share cookies with %s', (domain, expected) => {
  const hosts = {
    staging: 'staging.example.com',
    blog: 'www.example.org',
    'staging--preview-a': 'a.previews.example.net',
  };
  const services = Object.entries(hosts).map(([stack, host]) => ({
    Spec: { Labels: { [STACK_LABEL]: stack, 'ruche.http.host': host, 'ruche.http.port': '80' } },
  }));
  expect(describeSharedCookies('staging', domain, services)?.match(/cookies of (\S+)/)?.[1]).toBe(expected);
});
