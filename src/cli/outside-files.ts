/** Finds the files outside a project that a deployment sends. A project that someone else wrote can name any file of its user. */
import { existsSync, realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import type { Stack, StackBuild } from '../compose/index.ts';
import { isRemote } from './build/arguments.ts';
import { printable, printNote } from './output.ts';
import { confirm } from './prompt.ts';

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
  const sources = stack.services.flatMap(({ build, directories = [] }) => [
    ...directories.map(({ source }) => source),
    ...(build === undefined ? [] : buildInputs(build)),
  ]);
  const outside: OutsideFile[] = [];
  for (const path of new Set([...filesRead, ...sources])) {
    if (!existsSync(path)) continue;
    const real = realpathSync(path);
    if (isInside(real, root)) continue;
    const link = isInside(path, directory) ? `, through the link ${relative(directory, path)}` : '';
    const message = printable(`The deployment uses ${real} from outside the project${link}.`);
    outside.push({ message, isInRepository: isInside(real, repository) });
  }
  return outside;
}

/** Prompts on a terminal before anything is sent. The plan would be too late, because it follows the builds and uploads. */
export async function confirmOutsideFiles(files: readonly OutsideFile[]): Promise<void> {
  const foreign = files.filter(({ isInRepository }) => !isInRepository);
  if (foreign.length === 0 || !process.stdin.isTTY) return;
  for (const { message } of foreign) printNote(message);
  await confirm('Send these files to the cluster?');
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
function repositoryOf(directory: string): string | undefined {
  for (let path = directory; path !== homedir() && path !== dirname(path); path = dirname(path))
    if (existsSync(join(path, '.git'))) return path;
  return undefined;
}

function isInside(path: string, directory: string): boolean {
  const rest = relative(directory, path);
  return rest.split(sep)[0] !== '..' && !isAbsolute(rest);
}
