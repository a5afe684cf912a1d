import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { parse } from 'yaml';
import { succeed } from '../../../../test/support/command.ts';
import { registerRecipe } from './command.ts';
import { RECIPES, type Recipe, type RecipeFiles } from './recipes.ts';
import { createCopy, MANIFEST_FILE, updateCopy } from './update.ts';

let parent: string;
let directory: string;
beforeEach(async () => {
  parent = await mkdtemp(join(tmpdir(), 'ruche-recipe-'));
  directory = join(parent, 'deploy/db');
});
afterEach(() => rm(parent, { recursive: true }));

const read = (name: string) => readFile(join(directory, name), 'utf8');
const write = (name: string, text: string) => writeFile(join(directory, name), text);
const recipe: Recipe = { name: 'test', description: '', passwordFiles: [], usage: [] };
const release = (files: RecipeFiles, version = '0.5.0') => ({ recipe, version, files });
const update = async (files: RecipeFiles) => Object.fromEntries(await updateCopy(release(files), directory));

async function add(name: string): Promise<string> {
  const program = new Command();
  registerRecipe(program);
  using stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  await program.parseAsync(['recipe', 'add', name, '--directory', directory], { from: 'user' });
  return [...stdout.mock.calls, ...stderr.mock.calls].join('');
}

test.each(RECIPES)('gives each secret of $name a private password, and never writes another', async (each) => {
  await add(each.name);
  const secrets: Record<string, { file: string }> = parse(await read('compose.yaml')).secrets;
  const names = Object.values(secrets).map(({ file }) => file);
  const passwords = await Promise.all(names.map(read));
  expect(new Set(passwords).size).toBe(each.passwordFiles.length);
  for (const name of names) expect((await stat(join(directory, name))).mode & 0o077).toBe(0);

  expect(await add(each.name)).toContain('is up to date');
  expect(await Promise.all(names.map(read))).toEqual(passwords);
  await rm(join(directory, 'secrets'), { recursive: true });
  await add(each.name);
  expect(existsSync(join(directory, 'secrets'))).toBe(false);
});

test('updates only the files that the user has not changed, and reports a conflict until it is resolved', async () => {
  await createCopy(release({ plain: '1', edited: '1', both: '1', dropped: '1', adopted: '1' }), directory);
  for (const name of ['edited', 'both', 'adopted']) await write(name, 'mine');
  const next = { plain: '2', edited: '1', both: '2', 'a/b': '2' };
  expect(await update(next)).toEqual({
    plain: 'updated',
    both: 'conflict',
    dropped: 'removed',
    adopted: 'obsolete',
    'a/b': 'added',
  });
  for (const name of ['edited', 'both', 'adopted']) expect(await read(name)).toBe('mine');
  for (const name of ['plain', 'both.new', 'a/b']) expect(await read(name)).toBe('2');
  expect(existsSync(join(directory, 'dropped'))).toBe(false);
  expect(await update(next)).toEqual({ both: 'conflict' });
  await rm(join(directory, 'both.new'));
  expect(await update(next)).toEqual({});
});

test('refuses a foreign directory, a newer copy, a damaged manifest and paths that lead outside', async () => {
  await mkdir(directory, { recursive: true });
  await write('Dockerfile', 'FROM postgres');
  await expect(add('postgres')).rejects.toThrow('not a copy');
  await createCopy(release({}, '0.10.0'), directory);
  await expect(update({})).rejects.toThrow('upgrade this client');
  await write(MANIFEST_FILE, '<<<<<<< HEAD');
  await expect(update({})).rejects.toThrow('is invalid');
  await symlink(parent, join(directory, 'link'));
  for (const name of ['../file', 'link/file']) {
    await write(MANIFEST_FILE, JSON.stringify({ recipe: 'test', version: '0.5.0', digests: { [name]: '' } }));
    await expect(update({})).rejects.toThrow('leads out');
  }
});

test('warns if Git would ignore files of the recipe, even before the first commit', async () => {
  await succeed('git', ['init', parent]);
  expect(await add('postgres')).not.toContain('Warning');
  await writeFile(join(parent, '.gitignore'), 'bin/\n');
  expect(await add('postgres')).toMatch(/Warning: Git ignores .*bin\/member/);
});
