import { mkdtemp, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { writeRecipe } from './command.ts';
import { RECIPES } from './recipes.ts';

test.each(RECIPES)('gives each secret of $name a private password, and never overwrites it', async (recipe) => {
  const parent = await mkdtemp(join(tmpdir(), 'ruche-recipe-'));
  onTestFinished(() => rm(parent, { recursive: true }));
  const directory = join(parent, 'deploy/db');
  await writeRecipe(recipe, directory);
  const secrets: Record<string, { file: string }> = parse(
    await readFile(join(directory, 'compose.yaml'), 'utf8'),
  ).secrets;
  const paths = Object.values(secrets).map(({ file }) => join(directory, file));
  const readAll = () => Promise.all(paths.map((path) => readFile(path, 'utf8')));
  const passwords = await readAll();
  expect(new Set(passwords).size).toBe(recipe.passwordFiles.length);
  for (const path of paths) expect((await stat(path)).mode & 0o077).toBe(0);

  await expect(writeRecipe(recipe, directory)).rejects.toThrow('already exists');
  expect(await readAll()).toEqual(passwords);
});
