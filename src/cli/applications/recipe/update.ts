/** Writes a recipe into a project, and updates that copy later. */
import { hash, randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, realpath, rm, writeFile } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import { isOlderVersion, messageOf } from '../../../base/index.ts';
import { readIfExists } from '../../../os/index.ts';
import { resolveLinks } from '../../everyday/deploy/checkout/repository.ts';
import { applicationCliError } from '../errors.ts';
import type { Recipe, RecipeFiles } from './recipes.ts';

export const MANIFEST_FILE = '.recipe.json';
/** The new version of a file that the user has changed too gets this suffix. */
export const CONFLICT_SUFFIX = '.new';
const PASSWORD_BYTES = 24;
/** The digests only have to notice edits. */
const DIGEST_CHARACTERS = 16;

/** Records what Ruche has written, so that an update can detect which files the user has changed. It is committed with them. */
interface Manifest {
  readonly recipe: string;
  /** The version of Ruche, such as `0.5.0`. */
  readonly version: string;
  readonly digests: Readonly<Record<string, string>>;
}

/** A recipe as one version of Ruche has it. */
export interface RecipeRelease {
  readonly recipe: Recipe;
  readonly version: string;
  readonly files: RecipeFiles;
}

/** An `obsolete` file is no longer in the recipe, but it stays because the user has changed it. */
export type FileResult = 'added' | 'updated' | 'removed' | 'obsolete' | 'conflict';

/** Fills a directory that does not exist yet, and generates the passwords. */
export async function createCopy(release: RecipeRelease, directory: string): Promise<void> {
  // Hexadecimal digits need no escaping in a URL.
  for (const name of release.recipe.passwordFiles)
    await create(join(directory, name), randomBytes(PASSWORD_BYTES).toString('hex'), 0o600);
  for (const [name, text] of Object.entries(release.files)) await create(join(directory, name), text);
  await create(join(directory, MANIFEST_FILE), formatManifest(release));
}

/**
 * Updates the files that the user has not changed. It never writes a password, because a clone lacks those that are in use.
 *
 * @returns The files that have changed or need attention.
 * @throws {RucheError} `recipe-not-updatable`, before it changes anything.
 */
export async function updateCopy(release: RecipeRelease, directory: string): Promise<Map<string, FileResult>> {
  const root = await realpath(directory);
  const refuse = (reason: string) => applicationCliError('recipe-not-updatable', { directory, reason });
  const { recipe, version, files } = release;
  const manifest = await readManifest(root).catch((error: unknown) => {
    throw refuse(`${MANIFEST_FILE} is invalid (${messageOf(error)}); restore it from Git`);
  });
  if (manifest?.recipe !== recipe.name)
    throw refuse(`it is not a copy of the recipe ${recipe.name}; choose another place with --directory`);
  if (isOlderVersion(version, manifest.version))
    throw refuse(`it comes from Ruche ${manifest.version}; upgrade this client`);
  const names = Object.keys({ ...manifest.digests, ...files }).sort();
  const outside = names.find((name) => !resolveLinks(join(root, name)).startsWith(root + sep));
  if (outside !== undefined) throw refuse(`${outside} leads out of that directory; replace it with a regular file`);

  const results = new Map<string, FileResult>();
  for (const name of names) {
    const result = await updateFile(join(root, name), manifest.digests[name], files[name]);
    if (result !== undefined) results.set(name, result);
  }
  // This comes last, so that an interrupted update can be repeated.
  await replace(join(root, MANIFEST_FILE), formatManifest(release));
  return results;
}

/** Compares three versions of a file. An undefined digest or text means that the version does not have the file. */
async function updateFile(path: string, original?: string, text?: string): Promise<FileResult | undefined> {
  const local = digestOf(await readIfExists(path));
  const next = digestOf(text);
  if (local === next || original === next) return existsSync(path + CONFLICT_SUFFIX) ? 'conflict' : undefined;
  if (text === undefined) {
    if (local !== original) return 'obsolete';
    await rm(path);
    return 'removed';
  }
  if (local !== original) {
    await replace(path + CONFLICT_SUFFIX, text);
    return 'conflict';
  }
  await replace(path, text);
  return local === undefined ? 'added' : 'updated';
}

async function readManifest(root: string): Promise<Manifest | undefined> {
  const text = await readIfExists(join(root, MANIFEST_FILE));
  if (text === undefined) return undefined;
  const { recipe, version, digests } = JSON.parse(text);
  if ([recipe, version, ...Object.values(digests)].some((value) => typeof value !== 'string'))
    throw new TypeError('a field is not a string');
  return { recipe, version, digests };
}

function formatManifest({ recipe, version, files }: RecipeRelease): string {
  const digests = Object.fromEntries(Object.entries(files).map(([name, text]) => [name, digestOf(text)]));
  return `${JSON.stringify({ recipe: recipe.name, version, digests }, undefined, 2)}\n`;
}

function digestOf(text: string | undefined): string | undefined {
  return text === undefined ? undefined : hash('sha256', text).slice(0, DIGEST_CHARACTERS);
}

async function create(path: string, text: string, mode = 0o644): Promise<void> {
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, text, { mode, flag: 'wx' });
}

/** Unlike `writeFile`, this does not follow a link. */
async function replace(path: string, text: string): Promise<void> {
  await rm(path, { force: true });
  await create(path, text);
}
