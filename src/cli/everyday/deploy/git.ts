/**
 * The only way in which the client runs Git.
 *
 * An archive or a container can put a `.git` directory into a project, and dozens of its settings name programs: file system monitors,
 * filters, hooks, and the transports that fetch a missing object. A list of settings to turn off would never be complete. Git therefore
 * works on a temporary repository that links to the data of the real one, and that has only the settings in `COPIED_SETTINGS`.
 */
import { existsSync } from 'node:fs';
import { copyFile, lstat, mkdir, mkdtemp, readdir, readlink, rm, symlink, writeFile } from 'node:fs/promises';
import { devNull, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { describeExit, ExecError, type ExecResult, exec } from '../../../os/index.ts';

/** A named pipe in place of one of its files would block Git forever. */
const TIMEOUT_MS = 120_000;

/** The commands that only read, with the options that keep them from running Git in a submodule, which has settings of its own. */
const COMMANDS = {
  'check-ignore': [],
  'diff-tree': ['--no-ext-diff'],
  log: [],
  'ls-files': [],
  'merge-base': [],
  'rev-parse': [],
  status: ['--ignore-submodules=dirty'],
} as const;

export type GitCommand = keyof typeof COMMANDS;

/** These determine the format of a repository, and which files are ignored or changed. None of them names a program. */
const COPIED_SETTINGS = [
  'core.autocrlf',
  'core.eol',
  'core.excludesfile',
  'core.filemode',
  'core.ignorecase',
  'core.precomposeunicode',
  'core.symlinks',
  'extensions.objectformat',
  'extensions.refstorage',
];

/** The data that belongs to one working tree, and the data that all working trees share. See gitrepository-layout(5). */
const WORKTREE_DATA = /^(index|sharedindex\.\w+|reftable)$/;
const COMMON_DATA = /^(objects|refs|packed-refs|reftable|shallow)$/;

/**
 * Reports whether a directory is the top of a working tree. Git passes over a `.git` directory without data, such as a mount point or
 * one that has only hooks. A damaged or unreadable repository counts, so that `runGit` reports it.
 */
export async function hasRepository(directory: string): Promise<boolean> {
  const path = join(directory, '.git');
  if (!existsSync(path)) return false;
  // The list fails for the `.git` file of a submodule or a linked working tree too.
  const names = await readdir(path).catch(() => undefined);
  return names === undefined || names.includes('HEAD') || names.includes('objects');
}

/**
 * Runs a Git command that reads a repository. Neither the repository nor its files can make it run a program or use the network.
 *
 * The repository appears to have no remotes and no filters. `status` therefore reports a file of Git LFS as changed once its time has changed.
 *
 * @param root The top directory of the working tree, which has the `.git` directory or file. Paths are relative to it.
 * @param args The options and arguments of the command. Put `--` or `--end-of-options` before any text from a project or a cluster.
 * @param input The standard input of the command.
 * @returns A non-zero exit code is a result, because some commands answer with it.
 * @throws {ExecError} if Git is missing or times out, or if `root` has no valid repository.
 */
export async function runGit(
  root: string,
  command: GitCommand,
  args: readonly string[],
  input?: string,
): Promise<ExecResult> {
  const temporary = await mkdtemp(join(tmpdir(), 'ruche-git-'));
  try {
    const gitDirectory = await linkRepository(root, temporary);
    const location = [`--git-dir=${gitDirectory}`, '--work-tree=.', '--no-optional-locks'];
    // A project's attributes could select the filters in the user's own settings.
    const withoutSettings = { GIT_CONFIG_NOSYSTEM: '1', GIT_CONFIG_GLOBAL: devNull };
    return await git(root, [...location, command, ...COMMANDS[command], ...args], withoutSettings, input);
  } finally {
    await rm(temporary, { recursive: true, force: true });
  }
}

/** Like `runGit`, for a command that must succeed. Returns its standard output. */
export async function gitOutput(root: string, command: GitCommand, args: readonly string[]): Promise<string> {
  return outputOf(command, await runGit(root, command, args));
}

/** Creates the temporary repository in the layout of a linked working tree, which suits every kind. Returns its Git directory. */
async function linkRepository(root: string, temporary: string): Promise<string> {
  const [realWorktree, realCommon, settings] = await Promise.all([
    findDirectory(root, '--git-dir'),
    findDirectory(root, '--git-common-dir'),
    readSettings(root),
  ]);
  const worktree = join(temporary, 'worktree');
  const common = join(temporary, 'common');
  await linkEntries(realWorktree, worktree, WORKTREE_DATA);
  await linkEntries(realCommon, common, COMMON_DATA);
  await mkdir(join(common, 'info'));
  await symlink(join(realCommon, 'info/exclude'), join(common, 'info/exclude'));
  await writeFile(join(common, 'config'), renderSettings(settings));
  await copyHead(join(realWorktree, 'HEAD'), join(worktree, 'HEAD'));
  await writeFile(join(worktree, 'commondir'), '../common\n');
  return worktree;
}

/** Git reads a `HEAD` that is a link as the name of a reference. Its target can be missing, or be a named pipe. */
async function copyHead(source: string, target: string): Promise<void> {
  if ((await lstat(source)).isSymbolicLink()) await writeFile(target, `ref: ${await readlink(source)}\n`);
  else await copyFile(source, target);
}

async function linkEntries(source: string, target: string, names: RegExp): Promise<void> {
  await mkdir(target);
  for (const name of await readdir(source)) if (names.test(name)) await symlink(join(source, name), join(target, name));
}

/** With this option, `rev-parse` reads neither the index nor an object, so no setting of the real repository takes effect. */
async function findDirectory(root: string, option: '--git-dir' | '--git-common-dir'): Promise<string> {
  const output = outputOf('rev-parse', await git(root, ['--git-dir=.git', 'rev-parse', option]));
  return resolve(root, output.replace(/\n$/, ''));
}

/** Returns the URLs of the remotes of the real repository. They may contain credentials. */
export async function readRemotes(root: string): Promise<string[]> {
  const settings = await readAllSettings(root);
  return settings.filter(([key]) => /^remote\..+\.url$/.test(key)).map(([, url]) => url);
}

/** Returns the effective values of `COPIED_SETTINGS`, including those from the user's own files. */
async function readSettings(root: string): Promise<ReadonlyMap<string, string>> {
  return new Map((await readAllSettings(root)).filter(([key]) => COPIED_SETTINGS.includes(key)));
}

async function readAllSettings(root: string): Promise<Array<readonly [key: string, value: string]>> {
  const locations = Object.entries(process.env).filter(([name]) => name.startsWith('GIT_CONFIG_'));
  const listing = await git(root, ['--git-dir=.git', 'config', '--list', '-z'], Object.fromEntries(locations));
  return outputOf('config', listing)
    .split('\0')
    .map((entry) => {
      // A setting without a value is a true boolean.
      const [, key = '', value = 'true'] = /^([^\n]*)(?:\n(.*))?$/s.exec(entry) ?? [];
      return [key, value];
    });
}

function renderSettings(settings: ReadonlyMap<string, string>): string {
  const all = new Map([['core.repositoryformatversion', '1'], ...settings]);
  const sections = [...all].map(([key, value]) => {
    const [section, name] = key.split('.');
    const escaped = value.replaceAll(/["\\]/g, '\\$&').replaceAll('\n', '\\n');
    return `[${section}]\n${name} = "${escaped}"\n`;
  });
  return sections.join('');
}

function git(
  root: string,
  args: readonly string[],
  variables: NodeJS.ProcessEnv = {},
  input?: string,
): Promise<ExecResult> {
  // In a hook, Git's variables name the repository of that hook.
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_'));
  const env = { ...Object.fromEntries(inherited), ...variables };
  const limits = { timeoutMs: TIMEOUT_MS, maxOutputBytes: Number.MAX_SAFE_INTEGER };
  return exec('git', ['-C', root, '--no-pager', ...args], { env, input, ...limits });
}

function outputOf(command: string, result: ExecResult): string {
  if (result.code !== 0) throw new ExecError(['git', command], describeExit(result));
  return result.stdout;
}
