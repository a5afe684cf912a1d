import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { systemEnvironment } from '../../../src/daemon/system.ts';
import { Restic } from '../../../src/volumes/backups/restic.ts';
import { freePort } from '../../support/access.ts';
import { requiresRestic } from '../../support/backups.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { skipUnless } from '../../support/skip.ts';

const never = new AbortController().signal;
const origin = {
  ...({ Kind: 'files', Time: '2030-01-02T03:04:05.678Z', ClusterID: 'cluster', NodeID: 'node' } as const),
  // A worker chooses its hostname.
  ...{ Hostname: 'x,stack=blog&stack=blog +%', Stack: 'shop', Service: 'shop_db', Slot: 1, Volume: 'shop_data' },
};

async function* content(error?: Error) {
  yield Buffer.from('content');
  if (error !== undefined) throw error;
}

describe('restic', { ...requiresRestic }, () => {
  let directory: string;
  let restic: Restic;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-restic-'));
    const paths = { cacheDirectory: join(directory, 'cache'), runDirectory: join(directory, 'run') };
    restic = new Restic({ ...paths, clock: systemEnvironment().clock, nodeName: () => 'manager' });
  });
  afterAll(() => rm(directory, { recursive: true }));

  test('gives up a link at once when restic starts to wait for a lock that has vanished', async () => {
    const local = { Location: join(directory, 'vanished'), Credentials: { Password: 'password' } };
    await restic.openOrCreate(local, never);
    const server = createServer(async ({ method, url = '' }, response) => {
      const path = join(local.Location, url);
      if (method === 'POST' || method === 'DELETE') return response.end();
      if (url.endsWith('/')) {
        const names = url === '/locks/' ? ['a'.repeat(64)] : await readdir(path);
        response.writeHead(200, { 'content-type': 'application/vnd.x.restic.rest.v2' });
        return response.end(JSON.stringify(names.map((name) => ({ name, size: 100 }))));
      }
      if (!existsSync(path)) return response.writeHead(404).end();
      const file = await readFile(path);
      return response.writeHead(200, { 'content-length': file.length }).end(file);
    });
    const port = await freePort();
    await once(server.listen(port, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());

    const link = { ...origin, state: '0'.repeat(16), parent: undefined, isHourly: true, streams: [] };
    const access = { ...local, Location: `rest:http://127.0.0.1:${port}/` };
    await expect(restic.storeLink(access, link, content(), never)).rejects.toThrow('has just removed its lock');
  });

  test('expires an image with the last snapshot of the state that needs it', async () => {
    const access = { Location: join(directory, 'images'), Credentials: { Password: 'password' } };
    await restic.openOrCreate(access, never);
    const common = { ClusterID: 'cluster', NodeID: 'cluster', Hostname: '' };
    for (const day of ['1', '2', '3']) {
      const Time = `2020-01-0${day}T00:00:00Z`;
      await restic.store(access, { ...common, Time, Kind: 'image', Image: `sha256:${day}` }, content(), never);
      await restic.store(access, { ...common, Time, Kind: 'cluster', NeededImages: [day] }, content(), never);
    }
    const retention = { Last: 1, Hourly: 0, Daily: 0, Weekly: 0, Monthly: 0, Yearly: 0 };
    const options = {
      clusterId: 'cluster',
      retention,
      usedImages: new Set(['sha256:1']),
      serviceIds: new Set<string>(),
      now: Date.now(),
    };
    expect(await restic.expire(access, options, never)).toBe(0);
    const kept = (await restic.list(access, never)).map(({ Image, NeededImages }) => Image ?? `state ${NeededImages}`);
    expect(kept.sort()).toEqual(['sha256:1', 'sha256:3', 'state 3']);
  });

  test('stores only complete streams, and notices and repairs a damaged repository', async () => {
    const access = { Location: join(directory, 'repository'), Credentials: { Password: 'password' } };
    expect(await restic.openOrCreate(access, never)).toBe(true);
    await expect(restic.store(access, origin, content(new Error('cut off')), never)).rejects.toThrow('cut off');
    expect(await restic.list(access, never)).toEqual([]);
    await restic.store(access, origin, content(), never);
    const [snapshot = expect.unreachable(), ...others] = await restic.list(access, never);
    expect([snapshot, others]).toMatchObject([{ ...origin, Path: '/shop_data.tar', SizeBytes: 7 }, []]);

    await succeed('sh', [
      '-c',
      'for pack in "$1"/data/*/*; do printf damage | dd conv=notrunc of="$pack"; done',
      'sh',
      access.Location,
    ]);
    await expect(buffer(restic.read(access, snapshot, never))).rejects.toThrow('is damaged');

    const findDamaged = () => Array.fromAsync(restic.findDamaged(access, 'all', never), ({ ID }) => ID);
    expect(await restic.check(access, 0, never)).toContain('repository contains errors');
    expect(await findDamaged()).toEqual([snapshot.ID]);
    await restic.repair(access, [snapshot.ID], never);
    expect(await restic.check(access, 'all', never)).toBeUndefined();
  });

  test(
    'uses SFTP with the stored key, and only with the known host key',
    skipUnless(existsSync('/usr/sbin/sshd'), 'requires sshd'),
    async () => {
      for (const name of ['host', 'client'])
        await succeed('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(directory, name)]);
      const port = await freePort();
      const settings = [
        `ListenAddress 127.0.0.1:${port}`,
        `HostKey ${directory}/host`,
        `AuthorizedKeysFile ${directory}/client.pub`,
      ];
      await writeFile(
        join(directory, 'sshd'),
        [...settings, 'StrictModes no', 'PidFile none', 'Subsystem sftp internal-sftp'].join('\n'),
      );
      await mkdir('/run/sshd', { recursive: true });
      const sshd = spawn('/usr/sbin/sshd', ['-D', '-e', '-f', join(directory, 'sshd')], {
        stdio: ['ignore', 'ignore', 'pipe'],
      });
      onTestFinished(async () => void (await Promise.all([once(sshd, 'exit'), sshd.kill()])));
      let log = '';
      sshd.stderr.on('data', (chunk) => (log += chunk));
      await waitFor('sshd listens', async () => log.includes('listening'));

      const read = (name: string) => readFile(join(directory, name), 'utf8');
      const accessWith = async (hostKey: string) => ({
        Location: `sftp://root@127.0.0.1:${port}/${directory}/remote`,
        Credentials: {
          Password: 'password',
          Sftp: { PrivateKey: await read('client'), KnownHosts: `[127.0.0.1]:${port} ${await read(hostKey)}` },
        },
      });
      await expect(restic.openOrCreate(await accessWith('client.pub'), never)).rejects.toThrow("the server's host key");
      const access = await accessWith('host.pub');
      await restic.openOrCreate(access, never);
      await restic.store(access, origin, content(), never);
      const [snapshot = expect.unreachable()] = await restic.list(access, never);
      expect(String(await buffer(restic.read(access, snapshot, never)))).toBe('content');
      expect(await readdir(join(directory, 'run'))).toEqual([]);
    },
  );
});
