import { request } from 'node:http';
import { createServer } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { until } from '../../support/command.ts';
import { type Bed, makeBed } from '../../support/engines.ts';
import { askRaw, openRaw } from '../../support/raw-client.ts';
import { startService } from '../../support/services.ts';

let bed: Bed;
beforeAll(async () => {
  bed = await makeBed('embedded');
  await bed.daemon.initSwarm();
});
afterAll(() => bed?.dispose());

const spec = (extra: object = {}) => ({
  Name: 'x',
  TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' } },
  Mode: { Replicated: { Replicas: 0 } },
  ...extra,
});

const ask = (text: string) => askRaw(bed.daemon.socket, text);

async function stillServes(): Promise<void> {
  expect((await bed.daemon.get('/services')).status).toBe(200);
}

/** Of a kind that is not built. */
const withMount = { Image: 'busybox:latest', Mounts: [{ Type: 'cluster', Source: 'v', Target: '/v' }] };

describe('requests', () => {
  test.each([
    ['broken JSON', '{"Name":', 400],
    ['a list for an object', '[]', 400],
    ['a text for a number', JSON.stringify(spec({ Mode: { Replicated: { Replicas: 'many' } } })), 400],
    ['content after the document', `${JSON.stringify(spec())}}`, 400],
    ['a bad name', JSON.stringify(spec({ Name: 'a..b' })), 400],
    ['no image', JSON.stringify(spec({ TaskTemplate: { ContainerSpec: {} } })), 400],
    ['a field that has no effect yet', JSON.stringify(spec({ TaskTemplate: { ContainerSpec: withMount } })), 501],
  ])('%s is answered with words', async (_what, body, status) => {
    const headers = `POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Type: application/json\r\nContent-Length: ${Buffer.byteLength(body)}`;
    const answer = await ask(`${headers}\r\n\r\n${body}`);
    expect(answer).toMatch(new RegExp(`^HTTP/1.1 ${status} `));
    await stillServes();
  });

  test('a body above the limit is refused before it is read', async () => {
    const answer = await ask('POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Length: 999999999999\r\n\r\n');
    expect(answer).toMatch(/^HTTP\/1.1 (400|413) /);
    await stillServes();
  });

  test('a body that is cut off leaves nothing behind', async () => {
    const { socket, hangUp, closed } = openRaw(bed.daemon.socket);
    socket.write('POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Length: 500\r\n\r\n{"Name":"half"', hangUp);
    await closed;
    expect((await bed.daemon.get('/services/half')).status).toBe(404);
  });

  test('what is not HTTP is refused', async () => {
    expect(await ask('\x16\x03\x01\x02\x00 hello\r\n\r\n')).toMatch(/^HTTP\/1.1 400 /);
    await stillServes();
  });

  test('depth that would overflow a stack is refused', async () => {
    const deep = `{"Name":${'['.repeat(100_000)}${']'.repeat(100_000)}}`;
    const { status } = await bed.daemon.call('POST', '/services/create', JSON.parse('{}'));
    expect(status).toBe(400);
    const headers = `POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Type: application/json\r\nContent-Length: ${deep.length}`;
    expect(await ask(`${headers}\r\n\r\n${deep}`)).toMatch(/^HTTP\/1.1 400 /);
    await stillServes();
  });
});

describe('registries', () => {
  test('a registry that is down is said, at the command and on the task', async () => {
    const pulled = await bed.daemon.docker(['pull', 'localhost:1/nosuch:1']);
    expect(pulled.status).not.toBe(0);
    expect(pulled.stderr).toContain('localhost:1');
    await bed.daemon.dockerOk([
      'service',
      'create',
      '--detach',
      '-q',
      '--no-resolve-image',
      '--name',
      'down',
      'localhost:1/nosuch:1',
    ]);
    await until('the task says why', async () =>
      (await bed.daemon.dockerOk(['service', 'ps', '--no-trunc', 'down'])).includes('nosuch'),
    );
    await bed.daemon.dockerOk(['service', 'rm', 'down']);
  });

  test('a registry that accepts and says nothing can be interrupted', async () => {
    const silent = createServer(() => undefined);
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
    const { port } = silent.address() as { port: number };
    const pull = request({
      socketPath: bed.daemon.socket,
      method: 'POST',
      path: `/images/create?fromImage=127.0.0.1:${port}/a&tag=1`,
    });
    pull.on('error', () => undefined);
    pull.end();
    await stillServes();
    pull.destroy();
    silent.close();
    await stillServes();
  });
});

test('after all of it the daemon runs services as before', async () => {
  await startService(bed.daemon, 'after');
  await bed.daemon.dockerOk(['service', 'rm', 'after']);
  expect(bed.daemon.output).not.toContain('"level":"fatal"');
});
