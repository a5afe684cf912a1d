import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import type { ContainerId } from '../../../model/index.ts';
import type { VolumeMessage } from '../../port/volumes.ts';
import { runCommand } from '../host/command.ts';
import type { ResolvedMount } from './volume-record.ts';
import { ANONYMOUS_LABEL } from './volume-record.ts';
import { Volumes } from './volumes.ts';

let directory: string;
const warnings: string[] = [];
const failures: unknown[] = [];
const [one, two] = ['1'.repeat(64), '2'.repeat(64)] as [ContainerId, ContainerId];
const plain = { labels: {}, options: {} };
const none = new Map<string, readonly string[]>();

/** Volumes over the directory as a daemon that starts finds them, with the containers that it knows. */
async function open(users: Parameters<Volumes['recover']>[0] = []): Promise<Volumes> {
  const volumes = new Volumes({
    directory,
    clock: new ManualClock(Date.UTC(2026, 0, 1)),
    random: new SeededRandom(7),
    launcher: { run: (file, args) => runCommand(file, args) },
    log: { warn: (_facts, event) => void warnings.push(event), error: (facts) => void failures.push(facts.cause) },
  });
  await volumes.load();
  await volumes.recover(users);
  return volumes;
}

const named = (name: string) => ({ name, driver: '', options: {}, labels: {} });
const names = (volumes: Volumes): string[] => volumes.list(none).map(({ Name }) => Name);
const mounted = (volumeName: string): ResolvedMount => ({
  kind: 'volume',
  source: '/x',
  target: '/x',
  readOnly: false,
  shallowReadOnly: false,
  recursive: true,
  propagation: 'rprivate',
  volumeName,
});

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'ruche-volumes-'));
  warnings.length = 0;
  failures.length = 0;
});
afterEach(() => rmSync(directory, { recursive: true }));

describe('a volume that a container uses', () => {
  test('is held from the claim on, before anybody knows the container', async () => {
    const volumes = await open();
    const [claimed, removed] = await Promise.allSettled([
      volumes.claim({ name: 'data', ...plain }, one),
      volumes.remove('data', { force: true }),
    ]);
    expect(claimed).toMatchObject({ status: 'fulfilled' });
    // Either it was removed before it was made, or it is held: never taken from under the container.
    if (removed.status === 'rejected') expect(removed.reason.message).toContain('volume is in use');
    expect(names(volumes)).toEqual(['data']);
    await expect(volumes.remove('data', { force: true })).rejects.toThrow(`remove data: volume is in use - [${one}]`);
    await volumes.letGo(one);
    await volumes.remove('data', { force: false });
    expect(names(volumes)).toEqual([]);
  });

  test('claims and removals in any order leave no container without its volume', async () => {
    const volumes = await open();
    const containers = Array.from({ length: 20 }, (_, at) => String(at).padStart(64, '0') as ContainerId);
    await Promise.all(
      containers.flatMap((container) => [
        volumes.claim({ name: 'data', ...plain }, container).then(({ path }) => expect(existsSync(path)).toBe(true)),
        volumes.remove('data', { force: true }).catch((error: Error) => expect(error.message).toContain('in use')),
      ]),
    );
    expect(existsSync(volumes.inspect('data').Mountpoint)).toBe(true);
  });

  test('is held again after a restart', async () => {
    await (await open()).claim({ name: 'data', ...plain }, one);
    const again = await open([{ id: one, mounts: [mounted('data')], isRunning: false }]);
    await expect(again.remove('data', { force: false })).rejects.toThrow('volume is in use');
    expect(again.list(new Map([['dangling', ['true']]]))).toEqual([]);
  });
});

describe('a volume without a name', () => {
  test('goes with its container, but not while another uses it', async () => {
    const volumes = await open();
    const { name } = await volumes.claim(plain, one);
    expect(volumes.inspect(name).Labels).toEqual({ [ANONYMOUS_LABEL]: '' });
    await volumes.claim({ name, ...plain }, two);
    await volumes.letGo(one);
    expect(names(volumes)).toEqual([name]);
    const other = await volumes.claim(plain, two);
    await volumes.letGo(two);
    expect(names(volumes)).not.toContain(other.name);
  });

  test('outlives a container that leaves it behind, also a restart; one whose container never came goes', async () => {
    const volumes = await open();
    const kept = await volumes.claim(plain, one);
    await volumes.keep(one);
    await volumes.letGo(one);
    const lost = await volumes.claim(plain, two);
    expect(names(await open())).toEqual([kept.name]);
    expect(existsSync(lost.path)).toBe(false);
  });
});

test('removals that a crash cut short are ended; what is no volume is left alone; a damaged record keeps its content', async () => {
  const volumes = await open();
  await volumes.create(named('gone'));
  await volumes.create(named('hurt'));
  const { Mountpoint } = volumes.inspect('hurt');
  writeFileSync(join(Mountpoint, 'precious'), '');
  writeFileSync(join(Mountpoint, '../volume.json'), '{"version":1,"na');
  const [doomed, foreign] = [join(directory, '.removing-1'), join(directory, 'foreign')];
  for (const path of [doomed, foreign]) await runCommand('cp', ['-a', join(directory, 'gone'), path]);
  rmSync(join(foreign, 'volume.json'));
  const again = await open();
  expect(names(again)).toEqual(['gone']);
  expect([existsSync(doomed), existsSync(foreign), warnings]).toEqual([false, true, ['volume record unreadable']]);
  await again.create(named('hurt'));
  expect(existsSync(join(Mountpoint, 'precious'))).toBe(true);
});

test.each([
  ['null', 'null'],
  ['a list', '[]'],
  ['nothing', ''],
  ['zeros', '\0\0\0\0'],
  ['no labels', '{"version":1,"name":"hurt","createdAt":"2026-01-01T00:00:00Z","options":{}}'],
  ['options that are no texts', '{"version":1,"name":"hurt","createdAt":"x","labels":{},"options":{"type":1}}'],
  ['the record of another', '{"version":1,"name":"other","createdAt":"x","labels":{},"options":{}}'],
])('a record of %s costs no other volume, and no content', async (_what, text) => {
  const volumes = await open();
  await volumes.create(named('kept'));
  await volumes.create(named('hurt'));
  const { Mountpoint } = volumes.inspect('hurt');
  writeFileSync(join(Mountpoint, '../volume.json'), text);
  writeFileSync(join(directory, 'stray'), '');
  const again = await open();
  expect([names(again), warnings]).toEqual([['kept'], ['volume record unreadable']]);
  expect(existsSync(Mountpoint)).toBe(true);
});

test('a volume for which the disk has no room is refused with the way out, and made once there is some', async () => {
  const volumes = await open();
  mkdirSync(join(directory, 'large'));
  const draft = join(directory, 'large', '.volume.json.new');
  symlinkSync('/dev/full', draft);
  await expect(volumes.create(named('large'))).rejects.toThrow('no space left on device: free some on the disk');
  expect(names(volumes)).toEqual([]);
  rmSync(draft);
  await volumes.create(named('large'));
  expect(names(await open())).toEqual(['large']);
});

test('a record of another version is refused rather than guessed at', async () => {
  const volumes = await open();
  await volumes.create(named('newer'));
  writeFileSync(join(volumes.inspect('newer').Mountpoint, '../volume.json'), '{"version":2}');
  await expect(open()).rejects.toThrow('has format 2');
});

test('a name as long as a file’s is made and removed', async () => {
  const volumes = await open();
  await volumes.create(named('x'.repeat(255)));
  await volumes.remove('x'.repeat(255), { force: false });
  expect(names(await open())).toEqual([]);
});

test('the content of a device that is still mounted does not go with the volume', async () => {
  const volumes = await open();
  await volumes.create({ ...named('share'), options: { type: 'none', o: 'bind', device: '/srv' } });
  const { Mountpoint } = volumes.inspect('share');
  writeFileSync(join(Mountpoint, 'of-the-device'), '');
  await expect(volumes.remove('share', { force: true })).rejects.toThrow('its device may still be mounted');
  expect(existsSync(join(Mountpoint, 'of-the-device'))).toBe(true);
});

test('a device that can’t be mounted fails the start for good: its task is replaced, and an update of it can pause', async () => {
  const volumes = await open();
  await volumes.create({ ...named('share'), options: { type: 'none', o: 'bind', device: '/nowhere' } });
  const begun = volumes.begin({ id: one, mounts: [mounted('share')] });
  await expect(begun).rejects.toMatchObject({
    name: 'RucheError',
    retryable: false,
    code: 'volume-mount-failed',
    kind: 'internal',
  });
});

test('why a device can’t be mounted is told in one line, as tables need it', async () => {
  const volumes = await open();
  await volumes.create({ ...named('share'), options: { type: 'no-such-type', device: '/nowhere' } });
  const begun = volumes.begin({ id: one, mounts: [mounted('share')] });
  await expect(begun).rejects.toThrow(/^error while mounting volume .+: failed to mount local volume: [^\n]+$/);
  await expect(begun).rejects.not.toThrow('dmesg');
});

test('prune takes what nobody named, with all what nobody uses, and never a device', async () => {
  const volumes = await open();
  const told: VolumeMessage[] = [];
  volumes.subscribe((message) => told.push(message));
  await volumes.create({ ...named('labelled'), labels: { keep: 'yes' } });
  await volumes.create({ ...named('device'), options: { type: 'tmpfs', device: 'tmpfs' } });
  await volumes.create(named('used'));
  await volumes.claim({ name: 'used', ...plain }, one);
  const { Name, Mountpoint } = await volumes.create(named(''));
  writeFileSync(join(Mountpoint, 'file'), 'x'.repeat(123));
  const filters = (all: string[], unwanted: string[]) =>
    new Map([
      ['all', all],
      ['label!', unwanted],
    ]);
  expect(await volumes.prune(none)).toEqual({ VolumesDeleted: [Name], SpaceReclaimed: 123 });
  expect((await volumes.prune(filters(['1'], ['keep=yes']))).VolumesDeleted).toEqual([]);
  expect((await volumes.prune(filters(['true'], []))).VolumesDeleted).toEqual(['labelled']);
  expect(names(volumes)).toEqual(['device', 'used']);
  const pruned = told.filter(({ Action }) => Action === 'prune').map(({ Actor }) => Actor.Attributes);
  expect(pruned).toEqual([{ reclaimed: '123' }, { reclaimed: '0' }, { reclaimed: '0' }]);
});

test('who listens and throws is logged, and stops neither the others nor what is done to the volume', async () => {
  const volumes = await open();
  const failure = new Error('a client that is gone');
  const heard: string[] = [];
  volumes.subscribe(() => {
    throw failure;
  });
  volumes.subscribe(({ Action, Actor }) => heard.push(`${Action} ${Actor.ID}`));
  await volumes.create({ name: 'data', driver: '', options: {}, labels: {} });
  await volumes.remove('data', { force: false });
  expect([heard, failures, names(volumes)]).toEqual([['create data', 'destroy data'], [failure, failure], []]);
});
