/** Finds the files outside a project that a deployment sends. A project that someone else wrote can name any file of its user. */
import { existsSync, lstatSync, readdirSync, realpathSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import type { Stack, StackBuild } from '../../../compose/index.ts';
import { printable, printNote } from '../../shared/output.ts';
import { confirm } from '../../shared/prompt.ts';
import { isRemote } from './build/arguments.ts';
import { deployCliError } from './errors.ts';

export interface OutsideFile {
  /** Names the file or directory, and the link that points to it. */
  readonly message: string;
  /** Whether it is in the project's Git repository, as the build context `..` usually is. */
  readonly isInRepository: boolean;
}

/**
 * Lists what a stack uses outside of `directory`, after following links.
 *
 * @param filesRead The files that the loader and the translation have read.
 */
export function findOutsideFiles(stack: Stack, directory: string, filesRead: Iterable<string>): OutsideFile[] {
  const root = realpathSync(directory);
  const repository = repositoryOf(root) ?? root;
  const outside: OutsideFile[] = [];
  for (const path of new Set([...filesRead, ...pathsSentBy(stack.services)])) {
    if (!existsSync(path)) continue;
    const real = realpathSync(path);
    if (isInside(real, root)) continue;
    const link = isInside(path, directory) ? `, through the link ${relative(directory, path)}` : '';
    const message = printable(`The deployment uses ${real} from outside the project${link}.`);
    outside.push({ message, isInRepository: isInside(real, repository) });
  }
  return outside;
}

/** Returns the paths that uploads and builds read after the translation. */
export function pathsSentBy(services: Stack['services']): string[] {
  return services.flatMap(({ build, directories = [] }) => [
    ...directories.map(({ source }) => source),
    ...(build === undefined ? [] : buildInputs(build)),
  ]);
}

/** Prompts on a terminal before anything is sent. The plan would be too late, because it follows the builds and uploads. */
export async function confirmOutsideFiles(files: readonly OutsideFile[]): Promise<void> {
  const foreign = files.filter(({ isInRepository }) => !isInRepository);
  if (foreign.length === 0 || !process.stdin.isTTY) return;
  for (const { message } of foreign) printNote(message);
  await confirm('Send these files to the cluster?');
}

/**
 * Confines the directories in which buildx writes a cache to the project in `directory` and the temporary directory.
 *
 * @throws {RucheError} `build-cache-unsafe`
 */
export function checkCacheDestinations(stack: Stack, directory: string): void {
  const roots = [directory, tmpdir()].map((root) => realpathSync(root));
  for (const { key, build } of stack.services)
    for (const entry of build?.cache_to ?? []) {
      const reason = cacheProblem(entry, roots);
      if (reason !== undefined)
        throw deployCliError('build-cache-unsafe', { service: key, entry: printable(entry), reason });
    }
}

function cacheProblem(entry: string, roots: readonly string[]): string | undefined {
  // Buildx reads an entry as a CSV record, in which these characters could hide a field.
  if (/["\r\n]/.test(entry)) return 'remove the quotes and line breaks';
  for (const field of entry.split(',')) {
    const destination = /^\s*dest\s*=(.*)$/is.exec(field)?.[1];
    if (destination === undefined) continue;
    // After a link, the kernel and `resolve` disagree about the parent.
    if (
      destination
        .replace(/^(\.\.?\/)*/, '')
        .split('/')
        .includes('..')
    )
      return 'write the path without ".."';
    const path = resolve(destination);
    const existing = nearestExisting(path);
    const isConfined = existsSync(existing) && roots.some((root) => isInside(realpathSync(existing), root));
    if (!isConfined) return `choose a directory inside the project or ${tmpdir()}`;
    if (existing === path && hasLinks(path)) return 'choose a directory without symbolic links';
  }
  return undefined;
}

/** Returns the path or its nearest parent that exists, which can be a dangling link. */
function nearestExisting(path: string): string {
  return lstatSync(path, { throwIfNoEntry: false }) === undefined ? nearestExisting(dirname(path)) : path;
}

function hasLinks(directory: string): boolean {
  return readdirSync(directory, { withFileTypes: true }).some(
    (entry) => entry.isSymbolicLink() || (entry.isDirectory() && hasLinks(join(directory, entry.name))),
  );
}

function buildInputs({ context, dockerfile = 'Dockerfile', additional_contexts, secrets, ssh = [] }: StackBuild) {
  const contexts = [context, ...Object.values(additional_contexts ?? {})].filter((each) => !isRemote(each));
  return [
    ...contexts,
    ...(isRemote(context) ? [] : [resolve(context, dockerfile)]),
    ...secrets.flatMap((secret) => ('file' in secret ? [secret.file] : [])),
    ...ssh.flatMap((key) => /(?:: |=)(.*)/.exec(key)?.[1]?.split(',') ?? []),
  ];
}

/** A home directory that is under version control does not count. */
export function repositoryOf(directory: string): string | undefined {
  for (let path = directory; path !== homedir() && path !== dirname(path); path = dirname(path))
    if (existsSync(join(path, '.git'))) return path;
  return undefined;
}

export function isInside(path: string, directory: string): boolean {
  const rest = relative(directory, path);
  return rest.split(sep)[0] !== '..' && !isAbsolute(rest);
}
