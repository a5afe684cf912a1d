import { existsSync, realpathSync } from 'node:fs';
import { join, relative } from 'node:path';
import type { Command } from 'commander';
import { formatList } from '../../../base/index.ts';
import { quoteCommand } from '../../../model/index.ts';
import { ExecError } from '../../../os/index.ts';
import { Repository } from '../../everyday/deploy/checkout/repository.ts';
import { type ListFlags, quietOption } from '../../shared/options.ts';
import { printJson, printNote, printPlain, printTable } from '../../shared/output.ts';
import { version } from '../../shared/version.ts';
import { applicationCliError } from '../errors.ts';
import { RECIPES, readRecipe } from './recipes.ts';
import {
  CONFLICT_SUFFIX,
  createCopy,
  type FileResult,
  MANIFEST_FILE,
  type RecipeRelease,
  updateCopy,
} from './update.ts';

const RESULT_LINES: Readonly<Record<FileResult, (path: string) => string>> = {
  added: (path) => `Added ${path}`,
  updated: (path) => `Updated ${path}`,
  removed: (path) => `Removed ${path}`,
  obsolete: (path) => `Kept ${path}, which you have changed, although the recipe no longer has it`,
  conflict: (path) => `Conflict: you have changed ${path}, so the recipe's version is in ${path}${CONFLICT_SUFFIX}`,
};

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
    .description('Write the files of a recipe to a new directory, or update an earlier copy')
    .option('--directory <path>', 'The directory to create or update (default: the name of the recipe)')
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
  if (recipe === undefined) throw applicationCliError('recipe-unknown', { name });
  const release = { recipe, version: version.replace(/-.*/, ''), files: readRecipe(recipe) };
  if (existsSync(directory)) await update(release, directory);
  else await create(release, directory);
  await warnIfIgnored(directory, [...Object.keys(release.files), MANIFEST_FILE]);
}

async function create(release: RecipeRelease, directory: string): Promise<void> {
  await createCopy(release, directory);
  printPlain(
    `Created ${directory}. Add this to your Compose file, and run ${quoteCommand({ Kind: 'deploy' })}:`,
    '',
    `  include: [${join(directory, 'compose.yaml')}]`,
    '',
    ...release.recipe.usage,
    `Git ignores the passwords in ${join(directory, 'secrets')}. Keep a copy, and add that path to your .dockerignore.`,
  );
}

async function update(release: RecipeRelease, directory: string): Promise<void> {
  const results = await updateCopy(release, directory);
  if (results.size === 0) return printPlain(`${directory} is up to date.`);
  const lines = Array.from(results, ([name, result]) => RESULT_LINES[result](join(directory, name)));
  const hasConflicts = [...results.values()].includes('conflict');
  const nextStep = hasConflicts
    ? `The files depend on each other, so merge and delete each ${CONFLICT_SUFFIX} file before you deploy.`
    : `Review the changes, and run ${quoteCommand({ Kind: 'deploy' })}.`;
  printPlain(...lines, '', nextStep);
  if (hasConflicts) process.exitCode = 1;
}

/** Many projects ignore `bin`, or a local data directory named `postgres`. */
async function warnIfIgnored(directory: string, names: readonly string[]): Promise<void> {
  const root = realpathSync(directory);
  try {
    const repository = await Repository.around(root);
    const ignored = (await repository?.ignored(names.map((name) => join(root, name)))) ?? [];
    const paths = Array.from(ignored, (path) => join(directory, relative(root, path)));
    if (paths.length > 0)
      printNote(
        `Warning: Git ignores ${formatList(paths)}, so a clone cannot deploy the recipe. Correct your .gitignore.`,
      );
  } catch (error) {
    if (!(error instanceof ExecError)) throw error;
    printNote(`Warning: it is unknown whether Git ignores the recipe: ${error.message}`);
  }
}
