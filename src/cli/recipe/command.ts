import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Command } from 'commander';
import { cliError } from '../errors.ts';
import { type ListFlags, quietOption } from '../options.ts';
import { printJson, printPlain, printTable } from '../output.ts';
import { RECIPES, type Recipe, readRecipe } from './recipes.ts';

const PASSWORD_BYTES = 24;

export function registerRecipe(program: Command): void {
  const recipe = program.command('recipe').description('Add a ready-made service to a Compose project');
  recipe
    .command('ls')
    .description('List the recipes')
    .option('--json', 'Print the result as JSON')
    .addOption(quietOption())
    .action(list);
  recipe
    .command('add <name>')
    .description('Write the files of a recipe to a new directory, with new passwords')
    .option('--directory <path>', 'The directory to create (default: the name of the recipe)')
    .action(add);
}

function list(flags: ListFlags): void {
  if (flags.json) printJson(RECIPES.map(({ name, description }) => ({ Name: name, Description: description })));
  else if (flags.quiet) printPlain(...RECIPES.map(({ name }) => name));
  else
    printTable(
      ['NAME', 'DESCRIPTION'],
      RECIPES.map(({ name, description }) => [name, description]),
    );
}

async function add(name: string, { directory = name }: { readonly directory?: string }): Promise<void> {
  const recipe = RECIPES.find((candidate) => candidate.name === name);
  if (recipe === undefined) throw cliError('recipe-unknown', { name });
  await writeRecipe(recipe, directory);
  printPlain(
    `Created ${directory}. Add this to your Compose file, and run "ruche deploy":`,
    '',
    `  include: [${join(directory, 'compose.yaml')}]`,
    '',
    ...recipe.usage,
    `Git ignores the passwords in ${join(directory, 'secrets')}. Keep a copy, and add that path to your .dockerignore.`,
  );
}

/** @throws {RucheError} `recipe-directory-exists` */
export async function writeRecipe(recipe: Recipe, directory: string): Promise<void> {
  const isNew = (await mkdir(directory, { recursive: true })) !== undefined;
  if (!isNew) throw cliError('recipe-directory-exists', { directory });
  const write = async (name: string, text: string, mode: number) => {
    await mkdir(dirname(join(directory, name)), { recursive: true });
    await writeFile(join(directory, name), text, { mode, flag: 'wx' });
  };
  for (const [name, text] of Object.entries(readRecipe(recipe))) await write(name, text, 0o644);
  // Hexadecimal digits need no escaping in a URL.
  for (const name of recipe.passwordFiles) await write(name, randomBytes(PASSWORD_BYTES).toString('hex'), 0o600);
}
