// Settings that ordinary Compose files have.
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { problemsIn, stackOf } from '../../../test/support/compose-model.ts';
import { serviceCase } from '../../../test/support/compose-projects.ts';
import { isRouteHost, labelValue, parseRouteHost } from '../../model/index.ts';

const serviceOf = (keys: string) =>
  stackOf(serviceCase(keys)).services.find(({ key }) => key === 'app') ?? expect.unreachable();
const messages = (keys: string) => problemsIn(() => serviceOf(keys)).map(({ message }) => message);

test.each(['\n', '\r\n', '\r'])('reads files whose lines end with %j', (end) => {
  const files = {
    'compose.yaml': ['services:', '  app:', '    image: app', '    env_file: [a.env, {path: b.env, format: raw}]'],
    'a.env': ['A=1', '# comment', 'B="two', 'lines"', ''],
    'b.env': ['C=3', 'D=4', ''],
  };
  const saved = Object.fromEntries(Object.entries(files).map(([name, lines]) => [name, lines.join(end)]));
  const [app] = stackOf({ files: saved }).services;
  expect(app?.spec.TaskTemplate?.ContainerSpec?.Env).toEqual(['A=1', 'B=two\nlines', 'C=3', 'D=4']);
});

test.each([
  ['name:\u00a0shop\nservices: {app: {image: app}}', 'no-break space'],
  ['```yaml\nservices: {app: {image: app}}\n```', 'code fence'],
])('names what %j has kept from a web page', (text, cause) => {
  const [problem] = problemsIn(() => stackOf({ files: { 'compose.yaml': text } }));
  expect(problem?.message).toContain(cause);
});

function withBridgeOption(option: string, value: string) {
  const networks = { default: { driver: 'bridge', driver_opts: { [`com.docker.network.${option}`]: value } } };
  return stackOf({ files: { 'compose.yaml': JSON.stringify({ services: { app: { image: 'app' } }, networks }) } });
}

test.each([
  ['enable_ipv6', 'false'],
  ['bridge.name', 'br0'],
  ['bridge.enable_icc', 'true'],
  ['bridge.enable_ip_masquerade', '1'],
  ['bridge.host_binding_ipv4', '0.0.0.0'],
])('drops the harmless bridge option %s=%s', (option, value) => {
  const [network] = withBridgeOption(option, value).networks;
  expect(network).toMatchObject({ spec: { Driver: 'overlay' } });
  expect(network).not.toHaveProperty('spec.Options');
});

test.each([
  ['bridge.enable_icc', 'false', 'separate networks'],
  ['bridge.enable_ip_masquerade', 'false', 'internal: true'],
  ['bridge.host_binding_ipv4', '127.0.0.1', 'ports'],
])('rejects the bridge option %s=%s, which protects something', (option, value, advice) => {
  expect(problemsIn(() => withBridgeOption(option, value))).toMatchObject([
    { message: expect.stringContaining(advice) },
  ]);
});

const job = (zone: string, labels: string) =>
  `environment: {TZ: "${zone}"}\ndeploy: {mode: replicated-job}\nlabels: {${labels}}`;
const DAILY = 'ruche.cron.schedule: "0 9 * * *"';

test('a scheduled job whose TZ is not UTC must name the zone of its schedule', () => {
  expect(messages(job('Asia/Tokyo', DAILY))).toEqual([expect.stringContaining('ruche.cron.timezone: Asia/Tokyo')]);
  const accepted = [
    job('Asia/Tokyo', `${DAILY}, ruche.cron.timezone: UTC`),
    job('Asia/Tokyo', 'ruche.cron.schedule: "CRON_TZ=Asia/Tokyo 0 9 * * *"'),
    job('Etc/UTC', DAILY),
    job('', DAILY),
  ];
  for (const keys of accepted) expect(serviceOf(keys).spec.Mode).toHaveProperty('ReplicatedJob');
});

test('refuses an abbreviation that stands for several time zones', () => {
  expect(messages(job('', `${DAILY}, ruche.cron.timezone: BST`))).toEqual([expect.stringContaining('Asia/Dhaka')]);
  expect(messages(job('', 'ruche.cron.schedule: "CRON_TZ=IST @daily"'))).toEqual([expect.stringContaining('several')]);
  expect(messages(job('EST', DAILY))).toEqual([expect.stringContaining('name the zone in full')]);
});

test('a route serves host names with capitals and accents as a browser sends them', async () => {
  const { spec } = serviceOf('labels: {ruche.http.host: "Shop.Example.com, *.Bücher.example", ruche.http.port: "80"}');
  expect(labelValue(spec, 'ruche.http.host')).toEqual(['shop.example.com', '*.xn--bcher-kva.example']);
  for (const text of ['A.test:80', 'A.test/', 'u@A.test', '%41.test', '\uff0a.test', '\uff11.2.3.4', 'A b.test'])
    expect(parseRouteHost(text), text).toBeUndefined();
  await fc.assert(
    fc.property(fc.string({ unit: 'grapheme' }), (text) => {
      const host = parseRouteHost(`${text}.test`);
      expect(host === undefined || isRouteHost(host)).toBe(true);
    }),
  );
});

test('accepts a duration of a year', () => {
  const { spec } = serviceOf('healthcheck: {test: "true", interval: 365d}');
  expect(Number(spec.TaskTemplate?.ContainerSpec?.Healthcheck?.Interval)).toBe(365 * 86_400e9);
});
