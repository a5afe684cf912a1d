/**
 * Tracks who has supplied each file, built image and variable of a stack. See docs/design/checkouts.md.
 *
 * A deployment can reuse such an input from the cluster, and its user then has not seen the content. An operator could
 * therefore plant a file that an administrator later deploys with more privileges. To prevent that, the API refuses to
 * reuse an input if the new release has privileges that its authors lack.
 */

import {
  type Author,
  type CheckoutRecord,
  equalCanonical,
  imageReferenceOf,
  isPlaceholder,
  type ProjectDirectory,
  payloadOf,
  pinDigest,
  projectDirectories,
  type RevisionContent,
  type RevisionInputs,
  type ServiceSpec,
  type StackRequest,
  type StackVariable,
  stackVariablesId,
  TEMPLATE_TEXT,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { payloadsOf } from '../../../../services/rotated/index.ts';
import { invalidStack } from '../../revisions/errors.ts';
import { baseRevision, nameOfSpec } from '../../revisions/lookup.ts';
import { seriesName } from '../../revisions/payload-versions.ts';
import type { InheritedInput, ProposedRevision } from '../proposed-revision.ts';
import { buildKey, findKeptPayload, inputRevision, inputStackOf } from '../submission/previews.ts';
import { currentVariables, DOTENV } from './kept-variables.ts';

/** The author of content that was supplied through the Docker API, which records no author. It has no privileges. */
export const UNKNOWN_AUTHORS: readonly Author[] = [{ Name: 'unknown', Grants: [] }];

export const variableKey = ({ Name, Generation }: StackVariable): string => `variable ${Name} ${Generation}`;
export const variableFileKey = (path: string): string => `file ${path}`;
/**
 * The key for those who wrote the text of a file of variables. It is recorded only if they are fewer than the authors of the file,
 * who also include the authors of the stored variables in its recorded values.
 */
const variableTextKey = (path: string) => `text ${path}`;
/** Starts the key for those who have changed or removed a line of the deployed `.env`. The name of the variable follows. */
const REPLACED_LINE_PREFIX = 'line ';
const MAX_REPLACED_LINES = 1000;
/** The key for those who have removed a whole file of variables other than `.env`. */
const REMOVED_FILES_KEY = 'removed files';
const PROJECT_KEY = 'project';
const directoryKey = ({ Path, Image = '' }: ProjectDirectory) => `directory ${Path} ${Image}`;

/** Returns the authors of a revision's inputs by their keys. */
export function recordedAuthors(content: RevisionContent | undefined): ReadonlyMap<string, readonly Author[]> {
  return new Map(content?.Inputs?.Groups.flatMap(({ Authors, Keys }) => Keys.map((key) => [key, Authors] as const)));
}

/** Returns the users who wrote a kept file of variables. They have chosen its references, but not the values of stored variables. */
function writersOf(recorded: ReadonlyMap<string, readonly Author[]>, path: string): readonly Author[] {
  return recorded.get(variableTextKey(path)) ?? recorded.get(variableFileKey(path)) ?? UNKNOWN_AUTHORS;
}

/** Returns the users who have changed or removed lines of the deployed `.env`, by the name of the variable. */
function replacedLines(recorded: ReadonlyMap<string, readonly Author[]>): Map<string, readonly Author[]> {
  const entries = [...recorded].filter(([key]) => key.startsWith(REPLACED_LINE_PREFIX));
  return new Map(entries.map(([key, authors]) => [key.slice(REPLACED_LINE_PREFIX.length), authors]));
}

/** Reports whether any version of a variable of `ruche env` is among the recorded inputs of a revision. */
export function usedStoredVariable(recorded: ReadonlyMap<string, readonly Author[]>, name: string): boolean {
  return [...recorded.keys()].some((key) => key.startsWith(`variable ${name} `));
}

/** Reports whether any variable of `ruche env` has reached a revision. */
export function usedStoredVariables(content: RevisionContent): boolean {
  return [...recordedAuthors(content).keys()].some((key) => key.startsWith('variable '));
}

/** Returns the authors of what a client reads before it deploys a stack: stored variables by name, and kept files and directories by path. */
export function inputAuthors(view: View, stack: string) {
  const base = inputRevision(view, stack)?.content;
  const recorded = recordedAuthors(base);
  const stored = view.get('stackVariables', stackVariablesId(inputStackOf(stack)))?.Internal.Variables ?? [];
  // An administrator's removal needs nobody's trust.
  const variables = stored.filter(({ Value, Authors }) => Value !== undefined || Authors.length > 0);
  const paths = Object.keys(base?.Checkout?.VariableFiles ?? {});
  const authorsOf = (key: string) => recorded.get(key) ?? UNKNOWN_AUTHORS;
  const directories = Array.from(
    versionsByPath(specsOf(base)),
    ([path, keys]) => [path, [...keys].flatMap(authorsOf)] as const,
  );
  return {
    // Prefer the authors in the revision, which name a user who has accepted the variable with `--trust`.
    variables: new Map(variables.map((each) => [each.Name, recorded.get(variableKey(each)) ?? each.Authors])),
    replacedLines: replacedLines(recorded),
    files: new Map(paths.map((path) => [path, writersOf(recorded, path)])),
    directories: new Map(directories),
  };
}

/**
 * Records the authors of a deployment's inputs, and lists those that come from the cluster for the authorization.
 *
 * The request says which inputs it has kept. A false claim gains nothing, because its user becomes an author of whatever differs
 * from the base revision.
 *
 * @param request The request as it was sent, in which kept secrets and configs have no data.
 * @param user It is undefined for an administrator.
 */
export function withAuthors(
  proposed: ProposedRevision,
  request: StackRequest,
  user: Author | undefined,
): ProposedRevision {
  const { view, stack, content, kept } = proposed;
  const base = inputRevision(view, stack)?.content;
  const { Groups, inherited } = new Attribution(proposed, base, request, user).run();
  // The services that a partial deployment leaves out still have the earlier values. A placeholder gets the new ones in its next run.
  const keepsValues = specsOf(content).some((spec) => kept?.has(nameOfSpec(spec)) && !isPlaceholder(spec));
  const generation = keepsValues ? base?.Inputs?.VariablesGeneration : request.Variables?.Generation;
  const VariablesWithValues = variablesWithValues(proposed, request, base);
  const VariableFields = variableFields(proposed, request);
  const Inputs = {
    Groups,
    VariablesGeneration: generation ?? 0,
    ...(VariablesWithValues && { VariablesWithValues }),
    ...(VariableFields && { VariableFields }),
  };
  return { ...proposed, inherited, content: { ...content, Inputs } };
}

/** Returns `undefined` unless the names are known for all services, including those that a partial deployment leaves as they are. */
function variablesWithValues({ kept }: ProposedRevision, request: StackRequest, base: RevisionContent | undefined) {
  const ofRequest = request.Variables?.WithValues;
  const ofKeptServices = kept?.size ? base?.Inputs?.VariablesWithValues : [];
  if (ofRequest === undefined || ofKeptServices === undefined) return undefined;
  return [...new Set([...ofRequest, ...ofKeptServices])].sort();
}

/** Returns the commands and labels with variables, by service. The services that a partial deployment leaves out keep their entries. */
function variableFields({ view, stack, kept }: ProposedRevision, { Services = [] }: StackRequest) {
  const earlier = Object.entries(baseRevision(view, stack)?.content.Inputs?.VariableFields ?? {});
  const entries = earlier.filter(([name]) => kept?.has(name));
  for (const { Spec = {}, VariableFields } of Services)
    if (VariableFields !== undefined) entries.push([nameOfSpec(Spec), VariableFields]);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

class Attribution {
  readonly #proposed: ProposedRevision;
  readonly #base: RevisionContent | undefined;
  readonly #request: StackRequest;
  readonly #user: readonly Author[];
  readonly #keptPaths: ReadonlySet<string>;
  readonly #trusted: ReadonlySet<string>;
  /** The services of the request, without those that a partial deployment leaves as they are. */
  readonly #specs: readonly ServiceSpec[];
  readonly #before: ReadonlyMap<string, readonly Author[]>;
  readonly #after = new Map<string, readonly Author[]>();
  readonly #inherited: InheritedInput[] = [];

  constructor(
    proposed: ProposedRevision,
    base: RevisionContent | undefined,
    request: StackRequest,
    user: Author | undefined,
  ) {
    this.#proposed = proposed;
    this.#base = base;
    this.#request = request;
    this.#user = user === undefined ? [] : [user];
    this.#keptPaths = new Set(request.KeptPaths);
    this.#trusted = new Set(request.TrustedUsers);
    this.#specs = specsOf(proposed.content).filter((spec) => !proposed.kept?.has(nameOfSpec(spec)));
    this.#before = recordedAuthors(base);
  }

  run(): { Groups: RevisionInputs['Groups']; inherited: readonly InheritedInput[] } {
    // The order matters, because the files of variables take on the authors that have been found before them.
    this.#addStoredVariables();
    this.#addVariableFiles();
    this.#addVariableTexts();
    this.#addReplacedLines();
    this.#addRemovedFiles();
    this.#addPayloads();
    this.#addDirectories();
    this.#addBuilds();
    this.#addProject();
    const groups = new Map<string, { Authors: readonly Author[]; Keys: string[] }>();
    for (const [key, authors] of this.#after) {
      const Authors = distinct(authors);
      const id = JSON.stringify(Authors);
      const group = groups.get(id) ?? { Authors, Keys: [] };
      group.Keys.push(key);
      groups.set(id, group);
    }
    return { Groups: [...groups.values()], inherited: this.#inherited };
  }

  #addStoredVariables(): void {
    const { view, stack } = this.#proposed;
    const { Variables } = this.#request;
    if (Variables === undefined) return;
    const stored = view.get('stackVariables', stackVariablesId(inputStackOf(stack)))?.Internal.Variables ?? [];
    const byName = new Map(stored.map((variable) => [variable.Name, variable]));
    // A removal steers a deployment as a value does, because a default or an empty text takes its place.
    const removals = stored.filter(({ Value, Authors }) => Value === undefined && Authors.length > 0);
    for (const name of new Set([...(Variables.Names ?? []), ...removals.map(({ Name }) => Name)])) {
      const variable = byName.get(name);
      if (variable === undefined) throw invalidStack(`the stack has no variable ${name}; run the command again`);
      const key = variableKey(variable);
      const authors = this.#before.get(key) ?? variable.Authors;
      const phrase = variable.Value === undefined ? `the removal of the variable ${name}` : `the variable ${name}`;
      this.#after.set(key, this.#inherit({ kind: 'variables', name: phrase, authors }));
    }
  }

  #addVariableFiles(): void {
    const record = this.#proposed.content.Checkout ?? {};
    const files = Object.keys(record.VariableFiles ?? {}).map((path) => ({
      path,
      key: variableFileKey(path),
      isUnchanged: isSameFile(record, this.#base?.Checkout ?? {}, path),
    }));
    for (const { path, key, isUnchanged } of files.filter((file) => this.#keptPaths.has(file.path))) {
      const authors = this.#inherit({ kind: 'variables', name: `the file ${path}`, authors: this.#authorsBefore(key) });
      this.#after.set(key, isUnchanged ? authors : [...authors, ...this.#user]);
    }
    const others = files.filter((file) => !this.#keptPaths.has(file.path));
    if (this.#request.Checkout === undefined) {
      for (const { key } of others) this.#after.set(key, this.#authorsBefore(key));
      return;
    }
    // A local file can refer to variables from the cluster, and it is recorded with their values.
    const referenced = distinct(this.#inherited.flatMap(({ authors }) => authors));
    for (const { key, isUnchanged } of others)
      this.#after.set(key, isUnchanged && this.#isByAdministrator(key) ? [] : [...this.#user, ...referenced]);
  }

  /**
   * Records who wrote each file of variables. A client that resolves references checks the author of each stored variable by itself.
   * Without this record, an operator who stored one password would count as an author of every line in an administrator's `.env`.
   *
   * A request without `WithValues` may have only the results of references, so all authors of its files count as their writers.
   */
  #addVariableTexts(): void {
    const { content } = this.#proposed;
    if (this.#request.Variables?.WithValues === undefined) return;
    const record = content.Checkout ?? {};
    const paths = Object.keys(record.VariableFiles ?? {});
    const keptFiles = paths.filter((path) => this.#keptPaths.has(path));
    const keptWriters = (path: string) => this.#withTrust(writersOf(this.#before, path));
    const findWriters = (path: string): readonly Author[] => {
      const isUnchanged = isSameFile(record, this.#base?.Checkout ?? {}, path);
      if (this.#keptPaths.has(path)) return isUnchanged ? keptWriters(path) : [...keptWriters(path), ...this.#user];
      if (this.#request.Checkout === undefined) return writersOf(this.#before, path);
      if (isUnchanged && writersOf(this.#before, path).length === 0) return [];
      // A reference to a line of a kept file is recorded with a copy of that line.
      const hasReferences = record.VariableTemplates?.[path] !== undefined;
      return [...this.#user, ...(hasReferences ? keptFiles.flatMap(keptWriters) : [])];
    };
    for (const path of paths) {
      const writers = distinct(findWriters(path));
      const authors = distinct(this.#after.get(variableFileKey(path)) ?? []);
      if (writers.length < authors.length) this.#after.set(variableTextKey(path), writers);
    }
  }

  /**
   * Records who has changed or removed lines of the deployed `.env`. A client without that file cannot compare such a line
   * with its earlier value, which may have kept a default from choosing private files.
   *
   * The record passes from one revision to the next, until an administrator sends a `.env` or trusts the author.
   */
  #addReplacedLines(): void {
    const { view, stack, content } = this.#proposed;
    const record = content.Checkout ?? {};
    const earlier = this.#base?.Checkout ?? {};
    const sendsDotenv = this.#request.Checkout?.VariableFiles?.[DOTENV] !== undefined && !this.#keptPaths.has(DOTENV);

    // A change with `ruche env` takes the place of the line, and has authors of its own.
    const stored = view.get('stackVariables', stackVariablesId(inputStackOf(stack)));
    const overridden = new Set(currentVariables(stored, this.#base).map(({ Name }) => Name));

    const lines = new Map<string, readonly Author[]>();
    for (const [name, authors] of replacedLines(this.#before)) {
      if (overridden.has(name)) continue;
      const phrase = `the change of ${name} in ${DOTENV}`;
      lines.set(name, sendsDotenv ? this.#user : this.#inheritChange(phrase, authors));
    }
    for (const name of Object.keys(earlier.VariableFiles?.[DOTENV] ?? {})) {
      const isUnchanged = hasLineOf(earlier, record, DOTENV, name) && hasLineOf(record, earlier, DOTENV, name);
      if (!isUnchanged && !overridden.has(name)) lines.set(name, [...(lines.get(name) ?? []), ...this.#user]);
    }

    const ofUsers = [...lines].filter(([, authors]) => authors.length > 0);
    // Forgetting the oldest ones instead would let a user hide one line behind many others.
    if (ofUsers.length > MAX_REPLACED_LINES)
      throw invalidStack(
        `operators may change or remove ${MAX_REPLACED_LINES} lines of ${DOTENV}; ask an administrator to deploy that file once`,
      );
    for (const [name, authors] of ofUsers) this.#after.set(`${REPLACED_LINE_PREFIX}${name}`, authors);
  }

  /** Records who has removed a file of variables, which a later client would have used if it is optional. Only `--trust` ends the record. */
  #addRemovedFiles(): void {
    const remaining = this.#proposed.content.Checkout?.VariableFiles ?? {};
    const earlierPaths = Object.keys(this.#base?.Checkout?.VariableFiles ?? {});
    const removesFile = earlierPaths.some((path) => path !== DOTENV && !Object.hasOwn(remaining, path));
    const earlier = this.#inheritChange('the removal of an env_file', this.#before.get(REMOVED_FILES_KEY) ?? []);
    const authors = removesFile ? [...earlier, ...this.#user] : earlier;
    if (authors.length > 0) this.#after.set(REMOVED_FILES_KEY, authors);
  }

  /** Returns the authors of an earlier change of variables, and lists it for the authorization if the request has read variables. */
  #inheritChange(name: string, authors: readonly Author[]): readonly Author[] {
    const isRelevant = this.#request.Variables !== undefined && authors.length > 0;
    return isRelevant ? this.#inherit({ kind: 'variables', name, authors }) : this.#withTrust(authors);
  }

  #addPayloads(): void {
    const { view, stack, content } = this.#proposed;
    const idsOf = (spec: ServiceSpec) => payloadsOf(view, spec).map(({ ID }) => ID);
    const readers = indexSpecs(this.#specs, idsOf);
    const earlierReaders = indexSpecs(specsOf(this.#base), idsOf);
    for (const { Kind, ID, Name, External } of content.Payloads) {
      const object = External ? undefined : view.get(Kind, ID);
      if (object === undefined) continue;
      const key = `${Kind} ${ID}`;
      const requested = Kind === 'secret' ? this.#request.Secrets : this.#request.Configs;
      if (requested?.find((spec) => spec.Name === seriesName(object))?.Data === payloadOf(object).Data) {
        this.#addSent(key);
        continue;
      }
      // A preview has a copy of its stack's object, with the same authors.
      const series = { kind: Kind, name: seriesName(object) };
      const isPreview = inputStackOf(stack) !== stack;
      const inherited = isPreview ? findKeptPayload(view, stack, this.#base, this.#request, series) : undefined;
      const original = inherited && payloadOf(inherited).Data === payloadOf(object).Data ? inherited : object;
      const { Rotation } = original.Internal;
      const rotatedBy = Rotation && (Rotation.Author === undefined ? [] : [Rotation.Author]);
      const authors = this.#inherit({
        kind: 'files',
        name: `the ${Kind} ${Name}`,
        authors: this.#before.get(`${Kind} ${original.ID}`) ?? rotatedBy ?? UNKNOWN_AUTHORS,
        readers: readers.get(ID) ?? [],
        earlierReaders: earlierReaders.get(ID) ?? [],
      });
      this.#after.set(key, authors);
    }
  }

  #addDirectories(): void {
    const readers = indexSpecs(this.#specs, (spec) => directoriesOf(spec).map(({ Path }) => Path));
    const earlierReaders = indexSpecs(specsOf(this.#base), (spec) => directoriesOf(spec).map(directoryKey));
    const earlierVersions = versionsByPath(specsOf(this.#base));
    // Also keep the authors of directories that only the services left out of a partial deployment mount.
    for (const key of specsOf(this.#proposed.content).flatMap(directoriesOf).map(directoryKey))
      this.#after.set(key, this.#authorsBefore(key));

    for (const [path, keys] of versionsByPath(this.#specs)) {
      if (!this.#keptPaths.has(path)) {
        for (const key of keys) this.#addSent(key);
        continue;
      }
      // Services can have different versions of a directory, and a client keeps the files of all of them.
      const sources = earlierVersions.get(path);
      if (sources === undefined)
        throw invalidStack(`the running revision has no directory ${path}; run the command again`);
      const authors = [...sources].flatMap((source) =>
        this.#inherit({
          kind: 'files',
          name: `files in ${path}`,
          authors: this.#authorsBefore(source),
          readers: readers.get(path) ?? [],
          earlierReaders: earlierReaders.get(source) ?? [],
        }),
      );
      for (const key of keys) this.#after.set(key, sources.has(key) ? authors : [...authors, ...this.#user]);
    }
  }

  /**
   * Records the authors of the images that the project builds. A build record is trusted only as much as its author,
   * because the inputs of an image cannot be verified.
   */
  #addBuilds(): void {
    const { content, kept } = this.#proposed;
    const keptImages = new Set(this.#request.KeptImages);
    const earlierBuilds = buildsOf(this.#base);
    for (const [name, { record, running }] of buildsOf(content)) {
      const key = buildKey(name);
      const earlier = earlierBuilds.get(name);
      const isReplaced = Boolean(running?.ids && earlier?.running?.ids && running.ids !== earlier.running.ids);
      const isUnchanged = !isReplaced && equalCanonical(record, earlier?.record);
      const isDeployed = running !== undefined && this.#request.Checkout !== undefined && !kept?.has(name);
      if (!isDeployed) {
        this.#after.set(key, [...this.#authorsBefore(key), ...(isUnchanged ? [] : this.#user)]);
      } else if (!keptImages.has(name)) {
        this.#after.set(key, isUnchanged && this.#isByAdministrator(key) ? [] : this.#user);
      } else {
        if (!isUnchanged) throw invalidStack(`the image of ${name} was replaced after its build; deploy with --build`);
        const authors = this.#inherit({
          kind: 'files',
          name: `the image of ${name} (which --build replaces)`,
          authors: this.#authorsBefore(key),
          readers: [running.spec],
          earlierReaders: earlier?.running ? [earlier.running.spec] : [],
        });
        this.#after.set(key, authors);
      }
    }
  }

  /**
   * Records the authors of the stored Compose files. The manager never reads those, so they need not match the services
   * that their author has deployed. A deployment from them therefore gets no privilege that this author did not have.
   */
  #addProject(): void {
    const project = this.#proposed.content.Checkout?.Project;
    const earlier = this.#base?.Checkout?.Project;
    const before = earlier === undefined ? [] : this.#authorsBefore(PROJECT_KEY);
    if (this.#request.KeptProject) {
      const authors = this.#inherit({ kind: 'variables', name: 'the stored Compose files', authors: before });
      this.#after.set(PROJECT_KEY, equalCanonical(project, earlier) ? authors : [...authors, ...this.#user]);
    } else if (project !== undefined) {
      // A partial deployment copies the entries of the services that it leaves out.
      this.#after.set(PROJECT_KEY, [...(this.#request.Partial ? this.#withTrust(before) : []), ...this.#user]);
    }
  }

  /** Records the caller as the author of content that the request itself has. The key must identify that content. */
  #addSent(key: string): void {
    this.#after.set(key, this.#isByAdministrator(key) ? [] : this.#user);
  }

  /** Lists an input from the cluster for the authorization, and returns its authors. */
  #inherit(input: InheritedInput): readonly Author[] {
    const authors = this.#withTrust(input.authors);
    this.#inherited.push({ ...input, authors });
    return authors;
  }

  /** Replaces the authors whom the caller has chosen to trust with the caller. */
  #withTrust(authors: readonly Author[]): readonly Author[] {
    return authors.flatMap((author) => (this.#trusted.has(author.Name) ? this.#user : author));
  }

  #authorsBefore(key: string): readonly Author[] {
    return this.#before.get(key) ?? UNKNOWN_AUTHORS;
  }

  #isByAdministrator(key: string): boolean {
    return this.#authorsBefore(key).length === 0;
  }
}

/**
 * Reports whether a file of variables has the same values and references as in the earlier record. Only `.env` may have lost
 * lines, because stored variables replace them. Each of its lines has a record of who removed it.
 */
function isSameFile(record: CheckoutRecord, earlier: CheckoutRecord, path: string): boolean {
  return addsNothing(record, earlier, path) && (path === DOTENV || addsNothing(earlier, record, path));
}

/** Reports whether all values and references of a file of variables are in the earlier record too. */
function addsNothing(record: CheckoutRecord, earlier: CheckoutRecord, path: string): boolean {
  return Object.keys(record.VariableFiles?.[path] ?? {}).every((name) => hasLineOf(record, earlier, path, name));
}

/** Reports whether the record `other` has the value and all references that `record` has for one variable of a file. */
function hasLineOf(record: CheckoutRecord, other: CheckoutRecord, path: string, name: string): boolean {
  const template = record.VariableTemplates?.[path]?.[name] ?? {};
  const otherTemplate = other.VariableTemplates?.[path]?.[name] ?? {};
  const hasValue = other.VariableFiles?.[path]?.[name] === record.VariableFiles?.[path]?.[name];
  return hasValue && [TEMPLATE_TEXT, ...Object.keys(template)].every((key) => template[key] === otherTemplate[key]);
}

const specsOf = (content: RevisionContent | undefined) => content?.Services.map(({ Spec }) => Spec) ?? [];
const directoriesOf = (spec: ServiceSpec) => projectDirectories(spec.TaskTemplate);

/** Returns the recorded builds by service. `running` is undefined if the service has another image, as after a manual update. */
function buildsOf(content: RevisionContent | undefined) {
  const services = new Map(content?.Services.map((service) => [nameOfSpec(service.Spec), service]));
  const builds = Object.entries(content?.Checkout?.Builds ?? {}).map(([name, record]) => {
    const service = services.get(name);
    const hasImage = service !== undefined && imageReferenceOf(service.Spec) === record.Image;
    const running = hasImage ? { spec: service.Spec, ids: service.Pin && pinDigest(service.Pin) } : undefined;
    return [name, { record, running }] as const;
  });
  return new Map(builds);
}

/** Returns the keys of the versions of each mounted directory. */
function versionsByPath(specs: readonly ServiceSpec[]): Map<string, Set<string>> {
  const byPath = Map.groupBy(specs.flatMap(directoriesOf), ({ Path }) => Path);
  return new Map(Array.from(byPath, ([path, versions]) => [path, new Set(versions.map(directoryKey))]));
}

function indexSpecs(
  specs: readonly ServiceSpec[],
  keysOf: (spec: ServiceSpec) => string[],
): Map<string, ServiceSpec[]> {
  const index = new Map<string, ServiceSpec[]>();
  for (const spec of specs) for (const key of new Set(keysOf(spec))) index.set(key, [...(index.get(key) ?? []), spec]);
  return index;
}

function distinct(authors: readonly Author[]): Author[] {
  return [...new Map(authors.map((author) => [JSON.stringify(author), author])).values()];
}
