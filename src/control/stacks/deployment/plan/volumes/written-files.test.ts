// @slow

import { expect, test } from 'vitest';
import { ComposeWorld } from '../../../../../../test/support/control/compose-world.ts';
import { service } from '../../../../../../test/support/control/stack-world.ts';
import { describeReadOnlyFiles, MOUNTED_FILES_LABEL, WRITABLE_FILES_LABEL } from '../../../../../model/index.ts';

const files = { 'users.json': '[]', 'empty.json': '' };

/** Returns what happens when a task writes to a path. */
function treatmentOf(world: ComposeWorld, key: string, path: string): string {
  const { Mounts = [], Labels = {} } = world.containerOf(key);
  if (Labels[WRITABLE_FILES_LABEL]?.split('\n').includes(path)) return 'copy';
  return Mounts.some(({ Target, ReadOnly }) => Target === path && !ReadOnly) ? 'data' : 'read-only';
}

test.each(
  Object.keys(files).flatMap((file) => [
    ['read-only', file, '/app/file', []],
    ['data', file, '/app/file:rw', []],
    ['data', file, '/data/file', ['data:/data']],
    ['data', file, '/image-volume/file', []],
    ['read-only', file, '/data/file:ro', ['data:/data']],
    ['read-only', file, '/data/file', ['data:/data:ro']],
    ['copy', file, '/var/cache/app/file', []],
  ]),
)('a write is %s if %s is mounted at %s beside %j', (treatment, file, target, others) => {
  const world = new ComposeWorld({ app: { volumes: ['/image-volume', '/var/cache/app'] } });
  const app = { volumes: [`./${file}:${target}`, ...others] };
  world.up({ app }, { files });
  expect(treatmentOf(world, 'app', String(target).replace(/:.*/, ''))).toBe(treatment);
  expect(world.named('app').Spec.Labels).not.toHaveProperty([MOUNTED_FILES_LABEL]);

  const tasks = world.taskIds('app');
  expect(world.up({ app }, { files }).questions).toEqual([]);
  expect(world.taskIds('app')).toEqual(tasks);
});

test('a service that reads a file runs beside the one that writes to it, and mounts the same volume', () => {
  const world = new ComposeWorld();
  const services = { app: { volumes: ['./users.json:/a:rw'] }, reader: { volumes: ['./users.json:/b:ro'] } };
  world.up(services, { files });
  const [{ Source } = expect.unreachable()] = world.containerOf('app').Mounts ?? [];
  expect(world.containerOf('reader').Mounts).toMatchObject([{ Source, ReadOnly: true }]);
  expect(world.nodesOf('reader')).toEqual(world.nodesOf('app'));
});

test('the advice for a failed task names only the files without ":ro"', () => {
  const world = new ComposeWorld();
  world.up({ app: { volumes: ['./users.json:/a', './empty.json:/b:ro'] } }, { files });
  expect(describeReadOnlyFiles(world.named('app').Spec)).toMatch(/^If the task must write to \/a, add ":rw"/);
});

const withIgnoredFile = { volumes: ['./users.json:/a'], deploy: { labels: { 'ruche.volume.ignore': '/a' } } };
const withCopy = service('app', 'app:1', { container: { Labels: { [WRITABLE_FILES_LABEL]: '/a' } } });

/** Returns a stack whose tasks each get a writable copy of a file, as with version 0.6. */
function deployedByOldVersion(): ComposeWorld {
  const world = new ComposeWorld();
  world.up({ app: withIgnoredFile }, { files });
  return world;
}

test('refuses the writable copies that a client of version 0.6 asks for', () => {
  expect(() => new ComposeWorld().start([withCopy])).toThrow('writes to /a would be lost');
});

test('asks once before the writable copies of version 0.6 are discarded', () => {
  const world = deployedByOldVersion();
  const up = () => world.up({ app: { volumes: ['./users.json:/a'] } }, { files }).questions;
  expect([up(), up()]).toEqual([[expect.stringContaining('/a becomes read-only')], []]);
});

test('does not advise ":rw" for a mount that has it', () => {
  const world = deployedByOldVersion();
  const { questions } = world.up({ app: { volumes: ['./users.json:/a:rw'] } }, { files });
  expect(questions).toEqual([expect.stringMatching(/\/a becomes data.*into the project first$/)]);
});

test.each(['/a', '/a:rw'])('asks before a rollback brings the writable copy of version 0.6 back to %s', (target) => {
  const world = deployedByOldVersion();
  world.up({ app: { volumes: [`./users.json:${target}`] } }, { files });
  const messages = world.startRollback(1).questions.map(({ message }) => message);
  expect(messages).toContainEqual(expect.stringContaining('a fresh copy of /a'));
});

test('does not ask about a copy that a rollback leaves as it is', () => {
  const world = deployedByOldVersion();
  world.up({ app: { ...withIgnoredFile, command: 'serve' } }, { files });
  expect(world.startRollback(1).questions).toEqual([]);
});

test.each(['{', '[{"Target":"/a"}]'])('rejects the list of files %s', (list) => {
  const app = service('app', 'app:1', { Labels: { [MOUNTED_FILES_LABEL]: list } });
  expect(() => new ComposeWorld().start([app])).toThrow(`the label ${MOUNTED_FILES_LABEL} is not valid`);
});
