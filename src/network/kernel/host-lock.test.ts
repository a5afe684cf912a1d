import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { HostLock } from './host-lock.ts';

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-hold-'));
});
afterAll(() => rm(directory, { recursive: true }));

/** Sets up a host with this `ip_forward` value. Every command prints `output`. */
async function setUp(forwarding: '0' | '1', output = '') {
  const forwardingPath = join(directory, 'ip_forward');
  await writeFile(forwardingPath, `${forwarding}\n`);
  const createLock = (owner = 'ruche') =>
    new HostLock({
      lockPath: directory,
      owner,
      forwardingPath,
      ipv6SettingsPath: join(directory, 'ipv6'),
      markerPath: join(directory, 'note'),
      run: async () => output,
    });
  return { createLock, forwardingPath };
}

test('grants the lock to one daemon at a time, and to the next after a release', async () => {
  const { createLock } = await setUp('1');
  const [lock, other] = [createLock(), createLock()];
  // Several tasks may start concurrently.
  await Promise.all([lock.acquire(), lock.acquire()]);
  await expect(other.acquire()).rejects.toThrow('another daemon already manages networks on this host');
  expect(await Promise.all([lock.tryAcquire(), other.tryAcquire()])).toEqual([true, false]);
  lock.release();
  await other.acquire();
  other.release();
});

test.each([
  ['0', '', '0'],
  ['1', '', '1'],
  ['0', 'table ip nat', '1'],
] as const)('with ip_forward initially %s and foreign state %j, restores it to %s', async (before, output, after) => {
  const { createLock, forwardingPath } = await setUp(before, output);
  const lock = createLock();
  await lock.acquire();
  await writeFile(forwardingPath, '1');
  lock.release();
  // Simulate a daemon restart.
  const next = createLock();
  await next.acquire();
  await next.restoreForwarding();
  next.release();
  expect((await readFile(forwardingPath, 'latin1')).trim()).toBe(after);
});

test.each(['ruche-1a2b-web1', 'ruche-1a2b-net-demo'])(
  'keeps the host locked for a stopped daemon that still has a link to %s',
  async (namespace) => {
    const link = `7: ruche._web1@if2: <UP> mtu 1500\\    link/ether 02:42:a9:fe:ff:01 link-netns ${namespace}`;
    const { createLock } = await setUp('1', `5: veth1@if2: <UP> mtu 1500 link-netns blue\n${link}\n`);
    await expect(createLock('ruche').acquire()).rejects.toThrow(`ip netns delete ${namespace}`);
    const restarted = createLock('ruche-1a2b');
    expect(await restarted.tryAcquire()).toBe(true);
    restarted.release();
  },
);

test('does not acquire the lock while the marker file cannot be written', async () => {
  const lock = (await setUp('0')).createLock();
  // Block the marker's temporary file to simulate a full disk.
  await mkdir(join(directory, '.note.new'));
  for (const _try of [1, 2]) await expect(lock.tryAcquire()).rejects.toMatchObject({ code: 'network-setup-failed' });
  await rm(join(directory, '.note.new'), { recursive: true });
  expect([await lock.tryAcquire(), lock.ownsForwarding]).toEqual([true, true]);
  await lock.restoreForwarding();
  lock.release();
});

test.each([
  ['0', ['eth0']],
  ['1', []],
])('with IPv6 forwarding initially %s, isolates %j and restores the setting after a restart', async (before, links) => {
  const { createLock } = await setUp('1');
  for (const name of ['all', 'default', 'lo', 'eth0', 'ruche.demo'])
    await mkdir(join(directory, 'ipv6', name), { recursive: true });
  const sysctl = join(directory, 'ipv6/all/forwarding');
  const acceptRa = join(directory, 'ipv6/eth0/accept_ra');
  await writeFile(sysctl, before);
  await writeFile(acceptRa, '1');
  const lock = createLock();
  await lock.acquire();
  await lock.recordIpv6Forwarding();
  await writeFile(sysctl, '1');
  if (links.length > 0) await writeFile(acceptRa, '2');
  lock.release();
  const next = createLock();
  await next.acquire();
  await next.recordIpv6Forwarding();
  expect([next.isolatedLinks, next.isolatedIpv6Links]).toEqual([[], links]);
  await next.restoreForwarding();
  next.release();
  expect([await readFile(sysctl, 'latin1'), next.ownsForwarding]).toEqual([before, false]);
  expect(await readFile(acceptRa, 'latin1')).toBe('1');
});
