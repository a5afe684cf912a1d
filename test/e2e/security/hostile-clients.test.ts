import { readFile } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { until } from '../../support/command.ts';
import { type Bed, makeBed } from '../../support/engines.ts';
import { askRaw, openDeaf, openRaw, type RawClient } from '../../support/raw-client.ts';
import { startService } from '../../support/services.ts';

/** Whoever else asks meanwhile has an answer within this, ms. */
const OTHERS_WITHIN_MS = 1_000;
/** More than the daemon keeps open. */
const CONNECTIONS = 5_000;
/** What an attack may make the daemon hold beyond what it held before: a few thousand sockets, a queue or two. */
const MAX_GROWTH_BYTES = 200 * 1024 * 1024;
/** Far more than the sockets' and the daemon's buffers on the way hold. */
const DEAF_OUTPUT_BYTES = 300_000_000;

let bed: Bed;
let slow: { readonly head: RawClient; readonly body: RawClient; readonly drips: NodeJS.Timeout };
beforeAll(async () => {
  bed = await makeBed('embedded');
  await bed.daemon.initSwarm();
});
afterAll(async () => {
  clearInterval(slow?.drips);
  await bed?.dispose();
});

/** A head and a body that come a byte at a time and never end; they drip while the other tests run. */
function beginSlowRequests() {
  const { socket } = bed.daemon;
  const head = openRaw(socket, 'GET /services HTTP/1.1\r\nHost: d\r\nX-Slow: ');
  const body = openRaw(socket, 'POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Length: 100000\r\n\r\n{');
  const drips = setInterval(() => {
    for (const client of [head, body]) if (client.socket.writable) client.socket.write(' ');
  }, 100);
  return { head, body, drips };
}

/** A client that comes anew, as the CLI does, is answered in time. */
async function servesOthers(): Promise<void> {
  const startedAt = performance.now();
  expect(await askRaw(bed.daemon.socket, 'GET /services HTTP/1.1\r\nHost: d\r\n\r\n')).toMatch(/^HTTP\/1.1 200 /);
  expect(performance.now() - startedAt).toBeLessThan(OTHERS_WITHIN_MS);
}

async function residentBytes(): Promise<number> {
  const status = await readFile(`/proc/${bed.daemon.pid}/status`, 'utf8');
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1]) * 1024;
}

/** Does something to the daemon and sees that it neither grows without bound nor lets others wait. */
async function withinBounds(attack: () => Promise<void>): Promise<void> {
  const before = await residentBytes();
  await attack();
  await servesOthers();
  expect((await residentBytes()) - before).toBeLessThan(MAX_GROWTH_BYTES);
}

describe('connections', () => {
  test(`${CONNECTIONS} at once, silent and half-sent: others are served, a follower keeps its stream`, async () => {
    const follower = openRaw(bed.daemon.socket, 'GET /events HTTP/1.1\r\nHost: d\r\n\r\n');
    await until('the follower is answered', async () => follower.heard().startsWith('HTTP/1.1 200'));
    const opened: Socket[] = [];
    try {
      await withinBounds(async () => {
        for (let i = 0; i < CONNECTIONS; i++) {
          const socket = await connected(bed.daemon.socket);
          if (i % 2 === 1) socket.write('POST /services/create HTTP/1.1\r\nHost: d\r\n');
          opened.push(socket);
          if (i % 500 === 0) await servesOthers();
        }
        await servesOthers();
      });
    } finally {
      for (const socket of opened) socket.destroy();
    }
    await bed.daemon.call('POST', '/services/create', { ...idle('after-crowd') });
    await until('the follower sees what happens', async () => follower.heard().includes('after-crowd'));
    follower.hangUp();
  });

  test('requests in one packet are answered in their order', async () => {
    const ask = (path: string, more = '') => `GET ${path} HTTP/1.1\r\nHost: d\r\n${more}\r\n`;
    const client = openRaw(
      bed.daemon.socket,
      ask('/_ping') + ask('/nosuch') + ask('/services', 'Connection: close\r\n'),
    );
    expect((await client.closed).match(/HTTP\/1\.1 \d+/g)).toEqual(['HTTP/1.1 200', 'HTTP/1.1 404', 'HTTP/1.1 200']);
  });
});

/** One more connection, once the daemon's queue has room for it. */
function connected(path: string): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect(path);
    socket.once('error', reject);
    socket.once('connect', () => {
      socket.off('error', reject).on('error', () => undefined); // being cut is expected of a crowd
      resolve(socket);
    });
  });
}

const idle = (name: string, spec: object = {}) => ({
  Name: name,
  TaskTemplate: { ContainerSpec: { Image: 'busybox:latest', ...spec } },
  Mode: { Replicated: { Replicas: 0 } },
});

describe('heads and bodies', () => {
  beforeAll(() => {
    slow = beginSlowRequests();
  });

  test.each([
    ['a header of a megabyte', `X: ${'x'.repeat(1_000_000)}\r\n`, 431],
    ['ten thousand headers', 'X: x\r\n'.repeat(10_000), 431],
    ['both lengths', 'Content-Length: 5\r\nTransfer-Encoding: chunked\r\n', 400],
    ['two lengths', 'Content-Length: 5\r\nContent-Length: 6\r\n', 400],
    ['a negative length', 'Content-Length: -1\r\n', 400],
    ['a header without a name', ': x\r\n', 400],
    ['a folded header', 'X: a\r\n b\r\n', 400],
  ])('%s', async (_what, headers, status) => {
    const answer = await askRaw(bed.daemon.socket, `POST /services/create HTTP/1.1\r\nHost: d\r\n${headers}\r\n`);
    expect(answer).toMatch(new RegExp(`^HTTP/1.1 ${status} `));
    await servesOthers();
  });

  test('chunks that are none', async () => {
    const head = 'POST /services/create HTTP/1.1\r\nHost: d\r\nTransfer-Encoding: chunked\r\n\r\n';
    expect(await askRaw(bed.daemon.socket, `${head}zz\r\n`)).toMatch(/^HTTP\/1.1 400 /);
    await servesOthers();
  });

  test('a spec of 10 MB is refused with its limit, again and again, and nothing of it is kept', async () => {
    const huge = idle('huge', { Env: Array.from({ length: 100 }, (_, i) => `A${i}=${'x'.repeat(100_000)}`) });
    await withinBounds(async () => {
      for (let i = 0; i < 20; i++) {
        const { status, body } = await bed.daemon.call('POST', '/services/create', huge);
        expect([status, body]).toEqual([400, { message: expect.stringContaining('too large') }]);
      }
    });
    expect((await bed.daemon.get('/services/huge')).status).toBe(404);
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
  ])('%s %s names nothing', async (method, path) => {
    const { status } = await bed.daemon.call(method, path);
    // 501 where the name is no name of that kind, and what is left is no call that we serve.
    expect(status === 501 || (status >= 400 && status < 500), String(status)).toBe(true);
    await servesOthers();
  });

  test.each([
    ['POST', '/containers/create?name=..%2fx', { Image: 'busybox' }],
    ['POST', '/services/create', idle('../x')],
    ['POST', '/services/create', idle('a\0b')],
    ['POST', '/images/busybox/tag?repo=..%2f..%2fx', undefined],
  ])('%s %s is a bad name', async (method, path, body) => {
    expect(await bed.daemon.call(method, path, body)).toMatchObject({
      status: 400,
      body: { message: expect.stringMatching(/./) },
    });
  });
});

test('a thousand services in a row are all there, and all go', async () => {
  const ids = new Set<string>();
  await withinBounds(async () => {
    for (let i = 0; i < 1_000; i++) {
      const { status, body } = await bed.daemon.call('POST', '/services/create', idle(`row-${i}`));
      expect(status).toBe(201);
      ids.add((body as { ID: string }).ID);
    }
  });
  const listed = (await bed.daemon.get('/services')).body as ReadonlyArray<{ ID: string }>;
  expect(listed.filter(({ ID }) => ids.has(ID))).toHaveLength(1_000);
  for (const id of ids) expect((await bed.daemon.call('DELETE', `/services/${id}`)).status).toBe(200);
  expect(((await bed.daemon.get('/services')).body as unknown[]).length).toBe(listed.length - 1_000);
});

describe('streams that nobody reads', () => {
  test('logs, attach, stats and events of a flood hold nothing back but themselves', async () => {
    // Not `head`: that of busybox takes six times the processor time, byte by byte.
    const flood = `yes ${'a'.repeat(1000)} | dd bs=1000000 count=${DEAF_OUTPUT_BYTES / 1_000_000} iflag=fullblock 2>/dev/null; echo the end`;
    const create = ['service', 'create', '-q', '--detach', '--restart-condition', 'none', '--name', 'flood'];
    await bed.daemon.dockerOk([...create, 'busybox', 'sh', '-c', `until test -e /go; do sleep 0.05; done; ${flood}`]);
    const id = await until('it runs', async () => {
      const found = await bed.daemon.dockerOk(['ps', '-q', '--no-trunc', '--filter', 'name=flood']);
      return found !== '' && found;
    });
    const paths = [
      'GET /services/flood/logs?stdout=1&follow=1',
      `GET /containers/${id}/logs?stdout=1&follow=1`,
      `GET /containers/${id}/stats?stream=1`,
      'GET /events',
    ];
    const { socket } = bed.daemon;
    const deaf = await Promise.all(
      paths.flatMap((path) => Array.from({ length: 5 }, () => openDeaf(socket, `${path} HTTP/1.1\r\nHost: d\r\n\r\n`))),
    );
    const upgrade = 'Host: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 0';
    deaf.push(await openDeaf(socket, `POST /containers/${id}/attach?stream=1&stdout=1 HTTP/1.1\r\n${upgrade}\r\n\r\n`));
    try {
      await withinBounds(async () => {
        const ended = bed.daemon.call('POST', `/containers/${id}/wait`);
        await bed.daemon.dockerOk(['exec', id, 'touch', '/go']);
        expect((await ended).body).toMatchObject({ StatusCode: 0 });
        expect(await bed.daemon.dockerOk(['logs', '--tail', '1', id])).toMatch(/the end$/);
        for (let i = 0; i < 1_000; i++)
          expect((await bed.daemon.call('POST', `/images/busybox/tag?repo=again&tag=t${i % 10}`)).status).toBe(201);
      });
    } finally {
      for (const client of deaf) client.destroy();
    }
    await bed.daemon.dockerOk(['service', 'rm', 'flood']);
    await until('it is gone', async () => (await bed.daemon.dockerOk(['ps', '-aq', '--filter', `id=${id}`])) === '');
  }, 120_000);
});

test('what has ended takes no exec and says so; who attaches to it waits for its next start, or its removal', async () => {
  const id = await bed.daemon.dockerOk(['run', '-d', '--network', 'none', 'busybox', 'true']);
  await bed.daemon.dockerOk(['wait', id]);
  const exec = await bed.daemon.call('POST', `/containers/${id}/exec`, { AttachStdout: true, Cmd: ['true'] });
  expect(exec).toMatchObject({ status: 409, body: { message: expect.stringContaining('is not running') } });
  const upgrade = 'Host: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 0';
  const attach = openRaw(
    bed.daemon.socket,
    `POST /containers/${id}/attach?stream=1&stdin=1&stdout=1 HTTP/1.1\r\n${upgrade}\r\n\r\n`,
  );
  await new Promise((resolve) => attach.socket.once('data', resolve));
  await bed.daemon.dockerOk(['rm', id]);
  expect(await attach.closed).toMatch(/^HTTP\/1.1 101 /);
});

test('requests that never end are ended, and their connections with them', async () => {
  expect(await slow.head.closed).toMatch(/^HTTP\/1.1 408 /);
  expect(await slow.body.closed).toMatch(/^HTTP\/1.1 4\d\d /);
});

test('after all of it the daemon runs services as before', async () => {
  await startService(bed.daemon, 'after');
  await bed.daemon.dockerOk(['service', 'rm', 'after']);
  expect(bed.daemon.output).not.toContain('"level":"fatal"');
});
