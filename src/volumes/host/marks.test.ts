import { expect, test } from 'vitest';
import type { ExpectedVolume } from '../../model/index.ts';
import { type VolumeMark, VolumeMarks } from './marks.ts';

const never = new AbortController().signal;
const expectedVolume = { ID: 'a', Name: 'data', Generation: 1, State: 'marked', IsRequired: true } as const;

/** Returns a node that has marked its volume. */
async function markedNode() {
  const disk: { fingerprint?: string; mark?: VolumeMark | undefined } = { fingerprint: 'first' };
  const marks = new VolumeMarks({
    read: async () => disk.mark,
    write: async (mark) => void Object.assign(disk, { mark }),
    remove: async () => void Object.assign(disk, { mark: undefined }),
    fingerprint: async () => disk.fingerprint,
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
