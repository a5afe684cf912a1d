import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { problemsIn, stackOf } from '../../../test/support/compose-model.ts';
import { serviceCase } from '../../../test/support/compose-projects.ts';
import { acceptContainerLabels, exposedPorts } from '../../model/index.ts';

const translate = (keys: string) => stackOf(serviceCase(keys));
const specOf = (keys: string) => translate(keys).services.find(({ key }) => key === 'app')?.spec ?? {};
const refusals = (keys: string) => problemsIn(() => translate(keys)).filter(({ cause }) => cause === 'refused');
const routed = (guard: string) => `labels: {ruche.http.host: admin.test, ruche.http.port: "3000", ${guard}}`;

test.each([
  ['"5432:5432"', '"0.0.0.0:5432:5432"'],
  ['"16379:6379"', '"0.0.0.0:16379:6379"'],
  ['3306', '"0.0.0.0::3306"'],
  ['"11211:11211/udp"', '"0.0.0.0:11211:11211/udp"'],
  ['"21200-21299:11200-11299/udp"', '"0.0.0.0:21200-21299:11200-11299/udp"'],
  ['{target: 27017, published: 27017, mode: host}', 'host_ip: 0.0.0.0'],
])('refuses the database port %s, and prints the line that publishes it', (port, line) => {
  const [refusal, ...others] = refusals(`ports: ["80:80", ${port}]`);
  expect(others).toEqual([]);
  expect(refusal?.key).toBe('services.app.ports[1]');
  expect(refusal?.message).toMatch(/other services do not need it.*ruche port-forward/);
  expect(refusal?.message.endsWith(line), refusal?.message).toBe(true);
});

test.each(['"0.0.0.0:5432:5432"', '"127.0.0.1:5432:5432"', '"[::]:5432:5432"', '"5432:80"'])('accepts %s', (port) => {
  expect(specOf(`ports: [${port}]`).EndpointSpec?.Ports).toHaveLength(1);
});

test.each([
  ['password', 'ruche.http.basic-auth: "secret:users"'],
  ['allowlist', 'ruche.http.allow: 192.0.2.0/24'],
  ['forward authentication', 'ruche.http.forward-auth: "http://auth:80/verify"'],
])('refuses a port that bypasses the %s of a route', (guard, label) => {
  for (const port of ['"23000:3000"', '"8443:443"'])
    expect(refusals(`${routed(label)}\nports: [${port}]`)).toMatchObject([
      { message: expect.stringContaining(`admin.test to everyone, without its ${guard}`) },
    ]);
  for (const port of ['"0.0.0.0:23000:3000"', '"127.0.0.1:23000:3000"', '"2222:22"', '"3000:3000/udp"'])
    expect(specOf(`${routed(label)}\nports: [${port}]`).EndpointSpec?.Ports).toHaveLength(1);
});

test('accepts the port of a route that admits everyone', () => {
  expect(specOf(`${routed('ruche.http.sticky: "true"')}\nports: ["3000:3000"]`).EndpointSpec?.Ports).toHaveLength(1);
});

test('the printed line ends a refusal, and publishes the port that the file asked for', async () => {
  const ports = fc.record({
    published: fc.option(fc.integer({ min: 1, max: 65_535 }), { nil: undefined }),
    target: fc.constantFrom(80, 3000, 3306, 5432, 6379),
  });
  const labels = routed('ruche.http.allow: 192.0.2.0/24');
  const check = fc.property(ports, ({ published, target }) => {
    const [refusal] = refusals(`${labels}\nports: ["${published === undefined ? '' : `${published}:`}${target}"]`);
    const line = refusal?.message.split('write: ').at(-1);
    const spec = acceptContainerLabels(specOf(`${labels}\nports: [${line}]`));
    const port = { Protocol: 'tcp', PublishMode: 'ingress', TargetPort: target, PublishedPort: published };
    expect(exposedPorts(spec).map((exposed) => exposed.port)).toEqual([port]);
  });
  await fc.assert(check, { seed: 1, numRuns: 40 });
});

test('only a port on all IPv6 addresses asks for IPv6 clients', () => {
  const labelOf = (port: string) => specOf(`ports: ["${port}"]`).Labels?.['ruche.ports.ipv6'];
  expect(['[::]:25:25', '0.0.0.0:25:25', '25:25'].map(labelOf)).toEqual(['true', undefined, undefined]);
});
