import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { MachineHold } from './host-lock.ts';

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-hold-'));
});
afterAll(() => rm(directory, { recursive: true }));

/** A machine that forwards, or does not, and what others have there. */
async function setUp(forwarding: '0' | '1', others = '') {
  const forwardingPath = join(directory, 'ip_forward');
  await writeFile(forwardingPath, `${forwarding}\n`);
  const hold = (owner = 'ruche') =>
    new MachineHold({
      lockPath: directory,
      owner,
      forwardingPath,
      notePath: join(directory, 'note'),
      run: async () => others,
    });
  return { hold, forwardingPath };
}

test('one daemon at a time has networks in a namespace of the machine, and the next as soon as it gives them up', async () => {
  const { hold } = await setUp('1');
  const [one, other] = [hold(), hold()];
  // Many tasks begin at once.
  await Promise.all([one.take(), one.take()]);
  await expect(other.take()).rejects.toThrow('another daemon of this machine has networks');
  expect(await Promise.all([one.isOurs(), other.isOurs()])).toEqual([true, false]);
  one.release();
  await other.take();
  other.release();
});

test.each([
  ['0', '', '0'],
  ['1', '', '1'],
  ['0', 'table ip nat', '1'],
] as const)('a machine whose switch was %s, where others have %j, is left with %s', async (before, others, after) => {
  const { hold, forwardingPath } = await setUp(before, others);
  const one = hold();
  await one.take();
  await writeFile(forwardingPath, '1');
  one.release();
  // The daemon starts again in between.
  const next = hold();
  await next.take();
  await next.giveBack();
  next.release();
  expect((await readFile(forwardingPath, 'latin1')).trim()).toBe(after);
});

test.each([
  'ruche-1a2b-web1',
  'ruche-1a2b-net-demo',
])('a daemon that is away keeps the machine while a link leads to %s', async (namespace) => {
  const link = `7: ruche._web1@if2: <UP> mtu 1500\\    link/ether 02:42:a9:fe:ff:01 link-netns ${namespace}`;
  const { hold } = await setUp('1', `5: veth1@if2: <UP> mtu 1500 link-netns blue\n${link}\n`);
  await expect(hold('ruche').take()).rejects.toThrow(`ip netns delete ${namespace}`);
  const back = hold('ruche-1a2b');
  expect(await back.isOurs()).toBe(true);
  back.release();
});

test('a machine is not taken as long as it can not be noted between which links it passed nothing on', async () => {
  const one = (await setUp('0')).hold();
  // In the way of the note's draft, as a full disk would be.
  await mkdir(join(directory, '.note.new'));
  for (const _try of [1, 2]) await expect(one.isOurs()).rejects.toMatchObject({ code: 'network-not-as-planned' });
  await rm(join(directory, '.note.new'), { recursive: true });
  expect([await one.isOurs(), one.forwardsForUs]).toEqual([true, true]);
  await one.giveBack();
  one.release();
});
