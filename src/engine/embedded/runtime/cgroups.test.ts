import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { Cgroups } from './cgroups.ts';

/** A PID above the Linux maximum, so that no process can have it. */
const UNUSED_PID = 2 ** 22 + 1;

let mount: string;
beforeEach(async () => {
  mount = await mkdtemp(join(tmpdir(), 'ruche-cgroups-'));
  await mkdir(join(mount, 'ruche', 'c1', 'below'), { recursive: true });
});
afterEach(() => rm(mount, { recursive: true }));

const groups = () => new Cgroups({ version: 2, mounts: [mount], parent: 'ruche' });

test('fails to remove a container whose processes cannot be killed', async () => {
  await writeFile(join(mount, 'ruche/c1/cgroup.procs'), `${UNUSED_PID}\n`);
  await expect(groups().removeContainer('c1')).rejects.toThrow(`processes did not exit: ${UNUSED_PID}`);
});

test('removes empty cgroups, children first', async () => {
  await groups().removeContainer('c1');
  await expect(rm(join(mount, 'ruche/c1'))).rejects.toMatchObject({ code: 'ENOENT' });
});

test('leaves parent cgroups that are in use, and waits for the last monitors to exit when idle', async () => {
  const monitors = join(mount, 'ruche-monitors');
  await mkdir(monitors);
  await writeFile(join(monitors, 'cgroup.procs'), `${UNUSED_PID}\n`);
  await groups().removeEmptyParents(false);
  expect(await readdir(mount)).toEqual(['ruche-monitors']);
  const removal = groups().removeEmptyParents(true);
  await rm(join(monitors, 'cgroup.procs'));
  await removal;
  expect(await readdir(mount)).toEqual([]);
});

test.each([
  [1, 'freezer.state', 'FROZEN', 'THAWED', 'freezer.state', ''],
  [2, 'cgroup.freeze', '1', '0', 'cgroup.events', 'populated 1\nfrozen 0\n'],
] as const)(
  'cgroup v%i freezes through %s and waits until all processes are frozen',
  async (version, file, frozen, thawed, statusFile, initialStatus) => {
    const freezerMount = join(mount, 'freezer');
    const at = (name: string) => join(freezerMount, 'ruche/c1', name);
    await mkdir(at(''), { recursive: true });
    await writeFile(at(file), '');
    await writeFile(at(statusFile), initialStatus);
    const cgroups = new Cgroups({ version, mounts: [freezerMount], parent: 'ruche' });
    const freezing = cgroups.freeze('c1');
    if (version === 2) await writeFile(at(statusFile), 'populated 1\nfrozen 1\n');
    await freezing;
    expect(await readFile(at(file), 'utf8')).toContain(frozen);
    await cgroups.thaw('c1');
    expect(await readFile(at(file), 'utf8')).toContain(thawed);
    await cgroups.thaw('gone');
  },
);
