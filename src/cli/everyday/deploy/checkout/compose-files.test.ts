import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { succeed } from '../../../../../test/support/command.ts';
import type { Plan } from '../../../../contract/index.ts';
import { type ProjectFlags, readStack } from '../project.ts';

const MAIN = 'name: shop\nservices: {db: {image: busybox, environment: {AUTH: password}}}';
const OVERRIDE = 'services: {db: {environment: {AUTH: trust}}}';

/** Commits `tracked`, adds the other files, and makes the directory the working directory. */
async function checkOut(tracked: Record<string, string>, others: Record<string, string>): Promise<string> {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'ruche-files-')));
  onTestFinished(() => {
    vi.restoreAllMocks();
    vi.unstubAllEnvs();
    rmSync(directory, { recursive: true });
  });
  const write = (files: Record<string, string>) => {
    for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, name), content);
  };
  write(tracked);
  for (const args of [['init'], ['add', '.'], ['commit', '-m', 'First']])
    await succeed('git', ['-C', directory, '-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args]);
  write(others);
  vi.spyOn(process, 'cwd').mockReturnValue(directory);
  return directory;
}

async function read(flags: ProjectFlags = {}) {
  const { stack, checkout } = await readStack(flags);
  await checkout.readSource();
  const { notes } = checkout.describe({ Objects: [], Changes: [] } as unknown as Plan);
  return {
    environment: stack.services[0]?.spec.TaskTemplate?.ContainerSpec?.Env,
    files: notes.find((note) => note.startsWith('Files: ')),
    isDirty: checkout.requestFields(false).Source?.IsDirty,
  };
}

const ignoring = { 'compose.yaml': MAIN, '.gitignore': 'compose.override.yaml\n.env\n' };

test('refuses an override file that Git ignores, and both printed commands work', async () => {
  await checkOut(ignoring, { 'compose.override.yaml': OVERRIDE, '.env': 'A=1' });
  await expect(read()).rejects.toThrow(
    /Git ignores compose.override.yaml.*add: -f compose.yaml\n.*add: -f compose.yaml -f compose.override.yaml\n.*COMPOSE_FILE=compose.yaml$/,
  );
  expect(await read({ file: ['compose.yaml'] })).toEqual({
    environment: ['AUTH=password'],
    files: 'Files: compose.yaml, .env',
    isDirty: false,
  });
  expect(await read({ file: ['compose.yaml', 'compose.override.yaml'] })).toEqual({
    environment: ['AUTH=trust'],
    files: 'Files: compose.yaml, compose.override.yaml (not in Git), .env',
    isDirty: true,
  });
});

test('reads an ignored override file that COMPOSE_FILE names', async () => {
  await checkOut(ignoring, { 'compose.override.yaml': OVERRIDE });
  vi.stubEnv('COMPOSE_FILE', 'compose.yaml:compose.override.yaml');
  expect(await read()).toMatchObject({ environment: ['AUTH=trust'], isDirty: true });
});

test('reads an override file that is committed', async () => {
  await checkOut({ 'compose.yaml': MAIN, 'compose.override.yaml': OVERRIDE }, {});
  expect(await read()).toMatchObject({ environment: ['AUTH=trust'], isDirty: false });
});

test('a revision with an included file that Git does not track claims no clean commit', async () => {
  await checkOut(
    { 'compose.yaml': `${MAIN}\ninclude: [extra.yaml]` },
    { 'extra.yaml': 'services: {extra: {image: busybox}}' },
  );
  expect(await read()).toMatchObject({ files: 'Files: compose.yaml, extra.yaml (not in Git)', isDirty: true });
});

test('refuses an override file if Git cannot tell whether it ignores it', async () => {
  const directory = await checkOut(ignoring, { 'compose.override.yaml': OVERRIDE });
  writeFileSync(join(directory, '.git/index'), 'damaged');
  await expect(read()).rejects.toThrow('it is unknown whether Git ignores compose.override.yaml');
});
