import { access, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { NetworkNamespaces, type RunProgram } from './namespaces.ts';

const { signal } = new AbortController();
let directory = '';
let ran: string[] = [];
const run: RunProgram = async (file, args) => {
  ran.push([file, ...args].join(' '));
  return { code: 0, stderr: '' };
};
const byHand = ['ip netns add task1', 'ip -n task1 link set lo up'];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-netns-'));
  ran = [];
});
afterEach(() => rm(directory, { recursive: true, force: true }));

test('before the directory is a mount, ip makes it one with the first namespace', async () => {
  expect(await new NetworkNamespaces(run, directory).make('task1', signal)).toBe(join(directory, 'task1'));
  expect(ran).toEqual(byHand);
});

test('a name without namespace, left by a making that was cut short, is made anew', async () => {
  const path = join(directory, 'task1');
  await writeFile(path, '');
  await new NetworkNamespaces(run, directory).make('task1', signal);
  expect(ran).toEqual(byHand);
  await expect(access(path)).rejects.toMatchObject({ code: 'ENOENT' });
});

test('where the directory is a mount, one program makes a namespace with loopback up', async () => {
  // The kernel shows only true mounts; /dev is one, with room for a name.
  const name = `ruche-netns-${process.pid}`;
  const path = `/dev/shm/${name}`;
  const namespaces = new NetworkNamespaces(run, '/dev/shm');
  try {
    expect(await namespaces.make(name, signal)).toBe(path);
    expect(ran).toEqual([`unshare --net=${path} ip link set lo up`]);
    // Nothing was mounted over it: as if the making had been cut short.
    await namespaces.make(name, signal);
    expect(ran).toHaveLength(2);
    expect(ran[1]).toBe(ran[0]);
  } finally {
    await rm(path, { force: true });
  }
});

test('what is gone is not removed again; what a program says is told', async () => {
  await new NetworkNamespaces(run, directory).remove('task1', signal);
  expect(ran).toEqual([]);
  const failing: RunProgram = async () => ({ code: 1, stderr: 'no room\n' });
  const namespaces = new NetworkNamespaces(failing, directory);
  await expect(namespaces.make('task1', signal)).rejects.toMatchObject({
    code: 'network-namespace-failed',
    params: { why: 'no room' },
  });
  await expect(namespaces.make('../etc', signal)).rejects.toMatchObject({ code: 'network-namespace-name-invalid' });
});
