// @slow

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chmod, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { requiresRestic } from '../../../test/support/backups.ts';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { createFastRepository } from '../../../test/support/restic-repository.ts';
import { systemClock } from '../../os/index.ts';
import { classifyReadErrors } from './read-errors.ts';
import { Restic } from './restic.ts';

const never = new AbortController().signal;

test('a failed download is found among any other lines, and is no evidence', async () => {
  const failure = 'Load(<data/0123abcd99>, 0, 0) returned error, retrying after 1s: 503 Service Unavailable';
  const others = fc.array(fc.constantFrom('', 'Fatal: repository contains errors', 'pack ffffffff: not referenced'));
  await fc.assert(
    fc.property(others, others, (before, after) => {
      const stderr = [...before, failure, ...after, ''].join('\n');
      expect(classifyReadErrors(stderr)).toEqual({ evidence: undefined, failedDownload: failure });
    }),
    { seed: 1 },
  );
});

// restic 0.14 prints these lines. It retries each download for a minute, which is too slow for a test.
const retry = (reason: string) => `Load(<data/07e8cf7959>, 100044, 0) returned error, retrying after 1s: ${reason}`;
const WRONG_SIZE = 'pack 07e8cf7959c3c286: unexpected file size: got 50000, expected 100121';

test.each([
  ['a missing file', [retry('open /r/data/07/07e8cf7959c3c286: no such file or directory')], true, false],
  ['a truncated file', [WRONG_SIZE, retry('ReadFull: unexpected EOF')], true, false],
  ['a cut response', [retry('ReadFull: unexpected EOF')], false, true],
  ['a missing bucket', [retry('The specified bucket does not exist')], false, true],
  ['an outage beside damage', [WRONG_SIZE.replace('07e8', 'ffff'), retry('503')], true, true],
  [
    'a missing repository',
    ['Fatal: unable to open config file: stat /r/config: no such file or directory'],
    false,
    false,
  ],
])('classifies %s', (_name, lines, isDamaged, hasFailed) => {
  const { evidence, failedDownload } = classifyReadErrors(`${lines.join('\n')}\nLoad(<data/07`);
  expect([evidence !== undefined, failedDownload !== undefined]).toEqual([isDamaged, hasFailed]);
});

/** Creates a repository with one snapshot. */
async function open(clock = systemClock()) {
  const root = await mkdtemp(join(tmpdir(), 'ruche-read-errors-'));
  onTestFinished(() => rm(root, { recursive: true }));
  const Location = join(root, 'repository');
  await writeFile(join(root, 'password'), 'x');
  await createFastRepository(Location, join(root, 'password'));
  const directories = { cacheDirectory: join(root, 'cache'), runDirectory: join(root, 'run') };
  const restic = new Restic({ ...directories, clock, nodeName: () => 'node1' });
  const access = { Location, Credentials: { Password: 'x' } };
  const origin = { Kind: 'files', Time: '2026-01-01T00:00:00Z', ClusterID: 'c', NodeID: 'n', Hostname: 'h' } as const;
  await restic.store(access, { ...origin, Volume: 'data' }, Readable.from([randomBytes(100_000)]), never);

  async function filesIn(type: string) {
    const entries = await readdir(join(Location, type), { recursive: true, withFileTypes: true });
    const paths = entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
    const files = await Promise.all(paths.map(async (path) => ({ path, size: (await stat(path)).size })));
    return files.sort((a, b) => b.size - a.size);
  }
  return { restic, access, filesIn };
}

async function flipByte(path: string): Promise<void> {
  const bytes = await readFile(path);
  bytes.writeUInt8(bytes.readUInt8(100) ^ 1, 100);
  await writeFile(path, bytes);
}

describe('with restic', { ...requiresRestic, timeout: 300_000 }, () => {
  test.each(['data', 'index'])('a changed byte in the %s counts as damage, and is repaired', async (type) => {
    const { restic, access, filesIn } = await open();
    const [{ path } = expect.unreachable()] = await filesIn(type);
    await chmod(path, 0o600);
    await flipByte(path);
    expect(await restic.check(access, 'all', never)).toEqual(expect.any(String));
    const damaged = type === 'data' ? await Array.fromAsync(restic.findDamaged(access, 'all', never)) : [];
    await restic.repair(
      access,
      damaged.map(({ ID }) => ID),
      never,
    );
    expect(await restic.check(access, 'all', never)).toBeUndefined();
    expect(await filesIn('snapshots')).toHaveLength(type === 'data' ? 0 : 1);
  });

  test('a listing gives up on a storage that hangs, long before its own deadline', async () => {
    const clock = new ManualClock();
    const { restic, access } = await open(clock);
    const server = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void server.close().closeAllConnections());
    await once(server, 'listening');
    const Location = `rest:http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
    const listing = restic.list({ ...access, Location }, never);
    const rejection = expect(listing).rejects.toThrow('has not responded in time');
    await once(server, 'request');
    clock.advance(10_000);
    await setImmediate();
    clock.advance(60_000);
    await rejection;
  });

  test('an outage stops a repair before it changes a file', async () => {
    const { restic, access, filesIn } = await open();
    const [{ path: unavailable } = expect.unreachable()] = await filesIn('data');
    const locks = new Map<string, Buffer>();
    const writes: string[] = [];
    async function serveFile(type: string, name: string | undefined, range: string, response: ServerResponse) {
      const files = type === 'config' ? [{ path: join(access.Location, type), size: 0 }] : await filesIn(type);
      if (name === '') {
        response.setHeader('Content-Type', 'application/vnd.x.restic.rest.v2');
        return response.end(JSON.stringify(files.map(({ path, size }) => ({ name: basename(path), size }))));
      }
      const { path } = files.find((file) => basename(file.path) === (name ?? type)) ?? {};
      if (path === undefined || path === unavailable) return response.writeHead(path ? 503 : 404).end();
      const [, start = 0, end = Infinity] = /(\d+)-(\d+)?/.exec(range) ?? [];
      const bytes = (await readFile(path)).subarray(Number(start), Number(end) + 1);
      return response.writeHead(200, { 'Content-Length': bytes.length }).end(bytes);
    }
    // This is version 2 of restic's REST protocol.
    const server = createServer(async (request, response) => {
      const [, type = '', name] = request.url?.split('/') ?? [];
      const body = await buffer(request);
      if (type === 'locks' && name) {
        if (request.method === 'POST') locks.set(name, body);
        if (request.method === 'DELETE') locks.delete(name);
        return response.writeHead(locks.has(name) || request.method === 'DELETE' ? 200 : 404).end(locks.get(name));
      }
      if (request.method === 'POST' || request.method === 'DELETE') writes.push(`${request.method} ${type}`);
      return await serveFile(type, name, request.headers.range ?? '', response);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close().closeAllConnections());
    const remote = { ...access, Location: `rest:http://127.0.0.1:${(server.address() as AddressInfo).port}/` };

    await expect(restic.repair(remote, [], never)).rejects.toMatchObject({ code: 'restic-unreadable' });
    expect(writes).toEqual([]);
  });
});
