import { request } from 'node:http';
import { createServer } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { apiCall } from '../../support/api-call.ts';
import { waitFor } from '../../support/command.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { openRaw, requestRaw } from '../../support/raw-client.ts';
import { startService } from '../../support/services.ts';

let fixture: DaemonFixture;
beforeAll(async () => {
  fixture = await createDaemonFixture('embedded');
  await fixture.daemon.initSwarm();
});
afterAll(() => fixture?.dispose());

const spec = (extra: object = {}) => ({
  Name: 'x',
  TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' } },
  Mode: { Replicated: { Replicas: 0 } },
  ...extra,
});

const sendRaw = (text: string) => requestRaw(fixture.daemon.socket, text);

async function expectStillServing(): Promise<void> {
  expect((await fixture.daemon.get('/services')).status).toBe(200);
}

/** A container spec with an unimplemented mount type. */
const withMount = { Image: 'busybox:latest', Mounts: [{ Type: 'cluster', Source: 'v', Target: '/v' }] };

describe.each(['a b', '-', '..', 'a/b', 'a%zz', 'a\0b', 'a\nb', 'ä', 'A:@', 'x'.repeat(5000)])(
  'names like %#',
  (Name) => {
    const query = encodeURIComponent(Name);

    test('never cause a server error', async () => {
      const { socket } = fixture.daemon;
      const container = { Image: 'busybox', Cmd: ['true'] };
      const created = await apiCall(socket, 'POST', '/containers/create', container);
      const { Id } = created.body as { Id: string };
      const withHostConfig = (HostConfig: object) => ({ ...container, HostConfig });
      const requests: readonly (readonly [string, string, unknown?])[] = [
        ['POST', `/containers/create?name=${query}`, container],
        ['POST', '/containers/create', { Image: Name }],
        ['POST', '/containers/create', withHostConfig({ Mounts: [{ Type: 'volume', Source: Name, Target: '/v' }] })],
        ['POST', '/containers/create', withHostConfig({ Binds: [`${Name}:/v`] })],
        ['POST', '/containers/create', withHostConfig({ VolumesFrom: [Name] })],
        ['POST', `/containers/${Id}/rename?name=${query}`],
        ['POST', `/commit?container=${Id}&repo=${query}`],
        ['POST', '/volumes/create', { Name }],
        ['POST', '/networks/create', { Name }],
        ['POST', '/networks/create', { Name, Driver: 'overlay' }],
        ['POST', '/networks/create', { Name, ConfigOnly: true }],
        ['POST', '/services/create', spec({ Name })],
        ['POST', '/secrets/create', { Name, Data: 'eA==' }],
        ['POST', '/configs/create', { Name, Data: 'eA==' }],
        ['POST', `/images/busybox/tag?repo=${query}`],
        ['POST', `/images/busybox/tag?repo=x&tag=${query}`],
        ['POST', `/images/create?fromSrc=-&repo=${query}`],
        ['POST', `/build?t=${query}`],
        ['GET', `/images/get?names=${query}`],
        ...['containers', 'images', 'exec'].map((kind) => ['GET', `/${kind}/${query}/json`] as const),
        ...['containers', 'images', 'volumes', 'networks', 'services', 'secrets', 'configs', 'nodes'].map(
          (kind) => ['DELETE', `/${kind}/${query}`] as const,
        ),
      ];
      const failures: string[] = [];
      for (const [method, path, body] of requests) {
        const response = await apiCall(socket, method, path, body);
        if (response.status >= 500)
          failures.push(`${method} ${path.slice(0, 40)}: ${JSON.stringify(response.body).slice(0, 200)}`);
      }
      expect([created.status, failures]).toEqual([201, []]);
    });
  },
);

describe('requests', () => {
  test.each([
    ['malformed JSON', '{"Name":', 400],
    ['an array instead of an object', '[]', 400],
    ['a string instead of a number', JSON.stringify(spec({ Mode: { Replicated: { Replicas: 'many' } } })), 400],
    ['trailing data after the JSON document', `${JSON.stringify(spec())}}`, 400],
    ['an invalid name', JSON.stringify(spec({ Name: 'a..b' })), 400],
    ['a spec without an image', JSON.stringify(spec({ TaskTemplate: { ContainerSpec: {} } })), 400],
    ['an unimplemented mount type', JSON.stringify(spec({ TaskTemplate: { ContainerSpec: withMount } })), 501],
  ])('rejects %s with an error response', async (_description, body, status) => {
    const headers = `POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Type: application/json\r\nContent-Length: ${Buffer.byteLength(body)}`;
    const response = await sendRaw(`${headers}\r\n\r\n${body}`);
    expect(response).toMatch(new RegExp(`^HTTP/1.1 ${status} `));
    await expectStillServing();
  });

  test('rejects an oversized body before reading it', async () => {
    const response = await sendRaw('POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Length: 999999999999\r\n\r\n');
    expect(response).toMatch(/^HTTP\/1.1 (400|413) /);
    await expectStillServing();
  });

  test('a truncated body creates nothing', async () => {
    const { socket, disconnect, closed } = openRaw(fixture.daemon.socket);
    socket.write('POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Length: 500\r\n\r\n{"Name":"half"', disconnect);
    await closed;
    expect((await fixture.daemon.get('/services/half')).status).toBe(404);
  });

  test('rejects a request that is not HTTP', async () => {
    expect(await sendRaw('\x16\x03\x01\x02\x00 hello\r\n\r\n')).toMatch(/^HTTP\/1.1 400 /);
    await expectStillServing();
  });

  test('rejects JSON nested deeply enough to overflow the stack', async () => {
    const deep = `{"Name":${'['.repeat(100_000)}${']'.repeat(100_000)}}`;
    const { status } = await fixture.daemon.call('POST', '/services/create', JSON.parse('{}'));
    expect(status).toBe(400);
    const headers = `POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Type: application/json\r\nContent-Length: ${deep.length}`;
    expect(await sendRaw(`${headers}\r\n\r\n${deep}`)).toMatch(/^HTTP\/1.1 400 /);
    await expectStillServing();
  });
});

describe('registries', () => {
  test('reports an unreachable registry in both the pull output and the task error', async () => {
    const pulled = await fixture.daemon.docker(['pull', 'localhost:1/nosuch:1']);
    expect(pulled.status).not.toBe(0);
    expect(pulled.stderr).toContain('localhost:1');
    await fixture.daemon.dockerOk([
      'service',
      'create',
      '--detach',
      '-q',
      '--no-resolve-image',
      '--name',
      'down',
      'localhost:1/nosuch:1',
    ]);
    await waitFor('the task reports the pull error', async () =>
      (await fixture.daemon.dockerOk(['service', 'ps', '--no-trunc', 'down'])).includes('nosuch'),
    );
    await fixture.daemon.dockerOk(['service', 'rm', 'down']);
  });

  test('a pull from an unresponsive registry can be canceled', async () => {
    const silent = createServer(() => undefined);
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
    const { port } = silent.address() as { port: number };
    const pull = request({
      socketPath: fixture.daemon.socket,
      method: 'POST',
      path: `/images/create?fromImage=127.0.0.1:${port}/a&tag=1`,
    });
    pull.on('error', () => undefined);
    pull.end();
    await expectStillServing();
    pull.destroy();
    silent.close();
    await expectStillServing();
  });
});

test('the daemon still runs services after all the invalid input', async () => {
  await startService(fixture.daemon, 'after');
  await fixture.daemon.dockerOk(['service', 'rm', 'after']);
  expect(fixture.daemon.output).not.toContain('"level":"fatal"');
});
