import { expect, test } from 'vitest';
import type { ExpectedVolume } from '../../model/index.ts';
import { type FoundDirectory, type VolumeMark, VolumeMarks } from './marks.ts';

const never = new AbortController().signal;
const expectedVolume = { ID: 'a', Name: 'data', Generation: 1, State: 'marked', IsRequired: true } as const;

/** Returns a node that has marked its volume. */
async function markedNode(directory: FoundDirectory = { state: 'none' }) {
  const disk: { fingerprint?: string; directory: FoundDirectory; mark?: VolumeMark | undefined } = {
    fingerprint: 'first',
    directory,
  };
  const marks = new VolumeMarks({
    read: async () => disk.mark,
    write: async (mark) => void Object.assign(disk, { mark }),
    remove: async () => void Object.assign(disk, { mark: undefined }),
    fingerprint: async () => disk.fingerprint,
    findHostDirectory: async () => disk.directory,
  });
  const problem = async (change: Partial<ExpectedVolume> = {}) =>
    (await marks.check({ ...expectedVolume, ...change }, never)).problem;
  expect([await problem(), await problem({ State: 'unmarked' }), await problem()]).toEqual([
    'replaced',
    undefined,
    undefined,
  ]);
  return { disk, marks, problem };
}

test.each(['marked', 'unmarked'] as const)(
  'detects a volume that was deleted and created again, for a record that is %s',
  async (State) => {
    const { disk, marks, problem } = await markedNode();
    expect(await marks.isProtected('data', never)).toBe(true);
    delete disk.fingerprint;
    expect(await problem({ State })).toBe('missing');
    disk.fingerprint = 'second';
    expect([await problem({ State }), await marks.isProtected('data', never)]).toEqual(['replaced', false]);
  },
);

test('refuses a superseded copy to an older state and to a new record, but not to a later generation', async () => {
  const { marks, problem } = await markedNode();
  await marks.supersede({ ...expectedVolume, Generation: 2 }, never);
  for (const change of [{}, { State: 'unmarked' }, { ID: 'b', State: 'new' }, { ID: 'b', State: 'unmarked' }] as const)
    expect(await problem(change)).toBe('superseded');
  expect(await marks.isProtected('data', never)).toBe(false);
  expect(await problem({ Generation: 3, State: 'unmarked' })).toBeUndefined();
});

test('ignores a late request to supersede data that has returned, and reports its generation to an older state', async () => {
  const { marks, problem } = await markedNode();
  await problem({ Generation: 3, State: 'unmarked' });
  await marks.supersede({ ...expectedVolume, Generation: 2 }, never);
  expect(await marks.check(expectedVolume, never)).toEqual({ generation: 3 });
});

const successor = { ...expectedVolume, Generation: 2 };

test('retires an earlier generation once, and does not report it as missing to an older state', async () => {
  const { disk, marks, problem } = await markedNode();
  const saved: unknown[] = [];
  const steps = { save: async () => saved.push(disk.fingerprint), remove: async () => void delete disk.fingerprint };
  await Promise.all([marks.retire(successor, steps, never), marks.retire(successor, steps, never)]);
  expect([saved, disk.fingerprint, await problem()]).toEqual([['first'], undefined, 'superseded']);
});

test('does not offer a retired volume to a reset', async () => {
  const { disk, marks, problem } = await markedNode();
  await marks.retire(
    successor,
    { save: async () => undefined, remove: async () => void delete disk.fingerprint },
    never,
  );
  expect(await problem({ ...successor, State: 'new' })).toBe('missing');
});

test('a late request retires no data that has arrived since', async () => {
  const { marks, problem } = await markedNode();
  const retire = (save: () => Promise<void> = () => expect.unreachable()) =>
    marks.retire(successor, { save, remove: () => expect.unreachable() }, never);
  // A swap puts the data of the third generation in place while the snapshot is taken.
  await retire(() => marks.protect('data', never));
  await retire();
  await marks.supersede(successor, never);
  await retire();
  expect(await problem({ Generation: 3, State: 'unmarked' })).toBeUndefined();
  await retire();
});

const onDisk = { inode: '2', createdAt: 100, mountPoint: '/mnt/disk' };
const onRoot = { inode: '7', createdAt: 50, mountPoint: '/' };
const onShare = { inode: '9', createdAt: 0, mountPoint: '/mnt/share' };

test.each([
  ['an empty mount point', onDisk, { state: 'empty', identity: onRoot }, 'missing'],
  ['a mount point with stray files', onDisk, { state: 'filled', identity: onRoot }, 'missing'],
  ['a new, empty disk', onDisk, { state: 'empty', identity: { ...onDisk, createdAt: 200 } }, 'missing'],
  ['a directory that is gone', onDisk, { state: 'missing' }, 'missing'],
  ['an unmounted file share', onShare, { state: 'empty', identity: onRoot }, 'missing'],
  ['the same directory without files', onDisk, { state: 'empty', identity: onDisk }, undefined],
  ['a copy on a new disk', onRoot, { state: 'filled', identity: onDisk }, undefined],
  ['a file share that invents inodes', onShare, { state: 'empty', identity: { ...onShare, inode: '1' } }, undefined],
] as const)('host data that is now %s', async (_what, identity, found, expected) => {
  const { disk, problem } = await markedNode({ state: 'filled', identity });
  disk.directory = found;
  expect(await problem()).toBe(expected);
  expect(await problem({ Generation: 2, State: 'unmarked' }), 'after a reset').toBeUndefined();
});

test('a host path without a record waits for its disk, until that returns or the directory gets a file', async () => {
  const { disk, marks } = await markedNode();
  disk.mark = undefined;
  const missingDisk = (state: 'empty' | 'filled', identity: typeof onDisk) => {
    disk.directory = { state, identity };
    return marks.findUnmountedDisk('/mnt/disk', never);
  };
  expect(await missingDisk('empty', onRoot), 'before the first use').toBeUndefined();
  expect(await missingDisk('empty', onDisk)).toBeUndefined();
  expect([await missingDisk('empty', onRoot), await missingDisk('empty', onRoot)]).toEqual(['/mnt/disk', '/mnt/disk']);
  expect(await missingDisk('filled', onDisk)).toBeUndefined();
  expect(await missingDisk('filled', onRoot)).toBeUndefined();
  expect(await missingDisk('empty', onRoot), 'after the user has given up the disk').toBeUndefined();
});

test('the search for a disk keeps the mark of a record', async () => {
  const { disk, marks, problem } = await markedNode({ state: 'filled', identity: onDisk });
  disk.directory = { state: 'filled', identity: onRoot };
  expect(await marks.findUnmountedDisk('data', never)).toBeUndefined();
  expect(await problem()).toBe('missing');
});
