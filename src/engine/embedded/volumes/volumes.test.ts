import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import type { ContainerId } from '../../../model/index.ts';
import { runCommand } from '../../../os/index.ts';
import type { VolumeMessage } from '../../interface/volumes.ts';
import type { ResolvedMount } from './volume-record.ts';
import { ANONYMOUS_LABEL } from './volume-record.ts';
import { Volumes } from './volumes.ts';

let directory: string;
const warnings: string[] = [];
const failures: unknown[] = [];
const [one, two] = ['1'.repeat(64), '2'.repeat(64)] as [ContainerId, ContainerId];
const plain = { labels: {}, options: {} };
const none = new Map<string, readonly string[]>();

/** Loads the volumes from the directory as a starting daemon would, with `users` as its existing containers. */
async function open(users: Parameters<Volumes['recover']>[0] = []): Promise<Volumes> {
  const volumes = new Volumes({
    directory,
    pluginDirectories: [],
    clock: new ManualClock(Date.UTC(2026, 0, 1)),
    random: new SeededRandom(7),
    launcher: { run: (file, args) => runCommand(file, args) },
    log: { warn: (_fields, event) => void warnings.push(event), error: (fields) => void failures.push(fields.cause) },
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

describe('a volume in use by a container', () => {
  test('cannot be removed once it is claimed, even before the container exists', async () => {
    const volumes = await open();
    const [claimed, removed] = await Promise.allSettled([
      volumes.claim({ name: 'data', ...plain }, one),
      volumes.remove('data', { force: true }),
    ]);
    expect(claimed).toMatchObject({ status: 'fulfilled' });
    // Either the removal ran before the creation, or it was rejected. The container never loses its volume.
    if (removed.status === 'rejected') expect(removed.reason.message).toContain('volume is in use');
    expect(names(volumes)).toEqual(['data']);
    await expect(volumes.remove('data', { force: true })).rejects.toThrow(`remove data: volume is in use - [${one}]`);
    await volumes.release(one);
    await volumes.remove('data', { force: false });
    expect(names(volumes)).toEqual([]);
  });

  test('survives concurrent claims and removals in any order', async () => {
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

  test('is still in use after a restart', async () => {
    await (await open()).claim({ name: 'data', ...plain }, one);
    const restarted = await open([{ id: one, mounts: [mounted('data')], isRunning: false }]);
    await expect(restarted.remove('data', { force: false })).rejects.toThrow('volume is in use');
    expect(restarted.list(new Map([['dangling', ['true']]]))).toEqual([]);
  });
});

describe('an anonymous volume', () => {
  test('is removed with its container unless another container uses it', async () => {
    const volumes = await open();
    const { name } = await volumes.claim(plain, one);
    expect(volumes.inspect(name).Labels).toEqual({ [ANONYMOUS_LABEL]: '' });
    await volumes.claim({ name, ...plain }, two);
    await volumes.release(one);
    expect(names(volumes)).toEqual([name]);
    const other = await volumes.claim(plain, two);
    await volumes.release(two);
    expect(names(volumes)).not.toContain(other.name);
  });

  test('survives its container and a restart if disowned, but is removed if its container was never created', async () => {
    const volumes = await open();
    const disowned = await volumes.claim(plain, one);
    await volumes.disown(one);
    await volumes.release(one);
    const orphaned = await volumes.claim(plain, two);
    expect(names(await open())).toEqual([disowned.name]);
    expect(existsSync(orphaned.path)).toBe(false);
  });
});

test('completes interrupted removals, ignores unrelated directories, and preserves the content of a corrupt record', async () => {
  const volumes = await open();
  await volumes.create(named('gone'));
  await volumes.create(named('hurt'));
  const { Mountpoint } = volumes.inspect('hurt');
  writeFileSync(join(Mountpoint, 'precious'), '');
  writeFileSync(join(Mountpoint, '../volume.json'), '{"version":1,"na');
  const [trashPath, foreign] = [join(directory, '.removing-1'), join(directory, 'foreign')];
  for (const path of [trashPath, foreign]) await runCommand('cp', ['-a', join(directory, 'gone'), path]);
  rmSync(join(foreign, 'volume.json'));
  const restarted = await open();
  expect(names(restarted)).toEqual(['gone']);
  expect([existsSync(trashPath), existsSync(foreign), warnings]).toEqual([
    false,
    true,
    ['failed to read volume record'],
  ]);
  await restarted.create(named('hurt'));
  expect(existsSync(join(Mountpoint, 'precious'))).toBe(true);
});

test.each([
  ['null', 'null'],
  ['an array', '[]'],
  ['nothing', ''],
  ['zeros', '\0\0\0\0'],
  ['missing labels', '{"version":1,"name":"hurt","createdAt":"2026-01-01T00:00:00Z","options":{}}'],
  ['non-string options', '{"version":1,"name":"hurt","createdAt":"x","labels":{},"options":{"type":1}}'],
  ["another volume's name", '{"version":1,"name":"other","createdAt":"x","labels":{},"options":{}}'],
])('preserves other volumes and all content if a record contains %s', async (_what, text) => {
  const volumes = await open();
  await volumes.create(named('kept'));
  await volumes.create(named('hurt'));
  const { Mountpoint } = volumes.inspect('hurt');
  writeFileSync(join(Mountpoint, '../volume.json'), text);
  writeFileSync(join(directory, 'stray'), '');
  const restarted = await open();
  expect([names(restarted), warnings]).toEqual([['kept'], ['failed to read volume record']]);
  expect(existsSync(Mountpoint)).toBe(true);
});

test('reports a full disk with advice, and creates the volume once space is available', async () => {
  const volumes = await open();
  mkdirSync(join(directory, 'large'));
  const draft = join(directory, 'large', '.volume.json.new');
  symlinkSync('/dev/full', draft);
  await expect(volumes.create(named('large'))).rejects.toThrow('no space left on device: free up space on the disk');
  expect(names(volumes)).toEqual([]);
  rmSync(draft);
  await volumes.create(named('large'));
  expect(names(await open())).toEqual(['large']);
});

test('rejects a record with an unknown format version', async () => {
  const volumes = await open();
  await volumes.create(named('newer'));
  writeFileSync(join(volumes.inspect('newer').Mountpoint, '../volume.json'), '{"version":2}');
  await expect(open()).rejects.toThrow('has format 2');
});

test('creates and removes a volume with a name of maximum length', async () => {
  const volumes = await open();
  await volumes.create(named('x'.repeat(255)));
  await volumes.remove('x'.repeat(255), { force: false });
  expect(names(await open())).toEqual([]);
});

test('does not delete the content of a device that is still mounted', async () => {
  const volumes = await open();
  await volumes.create({ ...named('share'), options: { type: 'none', o: 'bind', device: '/srv' } });
  const { Mountpoint } = volumes.inspect('share');
  writeFileSync(join(Mountpoint, 'of-the-device'), '');
  await expect(volumes.remove('share', { force: true })).rejects.toThrow('its device may still be mounted');
  expect(existsSync(join(Mountpoint, 'of-the-device'))).toBe(true);
});

test('fails permanently if a device cannot be mounted, so that the task is replaced and an update can pause', async () => {
  const volumes = await open();
  await volumes.create({ ...named('share'), options: { type: 'none', o: 'bind', device: '/nowhere' } });
  const mounting = volumes.mount({ id: one, mounts: [mounted('share')] });
  await expect(mounting).rejects.toMatchObject({
    name: 'RucheError',
    retryable: false,
    code: 'volume-mount-failed',
    kind: 'internal',
  });
});

test('reports a mount error on one line, so that it fits in a table', async () => {
  const volumes = await open();
  await volumes.create({ ...named('share'), options: { type: 'no-such-type', device: '/nowhere' } });
  const mounting = volumes.mount({ id: one, mounts: [mounted('share')] });
  await expect(mounting).rejects.toThrow(/^error while mounting volume .+: failed to mount local volume: [^\n]+$/);
  await expect(mounting).rejects.not.toThrow('dmesg');
});

test('prunes anonymous volumes, or all unused ones with the all filter, but never device-backed volumes', async () => {
  const volumes = await open();
  const events: VolumeMessage[] = [];
  volumes.subscribe((message) => events.push(message));
  await volumes.create({ ...named('labelled'), labels: { keep: 'yes' } });
  await volumes.create({ ...named('device'), options: { type: 'tmpfs', device: 'tmpfs' } });
  await volumes.create(named('used'));
  await volumes.claim({ name: 'used', ...plain }, one);
  const { Name, Mountpoint } = await volumes.create(named(''));
  writeFileSync(join(Mountpoint, 'file'), 'x'.repeat(123));
  const filters = (all: string[], excluded: string[]) =>
    new Map([
      ['all', all],
      ['label!', excluded],
    ]);
  expect(await volumes.prune(none)).toEqual({ VolumesDeleted: [Name], SpaceReclaimed: 123 });
  expect((await volumes.prune(filters(['1'], ['keep=yes']))).VolumesDeleted).toEqual([]);
  expect((await volumes.prune(filters(['true'], []))).VolumesDeleted).toEqual(['labelled']);
  expect(names(volumes)).toEqual(['device', 'used']);
  const pruned = events.filter(({ Action }) => Action === 'prune').map(({ Actor }) => Actor.Attributes);
  expect(pruned).toEqual([{ reclaimed: '123' }, { reclaimed: '0' }, { reclaimed: '0' }]);
});

test('logs a listener that throws without affecting other listeners or the operation', async () => {
  const volumes = await open();
  const failure = new Error('client disconnected');
  const events: string[] = [];
  volumes.subscribe(() => {
    throw failure;
  });
  volumes.subscribe(({ Action, Actor }) => events.push(`${Action} ${Actor.ID}`));
  await volumes.create({ name: 'data', driver: '', options: {}, labels: {} });
  await volumes.remove('data', { force: false });
  expect([events, failures, names(volumes)]).toEqual([['create data', 'destroy data'], [failure, failure], []]);
});
