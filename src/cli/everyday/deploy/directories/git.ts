import { realpathSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { messageOf } from '../../../../base/index.ts';
import { gitOutput, hasRepository } from '../git.ts';
import { directoryError } from './errors.ts';

export type GitStatus = 'tracked' | 'untracked' | 'ignored';

/** Reports how Git treats the files of a project. Outside of a repository, they are untracked. */
export class GitFiles {
  readonly #project: string;
  readonly #statuses = new Map<string, GitStatus>();
  readonly #contentStatuses = new Map<string, GitStatus>();

  constructor(projectDirectory: string) {
    this.#project = realpathSync(projectDirectory);
  }

  /** Reports whether the project is a checkout, which need not have the untracked files of other checkouts. */
  async isCheckout(): Promise<boolean> {
    return (await this.statusInside(this.#project)) === 'tracked';
  }

  /** @param path An absolute path whose parents are not links. */
  async statusOf(path: string): Promise<GitStatus> {
    if (dirname(path) === path) return 'untracked';
    const inherited = await this.statusInside(dirname(path));
    return this.#statuses.get(path) ?? inherited;
  }

  /** Returns the status of those entries of a directory that Git does not list individually. */
  async statusInside(directory: string): Promise<GitStatus> {
    const status = this.#contentStatuses.get(directory) ?? (await this.#examine(directory));
    this.#contentStatuses.set(directory, status);
    return status;
  }

  async #examine(directory: string): Promise<GitStatus> {
    if (!(await hasRepository(directory))) {
      const status = await this.statusOf(directory);
      // A repository that ignores the whole project, such as one for a home directory, does not apply to it.
      return directory === this.#project && status === 'ignored' ? 'untracked' : status;
    }
    for (const path of await listOthers(directory, '--no-empty-directory')) this.#statuses.set(path, 'untracked');
    for (const path of await listOthers(directory, '--ignored')) this.#statuses.set(path, 'ignored');
    return 'tracked';
  }
}

async function listOthers(repository: string, option: string): Promise<string[]> {
  const args = ['-z', '--others', '--exclude-standard', '--directory', option];
  try {
    const output = await gitOutput(repository, 'ls-files', args);
    return output
      .split('\0')
      .filter(Boolean)
      .map((path) => resolve(repository, path));
  } catch (cause) {
    throw directoryError('directory-git-failed', { repository, reason: messageOf(cause), cause });
  }
}
