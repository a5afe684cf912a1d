/** Compares a checkout with the running release. See docs/design/checkouts.md. */
import { existsSync, type Stats, statSync } from 'node:fs';
import { posix } from 'node:path';
import { formatList, messageOf, RucheError } from '../../base/index.ts';
import type { ProjectLocation } from '../../compose/index.ts';
import { type DeployedCheckout, describeSource, type Plan } from '../../contract/index.ts';
import {
  type BuildRecord,
  type CheckoutRecord,
  isWithinPath,
  parentStackOf,
  payloadKey,
  type RevisionSource,
  type StackRequest,
  type VariableTemplate,
} from '../../model/index.ts';
import { ExecError } from '../../os/index.ts';
import { Repository, resolveLinks } from './repository.ts';

const BUILD_OUTPUT = /(^|\/)(dist|build|out|target|_site|\.next)\//;

export const NOTHING_DEPLOYED: DeployedCheckout = {
  Revision: 0,
  Variables: { Generation: 0, Values: {} },
  Payloads: [],
  Directories: [],
};

export interface CheckoutFlags {
  /** The paths, relative to the project, below which no deployed file is kept. */
  readonly removeUntracked?: readonly string[];
  readonly trust?: readonly string[];
}

type CheckoutLocation = Omit<ProjectLocation, 'implicitOverride'>;
type DirectoryRecord = NonNullable<CheckoutRecord['Directories']>[string];

/** The inputs of the comparison, and what the steps for variables, single files and directories have found. */
export class Checkout {
  readonly stack: string;
  /** The stack whose files `deployed` describes. It differs from `stack` for a preview. */
  readonly deployedStack: string;
  readonly deployed: DeployedCheckout;
  /** Without it, the status of the files is unknown. */
  readonly repository: Repository | undefined;
  /** The paths of the files that this checkout does not have, and whose deployed content stays. */
  readonly kept = new Set<string>();
  /** The variable files and mounted directories that have deployed content. The manager checks who has supplied it. */
  readonly keptPaths = new Set<string>();
  /** The names of the stored variables that the project uses. */
  readonly usedVariables = new Set<string>();
  /** The names of the variables for which the project gets a value from any source. */
  readonly variablesWithValues = new Set<string>();
  /** The names of the variables that are stored for the stack or in one of its files, whether or not the project uses them. */
  readonly definedVariables = new Set<string>();
  readonly notes = new Set<string>();
  /** The changes that need confirmation. */
  readonly risks = new Set<string>();
  readonly warnings = new Set<string>();
  /** The variables without a value, if the running revision has no record of whether they had one. */
  readonly unverifiedVariables = new Set<string>();
  /** The volumes of the writable directories in which only tracked files change. */
  readonly verifiedVolumes = new Set<string>();
  /** The parts of the new revision's `CheckoutRecord`. */
  readonly variableFiles = new Map<string, Readonly<Record<string, string>>>();
  readonly variableTemplates = new Map<string, Readonly<Record<string, VariableTemplate>>>();
  readonly completeFiles = new Set<string>();
  readonly suppliedVariables = new Set<string>();
  readonly payloadFiles = new Map<string, string>();
  readonly directories = new Map<string, DirectoryRecord>();
  readonly builds = new Map<string, BuildRecord>();
  /** The line of a plan that names the files which the project has read. */
  filesNote: string | undefined;
  /** Whether the project has read more than one Compose file. */
  hasSeveralComposeFiles = false;
  /** Whether the project has read a Compose file that Git does not track. The commit then does not describe the release. */
  hasUntrackedComposeFile = false;
  readonly #keptImages: string[] = [];
  readonly #directory: string;
  readonly #removals: readonly string[];
  readonly #trustedUsers: readonly string[];
  /** The Compose file shows which umask and owner Git has given to the files of this checkout. */
  readonly #typicalFile: Stats;
  #source: RevisionSource | undefined;
  /** Whether the commit is an ancestor of the running one. */
  #isBehind = false;

  private constructor(
    { name, directory, composeFile }: CheckoutLocation,
    deployed: DeployedCheckout,
    repository: Repository | undefined,
    { removeUntracked: removals = [], trust = [] }: CheckoutFlags,
  ) {
    this.stack = name;
    this.deployedStack = parentStackOf(name) ?? name;
    this.#trustedUsers = trust;
    this.repository = repository;
    this.#directory = directory;
    // The manager tracks authors by the text of a path. Under a second spelling, such as "./.env" or "../site/.env",
    // a file would reach this client with the authors of another one. Only the client knows all spellings.
    const isCanonical = (path: string) => this.relative(path) === path;
    this.deployed = {
      ...deployed,
      ...(deployed.Record && { Record: withVariableFiles(deployed.Record, isCanonical) }),
    };
    this.#removals = removals.map((path) => this.absolute(path));
    this.#typicalFile = statSync(existsSync(composeFile) ? composeFile : directory);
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

  /** Finds the commit, and compares it with the running one. A failure of Git only causes a warning. */
  async readSource(): Promise<void> {
    const running = this.deployed.Source?.Commit;
    try {
      const source = await this.repository?.readSource();
      this.#source = source && this.hasUntrackedComposeFile ? { ...source, IsDirty: true } : source;
      if (running !== undefined && this.#isOtherCommit())
        this.#isBehind = (await this.repository?.precedes(running)) === true;
    } catch (error) {
      if (!(error instanceof ExecError)) throw error;
      this.warnings.add(`The commit of this checkout is unknown: ${messageOf(error)}`);
    }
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

  absolute(path: string): string {
    return posix.resolve(this.#directory, path);
  }

  relative(path: string): string {
    return posix.relative(this.#directory, this.absolute(path));
  }

  /** Returns the users who have supplied an input from the cluster, without the caller, administrators and those of `--trust`. */
  untrustedAuthors(kind: keyof NonNullable<DeployedCheckout['OtherAuthors']>, key: string): string[] {
    const known = this.deployed.OtherAuthors?.[kind] ?? {};
    const authors = (Object.hasOwn(known, key) ? known[key] : undefined) ?? ['unknown'];
    return authors.filter((name) => !this.#trustedUsers.includes(name));
  }

  /** Reports whether Git tracks the file that a path leads to. */
  tracks(path: string): boolean {
    return this.repository?.tracks(resolveLinks(this.absolute(path))) ?? false;
  }

  /** Reports whether the user has asked not to keep a deployed file. */
  removes(path: string): boolean {
    return this.#removals.some((removal) => isWithinPath(this.absolute(path), removal));
  }

  /** Reports whether the deployed version of an untracked file takes the place of a local one. */
  usesDeployed(path: string): boolean {
    return !existsSync(this.absolute(path)) && !this.tracks(path) && !this.removes(path);
  }

  /** Reports whether someone has made a file private, opened it to everyone, or given it to another user. */
  isCustomized({ mode, uid }: Pick<Stats, 'mode' | 'uid'>): boolean {
    const typical = this.#typicalFile;
    const isPrivate = (typical.mode & ~mode & 0o004) !== 0;
    const isOpen = (mode & ~typical.mode & 0o002) !== 0;
    return isPrivate || isOpen || (uid !== typical.uid && uid !== 0);
  }

  /** Notes that a service runs its deployed build. The manager checks who has supplied it. */
  keepImage(service: string): void {
    this.builds.set(service, this.deployed.Record?.Builds?.[service] ?? {});
    this.#keptImages.push(service);
  }

  /**
   * @param isPartial Whether services stay that this deployment has not examined. Their records stay too.
   * @param notes The result of `noteDigests`.
   */
  requestFields(
    isPartial: boolean,
    notes: readonly string[] = [],
    absolutePaths: readonly string[] = [],
  ): StackRequest {
    const earlier = isPartial ? this.deployed.Record : undefined;
    const parts: CheckoutRecord = {
      VariableFiles: Object.fromEntries(this.variableFiles),
      VariableTemplates: Object.fromEntries(this.variableTemplates),
      CompleteFiles: [...this.completeFiles].sort(),
      SuppliedVariables: [...this.suppliedVariables].sort(),
      PayloadFiles: { ...earlier?.PayloadFiles, ...Object.fromEntries(this.payloadFiles) },
      Directories: { ...earlier?.Directories, ...Object.fromEntries(this.directories) },
      Builds: { ...earlier?.Builds, ...Object.fromEntries(this.builds) },
      Notes: notes,
      AbsolutePaths: [...new Set([...(earlier?.AbsolutePaths ?? []), ...absolutePaths])].sort(),
    };
    const filled = Object.entries(parts).filter(([, part]) => Object.keys(part).length > 0);
    return {
      Checkout: Object.fromEntries(filled),
      BaseRevision: this.deployed.Revision,
      KeptPaths: [...this.keptPaths],
      KeptImages: this.#keptImages,
      Variables: {
        Generation: this.deployed.Variables.Generation,
        Names: [...this.usedVariables],
        WithValues: [...this.variablesWithValues],
      },
      ...(this.#source && { Source: this.#source }),
      VerifiedVolumes: [...this.verifiedVolumes],
    };
  }

  /** Returns the lines that a plan gets about this checkout. They name files and variables, but have no content. */
  describe(
    plan: Plan,
    isVerbose = false,
  ): { notes: string[]; warnings: string[]; risks: string[]; questions: string[] } {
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
    // Only the manager can compare the content of a secret.
    const replaced = plan.Objects.flatMap(({ Kind, Name, Action }) => {
      const path = this.payloadFiles.get(payloadKey(Kind, Name));
      // A mounted file changes between a secret and a config with its mode.
      const changesKind = Action === 'create' && this.deployed.Payloads.some((payload) => payload.Name === Name);
      return path !== undefined && !this.kept.has(path) && (Action === 'update' || changesKind) ? path : [];
    });
    const risks = replaced.map((path) => `${path} is not in Git, and it differs from the deployed file`);
    if (this.unverifiedVariables.size > 0 && changesSettings(plan))
      risks.push(`${formatList([...this.unverifiedVariables])} may have had a value from a file that is missing here`);
    const undone = this.#isBehind && !plan.Unchanged ? this.deployed.Source : undefined;
    const questions = undone ? [`deploys an ancestor of the running commit ${describeSource(undone)}`] : [];
    return { notes, warnings, risks: [...this.risks, ...risks], questions };
  }
}

/** Returns a record that has only the files of variables whose paths pass a test. */
function withVariableFiles(record: CheckoutRecord, isIncluded: (path: string) => boolean): CheckoutRecord {
  const files = Object.entries(record.VariableFiles ?? {}).filter(([path]) => isIncluded(path));
  return { ...record, VariableFiles: Object.fromEntries(files) };
}

/** Reports whether a plan changes a field that can have a password inside a longer text, such as a URL. */
function changesSettings({ Changes }: Plan): boolean {
  const fields = Changes.flatMap(({ Fields }) => Fields);
  return fields.some(({ Field, Action }) => Action === 'change' && /^(environment\.|command|entrypoint)/.test(Field));
}
