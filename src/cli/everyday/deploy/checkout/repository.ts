import { existsSync, realpathSync } from 'node:fs';
import { basename, dirname, join, relative, resolve, sep } from 'node:path';
import { COMMIT_ID, type RevisionSource } from '../../../../model/index.ts';
import { describeExit, ExecError } from '../../../../os/index.ts';
import { gitOutput, hasRepository, runGit } from '../git.ts';

/** Modes in Git's index. See gitformat-index(5). */
const EXECUTABLE_MODE = '100755';
const SUBMODULE_MODE = '160000';
const DIRECTORY_MODE = '040000';

/** Pipelines often check out a commit without its branch. GitHub, Gitea and GitLab name it in these variables. */
const BRANCH_VARIABLES = ['GITHUB_HEAD_REF', 'GITHUB_REF_NAME', 'CI_COMMIT_REF_NAME'];

/** The Git repository of a project, with its submodules. It knows which files every checkout of the commit has. */
export class Repository {
  readonly root: string;
  /** The mode of each tracked file and of the directories above it, by absolute path. */
  readonly #modes = new Map<string, string>();
  readonly #emptySubmodules: string[] = [];

  private constructor(root: string) {
    this.root = root;
  }

  /**
   * Returns `undefined` unless a repository tracks a file in the project's directory.
   *
   * @throws {ExecError} if Git is missing, or if the repository is damaged.
   */
  static async open(projectDirectory: string): Promise<Repository | undefined> {
    const project = realpathSync(projectDirectory);
    const repository = await Repository.around(project);
    return repository?.tracks(project) ? repository : undefined;
  }

  /** Like `open`, but the directory need not have a tracked file. */
  static async around(directory: string): Promise<Repository | undefined> {
    let root = realpathSync(directory);
    for (; !(await hasRepository(root)); root = dirname(root)) if (root === dirname(root)) return undefined;
    const repository = new Repository(root);
    await repository.#readIndex(root);
    return repository;
  }

  /** @param path An absolute path whose parents are not links. A directory is tracked if a file in it is. */
  tracks(path: string): boolean {
    return this.#modes.has(path);
  }

  contains(path: string): boolean {
    return path.startsWith(this.root + sep);
  }

  /** Resolves a path from the top of the working tree. */
  absolute(path: string): string {
    return resolve(this.root, path);
  }

  /** Reports whether a path is inside a submodule that has not been checked out. */
  isInEmptySubmodule(path: string): boolean {
    return this.#emptySubmodules.some((submodule) => path.startsWith(submodule + sep));
  }

  /** Lists the submodules below a directory that have not been checked out, by their paths from there. */
  emptySubmodulesIn(directory: string): string[] {
    const root = resolveLinks(directory);
    return this.#emptySubmodules.filter((path) => path.startsWith(root + sep)).map((path) => relative(root, path));
  }

  /** Windows has no executable bit, so only the index has it there. */
  isExecutable(path: string, modeOnDisk: number): boolean {
    return process.platform === 'win32' ? this.#modes.get(path) === EXECUTABLE_MODE : (modeOnDisk & 0o100) !== 0;
  }

  /** Returns those of some missing files that Git would ignore. Their parents must not be links. */
  async ignored(paths: readonly string[]): Promise<Set<string>> {
    const inside = paths.map((path) => relative(this.root, path)).filter((path) => !/^\.\.($|[\\/])/.test(path));
    if (inside.length === 0) return new Set();
    // The prefix keeps Git from reading a leading colon as the magic of a pathspec.
    const input = inside.map((path) => `./${path}\0`).join('');
    const result = await runGit(this.root, 'check-ignore', ['--no-index', '--stdin', '-z'], input);
    if (result.code !== 0 && result.code !== 1) throw new ExecError(['git', 'check-ignore'], describeExit(result));
    const matches = result.stdout.split('\0').filter(Boolean);
    return new Set(matches.map((path) => resolve(this.root, path)).filter((path) => !this.tracks(path)));
  }

  /** Describes the commit that is checked out. Returns `undefined` before the first commit. */
  async readSource(): Promise<RevisionSource | undefined> {
    const options = ['--porcelain=v2', '--branch', '--untracked-files=no', '--no-renames'];
    const lines = (await gitOutput(this.root, 'status', options)).split('\n').filter(Boolean);
    const header = (name: string) => lines.find((line) => line.startsWith(`# branch.${name} `))?.split(' ')[2];
    const Commit = header('oid') ?? '';
    if (!COMMIT_ID.test(Commit)) return undefined;
    const head = header('head');
    const Branch = head === '(detached)' ? BRANCH_VARIABLES.map((name) => process.env[name]).find(Boolean) : head;
    const Subject = (await gitOutput(this.root, 'log', ['-1', '--format=%s', Commit, '--'])).trim();
    return { Commit, Subject, ...(Branch && { Branch }), IsDirty: lines.some((line) => !line.startsWith('#')) };
  }

  async #readIndex(root: string): Promise<void> {
    const listing = await gitOutput(root, 'ls-files', ['-z', '--stage']);
    for (const line of listing.split('\0').filter(Boolean)) {
      const mode = line.slice(0, line.indexOf(' '));
      const path = resolve(root, line.slice(line.indexOf('\t') + 1));
      const isNew = !this.#modes.has(path);
      this.#modes.set(path, mode);
      for (let parent = dirname(path); !this.#modes.has(parent); parent = dirname(parent))
        this.#modes.set(parent, DIRECTORY_MODE);
      // A link in the place of a submodule could lead back to this repository.
      const isSubmodule = isNew && mode === SUBMODULE_MODE && resolveLinks(path) === path;
      if (!isSubmodule) continue;
      if (await hasRepository(path)) await this.#readIndex(path);
      else this.#emptySubmodules.push(path);
    }
  }
}

/** Resolves the links in the part of an absolute path that exists. */
export function resolveLinks(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(resolveLinks(dirname(path)), basename(path));
}
