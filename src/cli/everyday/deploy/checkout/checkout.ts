/** Compares a checkout with the running release. See docs/design/checkouts.md. */

import { existsSync, realpathSync, type Stats, statSync } from 'node:fs';
import { relative, sep } from 'node:path';
import { formatList, messageOf, RucheError } from '../../../../base/index.ts';
import { type CheckoutFlags, ProjectInputs, type ProjectLocation } from '../../../../compose/index.ts';
import { type DeployedCheckout, describeSource, type Plan } from '../../../../contract/index.ts';
import type { RevisionSource, StackRequest } from '../../../../model/index.ts';
import { ExecError } from '../../../../os/index.ts';
import { findInclusion, type Inclusion, identifyRepository } from './history.ts';
import { Repository, resolveLinks } from './repository.ts';

const BUILD_OUTPUT = /(^|\/)(dist|build|out|target|_site|\.next)\//;

const SHORT_COMMIT_CHARACTERS = 7;

type CheckoutLocation = Omit<ProjectLocation, 'implicitOverride'>;

/** A project on this machine's disk. */
export class Checkout extends ProjectInputs {
  /** Without it, the status of the files is unknown. */
  readonly repository: Repository | undefined;
  /** The line of a plan that names the files which the project has read. */
  filesNote: string | undefined;
  /** Whether the project has read more than one Compose file. */
  hasSeveralComposeFiles = false;
  /** Whether the project has read a Compose file that Git does not track. The commit then does not describe the release. */
  hasUntrackedComposeFile = false;
  /** The Compose file shows which umask and owner Git has given to the files of this checkout. */
  readonly #typicalFile: Stats;
  #source: RevisionSource | undefined;
  /** Whether the commit has the changes of the running one. */
  #inclusion: Inclusion = 'included';
  readonly #isNamedByDirectory: boolean;

  private constructor(
    { name, directory, composeFile, isNamedByDirectory }: CheckoutLocation,
    deployed: DeployedCheckout,
    repository: Repository | undefined,
    flags: CheckoutFlags,
  ) {
    super(name, directory, deployed, flags);
    this.repository = repository;
    this.#isNamedByDirectory = isNamedByDirectory;
    this.#typicalFile = statSync(existsSync(composeFile) ? composeFile : directory);
    // The repository is unknown until `readSource` has identified it.
    this.origin = { ...this.origin, Repository: {}, Folder: identifyFolder(directory) };
  }

  static async open(
    location: CheckoutLocation,
    deployed: DeployedCheckout,
    flags: CheckoutFlags = {},
  ): Promise<Checkout> {
    try {
      return new Checkout(location, deployed, await Repository.open(location.directory), flags);
    } catch (error) {
      if (!(error instanceof ExecError || error instanceof RucheError)) throw error;
      const checkout = new Checkout(location, deployed, undefined, flags);
      checkout.warnings.add(`It is unknown which files Git tracks: ${messageOf(error)}`);
      return checkout;
    }
  }

  override get hasPrivateFiles(): boolean {
    return super.hasPrivateFiles || (this.repository !== undefined && !this.isPreview);
  }

  /** Finds the commit, and compares it with the running one. A failure of Git only causes a warning. */
  async readSource(): Promise<void> {
    try {
      const source = await this.repository?.readSource();
      this.#source = source && this.hasUntrackedComposeFile ? { ...source, IsDirty: true } : source;
      if (this.repository && source && !this.isPreview) await this.#compareHistory(this.repository);
    } catch (error) {
      if (!(error instanceof ExecError)) throw error;
      this.warnings.add(`The commit of this checkout is unknown: ${messageOf(error)}`);
    }
  }

  async #compareHistory({ root }: Repository): Promise<void> {
    const { Source: running, Record: { Repository: earlier = {} } = {} } = this.deployed;
    const [identity, inclusion] = await Promise.all([
      identifyRepository(root, earlier, running?.Commit),
      running?.Commit && this.#isOtherCommit() ? findInclusion(root, running.Commit) : ('included' as const),
    ]);
    const Path = relative(root, resolveLinks(this.directory)).replaceAll(sep, '/') || '.';
    this.origin = { ...this.origin, Repository: { ...identity, Path } };
    this.#inclusion = inclusion;
    if (inclusion === 'left-out' && running?.Commit)
      this.missingInputs.set(
        `commit:${running.Commit.slice(0, SHORT_COMMIT_CHARACTERS)}`,
        `this checkout leaves out the running commit ${describeSource(running)}, so it undoes that release`,
      );
  }

  /** Marks the commit as modified if the checkout has changed since `readSource`, because a build may have read the change. */
  async recheckSource(): Promise<void> {
    const before = this.#source;
    if (before === undefined) return;
    const after = await this.repository?.readSource().catch((error: unknown) => {
      if (!(error instanceof ExecError)) throw error;
      return undefined;
    });
    if (after?.Commit === before.Commit && (before.IsDirty || !after?.IsDirty)) return;
    this.#source = { ...before, IsDirty: true };
    this.warnings.add(
      'The checkout has changed during the build, so the images may have files that are not in the commit.',
    );
  }

  #isOtherCommit(): boolean {
    const [own, running] = [this.#source, this.deployed.Source];
    return own !== undefined && running !== undefined && own.Commit !== running.Commit;
  }

  protected exists(path: string): boolean {
    return existsSync(this.absolute(path));
  }

  tracks(path: string): boolean {
    return this.repository?.tracks(resolveLinks(this.absolute(path))) ?? false;
  }

  /** Reports whether someone has made a file private, opened it to everyone, or given it to another user. */
  isCustomized({ mode, uid }: Pick<Stats, 'mode' | 'uid'>): boolean {
    const typical = this.#typicalFile;
    const isPrivate = (typical.mode & ~mode & 0o004) !== 0;
    const isOpen = (mode & ~typical.mode & 0o002) !== 0;
    return isPrivate || isOpen || (uid !== typical.uid && uid !== 0);
  }

  override requestFields(...options: Parameters<ProjectInputs['requestFields']>): StackRequest {
    const fields = { ...super.requestFields(...options), IsNamedByFolder: this.#isNamedByDirectory };
    return this.#source === undefined ? fields : { ...fields, Source: this.#source };
  }

  /** Returns the lines that a plan gets about this checkout. They name files and variables, but have no content. */
  describe(plan: Plan, isVerbose = false): { notes: string[]; warnings: string[]; risks: string[] } {
    const kept = [...this.kept].sort();
    const notes = [...this.notes];
    // A later release repeats the files only if the user may not know which ones apply.
    const areFilesObvious = plan.Current !== undefined && !this.hasSeveralComposeFiles && !this.hasUntrackedComposeFile;
    if (this.filesNote !== undefined && (isVerbose || !areFilesObvious)) notes.unshift(this.filesNote);
    if (this.#source !== undefined && !plan.Unchanged) notes.unshift(`Commit: ${describeSource(this.#source)}`);
    if (kept.length > 0) notes.push(`Kept as deployed, because this checkout does not send them: ${formatList(kept)}.`);
    const warnings = [...this.warnings];
    const built = kept.filter((path) => BUILD_OUTPUT.test(path));
    if (built.length > 0 && (!plan.Unchanged || this.#isOtherCommit()))
      warnings.push(
        `${formatList(built)} may be the output of an earlier build. Build it again, and add "--remove-untracked DIRECTORY" to drop old files.`,
      );
    const { Source: running } = this.deployed;
    if (running !== undefined && this.#inclusion === 'unknown' && !plan.Unchanged)
      notes.push(`This replaces the commit ${describeSource(running)}, which this clone cannot compare with its own.`);
    return { notes, warnings, risks: this.risksOf(plan) };
  }
}

function identifyFolder(directory: string): { readonly Path: string; readonly ID?: string } {
  const Path = realpathSync(directory);
  const { ino, birthtimeNs } = statSync(Path, { bigint: true });
  // A file system reuses the number of a deleted inode, so that number alone identifies nothing.
  return birthtimeNs === 0n ? { Path } : { Path, ID: `${ino}:${birthtimeNs}` };
}
