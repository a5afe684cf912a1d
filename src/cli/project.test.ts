import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createProgram } from './program.ts';
import { requireStack } from './project.ts';

const SHOP = `name: shop\nservices: {web: {image: "web:\${UNSET_TAG:?}"}, db: {image: db, profiles: [data]}}`;

/** Works in a subdirectory of a directory with these files. */
function enter(files: Readonly<Record<string, string>>): void {
  const directory = mkdtempSync(join(tmpdir(), 'ruche-project-'));
  mkdirSync(join(directory, 'src'));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  vi.spyOn(process, 'cwd').mockReturnValue(join(directory, 'src'));
  onTestFinished(() => {
    vi.restoreAllMocks();
    rmSync(directory, { recursive: true });
  });
}

/** Returns the arguments that the action of a command gets. */
async function argumentsOf(line: string): Promise<string> {
  const program = createProgram();
  const action = vi.fn();
  program.hook('preAction', (_program, command) => void command.action(action));
  await program.parseAsync(line.split(' '), { from: 'user' });
  return action.mock.calls.flat().slice(0, -2).flat().join(' ');
}

test.each([
  ['logs -f web db', 'shop_web shop_db'],
  ['logs shop_web blog_web website', 'shop_web blog_web website'],
  ['exec db.1 ping web', 'shop_db.1 ping web'],
  ['scale web=3', 'shop_web=3'],
  ['volume move db web', 'shop_db web'],
  ['restart --stack blog web blog_db', 'blog_web blog_db'],
  ['history --stack blog web', 'web'],
  ['deploy web', 'web'],
  ['volume rm db', 'db'],
])('in a project, "%s" is about: %s', async (line, expected) => {
  enter({ 'compose.yaml': SHOP });
  expect(await argumentsOf(line)).toBe(expected);
});

test('finds the name in .env, and the services of included files', async () => {
  enter({
    'compose.yaml': 'include: [db.yaml]',
    'db.yaml': 'services: {db: {image: db}}',
    '.env': 'COMPOSE_PROJECT_NAME=staging',
  });
  expect([await requireStack(undefined), await argumentsOf('exec db')]).toEqual(['staging', 'staging_db']);
});

test('without a project, names stay as they are, and a stack must be named', async () => {
  enter({});
  expect(await argumentsOf('logs web')).toBe('web');
  await expect(requireStack(undefined)).rejects.toThrow('name a stack');
});

test('a broken file selects no stack, but full names work with a warning', async () => {
  enter({ 'compose.yaml': 'services: [' });
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  expect(await argumentsOf('logs shop_web')).toBe('shop_web');
  expect(write).toHaveBeenCalledWith(expect.stringContaining('compose.yaml'));
  await expect(requireStack(undefined)).rejects.toThrow('cannot be read');
});
