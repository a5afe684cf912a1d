import { access, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { NetworkNamespaces, type RunCommand } from './namespaces.ts';

const { signal } = new AbortController();
let directory = '';
let ran: string[] = [];
const run: RunCommand = async (file, args) => {
  ran.push([file, ...args].join(' '));
  return { code: 0, stderr: '' };
};
const ipNetnsCommands = ['ip netns add task1', 'ip -n task1 link set lo up'];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-netns-'));
  ran = [];
});
afterEach(() => rm(directory, { recursive: true, force: true }));

test('uses ip netns add while the directory is not a mount point', async () => {
  expect(await new NetworkNamespaces(run, directory).create('task1', signal)).toBe(join(directory, 'task1'));
  expect(ran).toEqual(ipNetnsCommands);
});

test('recreates a namespace whose creation was interrupted', async () => {
  const path = join(directory, 'task1');
  await writeFile(path, '');
  await new NetworkNamespaces(run, directory).create('task1', signal);
  expect(ran).toEqual(ipNetnsCommands);
  await expect(access(path)).rejects.toMatchObject({ code: 'ENOENT' });
});

test('creates a namespace with loopback up in one command once the directory is a mount point', async () => {
  // This test needs a real mount point that is writable, such as /dev/shm.
  const name = `ruche-netns-${process.pid}`;
  const path = `/dev/shm/${name}`;
  const namespaces = new NetworkNamespaces(run, '/dev/shm');
  try {
    expect(await namespaces.create(name, signal)).toBe(path);
    expect(ran).toEqual([`unshare --net=${path} ip link set lo up`]);
    // Nothing was mounted on the file, which looks like an interrupted creation.
    await namespaces.create(name, signal);
    expect(ran).toHaveLength(2);
    expect(ran[1]).toBe(ran[0]);
  } finally {
    await rm(path, { force: true });
  }
});

test('skips removing a missing namespace and reports command errors', async () => {
  await new NetworkNamespaces(run, directory).remove('task1', signal);
  expect(ran).toEqual([]);
  const failing: RunCommand = async () => ({ code: 1, stderr: 'no space left\n' });
  const namespaces = new NetworkNamespaces(failing, directory);
  await expect(namespaces.create('task1', signal)).rejects.toMatchObject({
    code: 'network-namespace-failed',
    params: { reason: 'no space left' },
  });
  await expect(namespaces.create('../etc', signal)).rejects.toMatchObject({ code: 'network-namespace-name-invalid' });
});

test('does not list a namespace while it is being created or removed', async () => {
  const listed: (readonly string[])[] = [];
  const namespaces: NetworkNamespaces = new NetworkNamespaces(async () => {
    await writeFile(join(directory, 'task1'), '');
    listed.push(await namespaces.list());
    return { code: 0, stderr: '' };
  }, directory);
  await namespaces.create('task1', signal);
  expect(await namespaces.list()).toEqual(['task1']);
  await namespaces.remove('task1', signal);
  expect(listed).toEqual([[], [], []]);
});
