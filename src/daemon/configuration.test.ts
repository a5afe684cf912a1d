import { describe, expect, test } from 'vitest';
import { parseConfiguration, readConfiguration } from './configuration.ts';

describe('configuration', () => {
  test('an empty file gives the defaults', () => {
    const defaults = parseConfiguration('{}', 'f');
    expect(defaults).toMatchObject({
      socket: '/run/ruche/ruche.sock',
      engine: 'embedded',
      listen: [],
      tlsVerify: false,
      metricsAddress: '',
    });
  });

  test('applies the keys that are set and keeps the other defaults', () => {
    const set = parseConfiguration('{"engine":"docker","labels":["zone=a"]}', 'f');
    expect(set).toMatchObject({ engine: 'docker', labels: ['zone=a'], group: 'ruche' });
    const node = { hostname: 'node_2.example', offerCpus: 1.5, offerMemoryBytes: 4_294_967_296 };
    expect(parseConfiguration(JSON.stringify(node), 'f')).toMatchObject(node);
  });

  test.each([
    ['{', 'failed to read configuration file f'],
    ['[]', 'a JSON object'],
    ['{"engine":"podman"}', '"engine" must be one of embedded, docker'],
    ['{"socket":"ruche.sock"}', '"socket" must be an absolute path'],
    ['{"engine":"docker","taskRuntime":"crun"}', '"taskRuntime" must be left out when "engine" is "docker"'],
    ['{"labels":[1]}', '"labels" must be a list of labels'],
    ['{"state-directory":"/x"}', 'did you mean "stateDirectory"?'],
    ['{"hostname":"node 2"}', '"hostname" must be a hostname'],
    ['{"hostname":"-node"}', '"hostname" must be a hostname'],
    ['{"offerCpus":-1}', '"offerCpus" must be a number of CPUs, or 0 for all'],
    ['{"offerMemoryBytes":1.5}', '"offerMemoryBytes" must be a whole number of bytes'],
    ['{"sockt":"/x"}', 'did you mean "socket"?'],
    ['{"__proto__":1}', 'unknown key'],
    ['{"listen":["10.0.0.1"]}', '"listen" must be a list of addresses such as "127.0.0.1:2376", not ["10.0.0.1"]'],
    ['{"listen":["10.0.0.1:65536"]}', '"listen" must be'],
    [
      '{"metricsAddress":"10.0.0.1"}',
      '"metricsAddress" must be an address such as "127.0.0.1:9323", or a loopback port',
    ],
    ['{"tlsVerify":true,"tlsCa":"/ca","tlsCert":"/cert"}', '"tlsKey" must be the path of a PEM file'],
  ])('rejects %s with the message: %s', (text, message) => {
    expect(() => parseConfiguration(text, 'f')).toThrow(message);
  });

  test('reports all problems in the file and the flags together', () => {
    const parse = () =>
      parseConfiguration('{"sockt":"/x","engine":"podman","labels":[1],"listen":["10.0.0.1:2376"]}', 'f', {
        stateDirectory: { flag: '--state', value: 'state' },
      });
    expect(parse).toThrow(expect.objectContaining({ code: 'configuration-problems' }));
    for (const fragment of [
      'did you mean "socket"?',
      'not "podman"',
      'not [1]',
      '--state must be an absolute path, not "state"',
      'refusing to serve the API on tcp://10.0.0.1:2376 without TLS',
    ])
      expect(parse).toThrow(fragment);
  });

  test.each([
    ['{"listen":["127.0.0.1:2376"]}', 'listener-insecure'],
    ['{"listen":["10.0.0.1:2376"],"insecureLoopback":true}', 'listener-not-loopback'],
    ['{"listen":["10.0.0.1:2376"],"tlsVerify":"yes"}', 'configuration-value-invalid'],
    ['{"listen":["10.0.0.1:2376"],"tlsVerify":true}', 'configuration-problems'],
  ])('rejects %s with the code %s', (text, code) => {
    expect(() => parseConfiguration(text, 'f')).toThrow(expect.objectContaining({ code }));
  });

  test('a flag overrides the file', () => {
    const flags = { engine: { flag: '--engine', value: 'docker' } };
    expect(parseConfiguration('{"engine":"embedded"}', 'f', flags).engine).toBe('docker');
  });

  test('an explicitly named file must exist', async () => {
    await expect(readConfiguration('/nonexistent/ruche.json')).rejects.toMatchObject({
      code: 'configuration-unreadable',
    });
  });
});

test.for<[object, string]>([
  [{ logDriver: 'gelf' }, 'requires the log option gelf-address'],
  [{ logOptions: { 'max-file': 3 } }, 'an object of strings'],
  [{ logOptions: { 'syslog-address': 'tcp://a' } }, 'the json-file driver supports'],
  [{ engine: 'docker', logDriver: 'syslog' }, "the Docker Engine's daemon.json"],
])('rejects the log defaults %j', ([settings, reason]) => {
  expect(() => parseConfiguration(JSON.stringify(settings), 'f')).toThrow(reason);
});
