import { readFile } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { waitFor } from '../../support/command.ts';
import { mainThreadCpuMs } from '../../support/cpu-time.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { openRaw, openStalledReader, type RawClient, requestRaw } from '../../support/raw-client.ts';
import { startService } from '../../support/services.ts';

/** The most CPU time that the daemon may spend on an attack while another client waits, in milliseconds. */
const MAX_BUSY_MS = 1_000;
/** More connections than the daemon keeps open. */
const CONNECTIONS = 5_000;
/**
 * The maximum growth of the daemon's memory during an attack. It allows for a few thousand sockets and a couple of
 * queues.
 */
const MAX_GROWTH_BYTES = 200 * 1024 * 1024;
/** Far more output than the socket buffers and the daemon's buffers can hold. */
const UNREAD_OUTPUT_BYTES = 300_000_000;

let fixture: DaemonFixture;
let slowRequests: { readonly head: RawClient; readonly body: RawClient; readonly timer: NodeJS.Timeout };
beforeAll(async () => {
  fixture = await createDaemonFixture('embedded');
  await fixture.daemon.initSwarm();
});
afterAll(async () => {
  clearInterval(slowRequests?.timer);
  await fixture?.dispose();
});

/**
 * Starts two requests that never finish: one sends its headers a byte at a time, the other its body. They run during
 * the other tests.
 */
function startSlowRequests() {
  const { socket } = fixture.daemon;
  const head = openRaw(socket, 'GET /services HTTP/1.1\r\nHost: d\r\nX-Slow: ');
  const body = openRaw(socket, 'POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Length: 100000\r\n\r\n{');
  const timer = setInterval(() => {
    for (const client of [head, body]) if (client.socket.writable) client.socket.write(' ');
  }, 100);
  return { head, body, timer };
}

/** Asserts that a client on a new connection, such as the CLI, gets a timely response. */
async function expectResponsive(): Promise<void> {
  const busyMs = await mainThreadCpuMs(fixture.daemon.pid, async () => {
    expect(await requestRaw(fixture.daemon.socket, 'GET /services HTTP/1.1\r\nHost: d\r\n\r\n')).toMatch(
      /^HTTP\/1.1 200 /,
    );
  });
  expect(busyMs).toBeLessThan(MAX_BUSY_MS);
}

async function residentBytes(): Promise<number> {
  const status = await readFile(`/proc/${fixture.daemon.pid}/status`, 'utf8');
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1]) * 1024;
}

/** Runs an attack and asserts that the daemon's memory stays bounded and that it still serves other clients. */
async function expectBoundedImpact(attack: () => Promise<void>): Promise<void> {
  const before = await residentBytes();
  await attack();
  await expectResponsive();
  expect((await residentBytes()) - before).toBeLessThan(MAX_GROWTH_BYTES);
}

describe('connections', () => {
  test(`serves other clients and keeps an event stream open despite ${CONNECTIONS} idle or half-sent connections`, async () => {
    const follower = openRaw(fixture.daemon.socket, 'GET /events HTTP/1.1\r\nHost: d\r\n\r\n');
    await waitFor('the event stream has started', async () => follower.received().startsWith('HTTP/1.1 200'));
    const opened: Socket[] = [];
    try {
      await expectBoundedImpact(async () => {
        for (let i = 0; i < CONNECTIONS; i++) {
          const socket = await openConnection(fixture.daemon.socket);
          if (i % 2 === 1) socket.write('POST /services/create HTTP/1.1\r\nHost: d\r\n');
          opened.push(socket);
          if (i % 500 === 0) await expectResponsive();
        }
        await expectResponsive();
      });
    } finally {
      for (const socket of opened) socket.destroy();
    }
    await fixture.daemon.call('POST', '/services/create', { ...idleServiceSpec('after-flood') });
    await waitFor('the event stream reports the new service', async () => follower.received().includes('after-flood'));
    follower.disconnect();
  });

  test('responds to pipelined requests in order', async () => {
    const request = (path: string, extraHeaders = '') => `GET ${path} HTTP/1.1\r\nHost: d\r\n${extraHeaders}\r\n`;
    const client = openRaw(
      fixture.daemon.socket,
      request('/_ping') + request('/nosuch') + request('/services', 'Connection: close\r\n'),
    );
    expect((await client.closed).match(/HTTP\/1\.1 \d+/g)).toEqual(['HTTP/1.1 200', 'HTTP/1.1 404', 'HTTP/1.1 200']);
  });
});

/** Opens a connection and resolves once it is established. */
function openConnection(path: string): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect(path);
    socket.once('error', reject);
    socket.once('connect', () => {
      socket.off('error', reject).on('error', () => undefined); // The daemon is expected to drop excess connections.
      resolve(socket);
    });
  });
}

const idleServiceSpec = (name: string, spec: object = {}) => ({
  Name: name,
  TaskTemplate: { ContainerSpec: { Image: 'busybox:latest', ...spec } },
  Mode: { Replicated: { Replicas: 0 } },
});

describe('request headers and bodies', () => {
  beforeAll(() => {
    slowRequests = startSlowRequests();
  });

  test.each([
    ['rejects a 1 MB header', `X: ${'x'.repeat(1_000_000)}\r\n`, 431],
    ['rejects 10,000 headers', 'X: x\r\n'.repeat(10_000), 431],
    [
      'rejects Content-Length combined with Transfer-Encoding',
      'Content-Length: 5\r\nTransfer-Encoding: chunked\r\n',
      400,
    ],
    ['rejects conflicting Content-Length headers', 'Content-Length: 5\r\nContent-Length: 6\r\n', 400],
    ['rejects a negative Content-Length', 'Content-Length: -1\r\n', 400],
    ['rejects a header without a name', ': x\r\n', 400],
    ['rejects a folded header', 'X: a\r\n b\r\n', 400],
  ])('%s', async (_title, headers, status) => {
    const response = await requestRaw(
      fixture.daemon.socket,
      `POST /services/create HTTP/1.1\r\nHost: d\r\n${headers}\r\n`,
    );
    expect(response).toMatch(new RegExp(`^HTTP/1.1 ${status} `));
    await expectResponsive();
  });

  test('rejects malformed chunked encoding', async () => {
    const head = 'POST /services/create HTTP/1.1\r\nHost: d\r\nTransfer-Encoding: chunked\r\n\r\n';
    expect(await requestRaw(fixture.daemon.socket, `${head}zz\r\n`)).toMatch(/^HTTP\/1.1 400 /);
    await expectResponsive();
  });

  test('repeatedly rejects a 10 MB spec as too large without retaining it', async () => {
    const huge = idleServiceSpec('huge', {
      Env: Array.from({ length: 100 }, (_, i) => `A${i}=${'x'.repeat(100_000)}`),
    });
    await expectBoundedImpact(async () => {
      for (let i = 0; i < 20; i++) {
        const { status, body } = await fixture.daemon.call('POST', '/services/create', huge);
        expect([status, body]).toEqual([400, { message: expect.stringContaining('too large') }]);
      }
    });
    expect((await fixture.daemon.get('/services/huge')).status).toBe(404);
  });

  test.each([
    ['GET', '/containers/..%2f..%2fswarm/json'],
    ['GET', '/containers/%2e%2e/json'],
    ['GET', '/images/..%2f..%2f..%2fetc%2fpasswd/json'],
    ['GET', '/exec/..%2f..%2fcontainers/json'],
    ['GET', '/services/..%2f..'],
    ['GET', '/tasks/%00'],
    ['DELETE', '/images/..%2f..%2f..%2fetc'],
    ['DELETE', '/containers/..%2f..%2f?force=1'],
    ['DELETE', '/services/..%2f..%2f'],
    ['GET', '/%'],
    ['GET', '/services/%ff%fe'],
  ])('%s %s does not resolve to any object', async (method, path) => {
    const { status } = await fixture.daemon.call(method, path);
    // The status is 501 if the name is invalid for that object type and the path then matches no supported endpoint.
    expect(status === 501 || (status >= 400 && status < 500), String(status)).toBe(true);
    await expectResponsive();
  });

  test.each([
    ['POST', '/containers/create?name=..%2fx', { Image: 'busybox' }],
    ['POST', '/services/create', idleServiceSpec('../x')],
    ['POST', '/services/create', idleServiceSpec('a\0b')],
    ['POST', '/images/busybox/tag?repo=..%2f..%2fx', undefined],
  ])('%s %s rejects an invalid name', async (method, path, body) => {
    expect(await fixture.daemon.call(method, path, body)).toMatchObject({
      status: 400,
      body: { message: expect.stringMatching(/./) },
    });
  });
});

test('creates, lists and removes 1,000 services in a row', async () => {
  const ids = new Set<string>();
  await expectBoundedImpact(async () => {
    for (let i = 0; i < 1_000; i++) {
      const { status, body } = await fixture.daemon.call('POST', '/services/create', idleServiceSpec(`row-${i}`));
      expect(status).toBe(201);
      ids.add((body as { ID: string }).ID);
    }
  });
  const listed = (await fixture.daemon.get('/services')).body as ReadonlyArray<{ ID: string }>;
  expect(listed.filter(({ ID }) => ids.has(ID))).toHaveLength(1_000);
  for (const id of ids) expect((await fixture.daemon.call('DELETE', `/services/${id}`)).status).toBe(200);
  expect(((await fixture.daemon.get('/services')).body as unknown[]).length).toBe(listed.length - 1_000);
});

describe('streams that the client does not read', () => {
  // An attached client is not among them, because it blocks the container, as a pipe would.
  test('stalled logs, stats and events streams do not block the container or other clients', async () => {
    // Use `dd`, because busybox `head` copies byte by byte and takes six times the CPU time.
    const flood = `yes ${'a'.repeat(1000)} | dd bs=1000000 count=${UNREAD_OUTPUT_BYTES / 1_000_000} iflag=fullblock 2>/dev/null; echo the end`;
    const create = ['service', 'create', '-q', '--detach', '--restart-condition', 'none', '--name', 'flood'];
    await fixture.daemon.dockerOk([
      ...create,
      'busybox',
      'sh',
      '-c',
      `until test -e /go; do sleep 0.05; done; ${flood}`,
    ]);
    const id = await waitFor('the container is running', async () => {
      const found = await fixture.daemon.dockerOk(['ps', '-q', '--no-trunc', '--filter', 'name=flood']);
      return found !== '' && found;
    });
    const paths = [
      'GET /services/flood/logs?stdout=1&follow=1',
      `GET /containers/${id}/logs?stdout=1&follow=1`,
      `GET /containers/${id}/stats?stream=1`,
      'GET /events',
    ];
    const { socket } = fixture.daemon;
    const stalledClients = await Promise.all(
      paths.flatMap((path) =>
        Array.from({ length: 5 }, () => openStalledReader(socket, `${path} HTTP/1.1\r\nHost: d\r\n\r\n`)),
      ),
    );
    try {
      await expectBoundedImpact(async () => {
        const exited = fixture.daemon.call('POST', `/containers/${id}/wait`);
        await fixture.daemon.dockerOk(['exec', id, 'touch', '/go']);
        expect((await exited).body).toMatchObject({ StatusCode: 0 });
        expect(await fixture.daemon.dockerOk(['logs', '--tail', '1', id])).toMatch(/the end$/);
        for (let i = 0; i < 1_000; i++)
          expect((await fixture.daemon.call('POST', `/images/busybox/tag?repo=again&tag=t${i % 10}`)).status).toBe(201);
      });
    } finally {
      for (const client of stalledClients) client.destroy();
    }
    await fixture.daemon.dockerOk(['service', 'rm', 'flood']);
    await waitFor(
      'the container is removed',
      async () => (await fixture.daemon.dockerOk(['ps', '-aq', '--filter', `id=${id}`])) === '',
    );
  });
});

test('rejects exec in an exited container, and keeps an attach to it open until it is removed', async () => {
  const id = await fixture.daemon.dockerOk(['run', '-d', '--network', 'none', 'busybox', 'true']);
  await fixture.daemon.dockerOk(['wait', id]);
  const exec = await fixture.daemon.call('POST', `/containers/${id}/exec`, { AttachStdout: true, Cmd: ['true'] });
  expect(exec).toMatchObject({ status: 409, body: { message: expect.stringContaining('is not running') } });
  const upgrade = 'Host: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 0';
  const attach = openRaw(
    fixture.daemon.socket,
    `POST /containers/${id}/attach?stream=1&stdin=1&stdout=1 HTTP/1.1\r\n${upgrade}\r\n\r\n`,
  );
  await new Promise((resolve) => attach.socket.once('data', resolve));
  await fixture.daemon.dockerOk(['rm', id]);
  expect(await attach.closed).toMatch(/^HTTP\/1.1 101 /);
});

test('times out requests that never finish and closes their connections', async () => {
  expect(await slowRequests.head.closed).toMatch(/^HTTP\/1.1 408 /);
  expect(await slowRequests.body.closed).toMatch(/^HTTP\/1.1 4\d\d /);
});

test('the daemon still runs services after all attacks', async () => {
  await startService(fixture.daemon, 'after');
  await fixture.daemon.dockerOk(['service', 'rm', 'after']);
  expect(fixture.daemon.output).not.toContain('"level":"fatal"');
});
