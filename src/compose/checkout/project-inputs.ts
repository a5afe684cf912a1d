/** Compares the inputs of a project with those of the running release. See docs/design/checkouts.md. */
import { formatList } from '../../base/index.ts';
import type { DeployedCheckout, Omission, Plan } from '../../contract/index.ts';
import {
  type BuildRecord,
  type CheckoutRecord,
  isWithinPath,
  parentStackOf,
  payloadKey,
  type StackRequest,
  type StoredProject,
  type VariableTemplate,
} from '../../model/index.ts';
import { relativePath, resolvePath } from '../files.ts';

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

/** What a checkout says about itself. A deployment without one passes the deployed values on. */
type OriginRecord = Pick<CheckoutRecord, 'ComposeFiles' | 'Repository' | 'Folder' | 'Rehearses'>;

type DirectoryRecord = NonNullable<CheckoutRecord['Directories']>[string];

/**
 * The inputs of the comparison, and what the steps for variables, single files and directories have found. A subclass
 * determines where the files are: in a checkout, or in the cluster.
 */
export abstract class ProjectInputs {
  readonly stack: string;
  /** The stack whose files `deployed` describes. It differs from `stack` for a preview. */
  readonly deployedStack: string;
  readonly deployed: DeployedCheckout;
  readonly directory: string;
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
  /** The changes that the user must accept by name, by their `CODE:NAME`. */
  readonly omissions = new Map<string, string>();
  /** The same for what the running revision has used, and this one lacks. It matters only if the plan changes something. */
  readonly missingInputs = new Map<string, string>();
  readonly warnings = new Set<string>();
  /** The variables without a value, if the running revision has no record of whether they had one. */
  readonly unverifiedVariables = new Set<string>();
  /** The volumes of the writable directories in which only tracked files change. */
  readonly verifiedVolumes = new Set<string>();
  /** The parts of the new revision's `CheckoutRecord`. */
  readonly variableFiles = new Map<string, Readonly<Record<string, string>>>();
  readonly variableTemplates = new Map<string, Readonly<Record<string, VariableTemplate>>>();
  readonly overriddenLines = new Set<string>();
  readonly completeFiles = new Set<string>();
  readonly suppliedVariables = new Set<string>();
  readonly shellVariables = new Set<string>();
  readonly payloadFiles = new Map<string, string>();
  readonly directories = new Map<string, DirectoryRecord>();
  readonly builds = new Map<string, BuildRecord>();
  /** It is undefined if the Compose files cannot be deployed again without a checkout. */
  project: StoredProject | undefined;
  origin: OriginRecord;
  readonly #keptImages: string[] = [];
  readonly #removals: readonly string[];
  readonly #trustedUsers: readonly string[];

  constructor(name: string, directory: string, deployed: DeployedCheckout, flags: CheckoutFlags) {
    this.stack = name;
    this.deployedStack = parentStackOf(name) ?? name;
    this.#trustedUsers = flags.trust ?? [];
    this.directory = directory;
    // The manager tracks authors by the text of a path. Under a second spelling, such as "./.env" or "../site/.env",
    // a file would reach this client with the authors of another one. Only the client knows all spellings.
    const isCanonical = (path: string) => this.relative(path) === path;
    this.deployed = {
      ...deployed,
      ...(deployed.Record && { Record: withVariableFiles(deployed.Record, isCanonical) }),
    };
    const { ComposeFiles = [], Repository = {}, Folder = {}, Rehearses = false } = deployed.Record ?? {};
    this.origin = { ComposeFiles, Repository, Folder, Rehearses };
    this.#removals = (flags.removeUntracked ?? []).map((path) => this.absolute(path));
  }

  /** Reports whether this client has a file. */
  protected abstract exists(path: string): boolean;

  /** Reports whether every checkout has the file that a path resolves to, because Git tracks it. */
  abstract tracks(path: string): boolean;

  /** A preview is compared with its stack, from which it takes nothing away. */
  get isPreview(): boolean {
    return this.stack !== this.deployedStack;
  }

  /** Whether the untracked files may be those of one developer. Without Git, a project has only one copy. */
  get hasPrivateFiles(): boolean {
    return !this.isPreview && this.deployed.Source !== undefined;
  }

  /** Notes that an untracked file of variables replaces the deployed one. */
  replacesUntracked(path: string, message: string): void {
    const accept = `untracked:${path}`;
    if (!this.hasPrivateFiles) this.risks.add(message);
    else this.omissions.set(accept, [this.omissions.get(accept) ?? [], message].flat().join('; '));
  }

  absolute(path: string): string {
    return resolvePath(this.directory, path);
  }

  /** The project's own directory is the empty path. */
  relative(path: string): string {
    return relativePath(this.directory, this.absolute(path)).replace(/^\.$/, '');
  }

  /** Returns the users who have supplied an input from the cluster, without the caller, administrators and those of `--trust`. */
  untrustedAuthors(kind: keyof NonNullable<DeployedCheckout['OtherAuthors']>, key: string): string[] {
    const known = this.deployed.OtherAuthors?.[kind] ?? {};
    const authors = (Object.hasOwn(known, key) ? known[key] : undefined) ?? ['unknown'];
    return authors.filter((name) => !this.#trustedUsers.includes(name));
  }

  /** Reports whether the user has chosen not to keep a deployed file. */
  removes(path: string): boolean {
    return this.#removals.some((removal) => isWithinPath(this.absolute(path), removal));
  }

  /** Reports whether the deployed version of an untracked file takes the place of a local one. */
  usesDeployed(path: string): boolean {
    return !this.exists(path) && !this.tracks(path) && !this.removes(path);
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
      OverriddenLines: [...this.overriddenLines].sort(),
      CompleteFiles: [...this.completeFiles].sort(),
      SuppliedVariables: [...this.suppliedVariables].sort(),
      ShellVariables: [...this.shellVariables].sort(),
      ComposeFiles: this.origin.ComposeFiles ?? [],
      Repository: this.origin.Repository ?? {},
      Folder: this.origin.Folder ?? {},
      PayloadFiles: { ...earlier?.PayloadFiles, ...Object.fromEntries(this.payloadFiles) },
      Directories: { ...earlier?.Directories, ...Object.fromEntries(this.directories) },
      Builds: { ...earlier?.Builds, ...Object.fromEntries(this.builds) },
      Notes: notes,
      AbsolutePaths: [...new Set([...(earlier?.AbsolutePaths ?? []), ...absolutePaths])].sort(),
      Project: this.project ?? {},
    };
    const filled = Object.entries(parts).filter(([, part]) => Object.keys(part).length > 0);
    return {
      Checkout: { ...Object.fromEntries(filled), ...(this.origin.Rehearses && { Rehearses: true }) },
      BaseRevision: this.deployed.Revision,
      KeptPaths: [...this.keptPaths],
      KeptImages: this.#keptImages,
      Variables: {
        Generation: this.deployed.Variables.Generation,
        Names: [...this.usedVariables],
        WithValues: [...this.variablesWithValues],
      },
      VerifiedVolumes: [...this.verifiedVolumes],
    };
  }

  /** Returns the changes that need confirmation. They name files and variables, but have no content. */
  risksOf(plan: Plan): string[] {
    const risks = this.#replacedFiles(plan)
      .filter(({ isSecret }) => !isSecret || !this.hasPrivateFiles)
      .map(({ message }) => message);
    if (this.unverifiedVariables.size > 0 && changesSettings(plan))
      risks.push(`${formatList([...this.unverifiedVariables])} may have had a value from a file that is missing here`);
    return [...this.risks, ...risks];
  }

  /**
   * Returns what the running revision has, and this checkout lacks or replaces. The manager cannot see that.
   *
   * @param plan It is undefined if the manager has refused the request.
   */
  omissionsOf(plan: Plan | undefined): Omission[] {
    const hasChanges = !plan || plan.Objects.length > 0 || plan.Changes.some(({ Action }) => Action !== 'none');
    const secrets = plan && this.hasPrivateFiles ? this.#replacedFiles(plan).filter(({ isSecret }) => isSecret) : [];
    const all = new Map([
      ...(hasChanges ? this.missingInputs : []),
      ...secrets.map(({ path, message }) => [`untracked:${path}`, message] as const),
      ...this.omissions,
    ]);
    return Array.from(all, ([Accept, Message]) => ({ Accept, Message }));
  }

  /** Returns the untracked files whose secrets and configs get another content. Only the manager can compare that. */
  #replacedFiles({ Objects }: Plan) {
    return Objects.flatMap(({ Kind, Name, Action }) => {
      const path = this.payloadFiles.get(payloadKey(Kind, Name));
      // A mounted file changes between a secret and a config with its mode.
      const changesKind = Action === 'create' && this.deployed.Payloads.some((payload) => payload.Name === Name);
      if (path === undefined || this.kept.has(path) || (Action !== 'update' && !changesKind)) return [];
      const message = `${path} is not in Git, and it differs from the deployed file`;
      return { path, message, isSecret: Kind === 'secret' || changesKind };
    });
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
