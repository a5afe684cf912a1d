import { equalCanonical, STACK_NAME, withoutFallbacks } from '../../model/index.ts';
import { fail, type Note, type Problem, problemsOf, quote, type UntrustedValue } from '../diagnostics.ts';
import { stackError } from '../errors.ts';
import { baseName, type ProjectFiles, parentOf, resolvePath } from '../files.ts';
import { type ClientOptions, checkClientInputs } from './client-inputs.ts';
import { combineFiles, withDefaultContexts } from './combine.ts';
import { checkConsistency } from './consistency.ts';
import { parseDotenv } from './dotenv.ts';
import { readField } from './fields.ts';
import { interpolateTree } from './interpolate.ts';
import { withLabelsInScope } from './label-scopes.ts';
import { Reader } from './reader.ts';
import { resolveModel } from './resolve.ts';
import { type ComposeModel, fileField } from './schema.ts';
import { childOf, entriesOf, itemsOf, type Scope, type Tree, textOf } from './tree.ts';
import { requireTrusted } from './trust.ts';
import {
  type ClusterValue,
  type KeptVariableFiles,
  ObservedVariables,
  PREVIEW_VARIABLE,
  shellVariables,
  storedChanges,
  trustedVariable,
  type VariableMap,
  type VariableTrace,
  type VariableUsage,
} from './variables.ts';

const defaultFileNames = ['compose.yaml', 'compose.yml', 'docker-compose.yml', 'docker-compose.yaml'];
const overrideFileNames = [
  'compose.override.yml',
  'compose.override.yaml',
  'docker-compose.override.yml',
  'docker-compose.override.yaml',
];

/** Everything that a project depends on. The options have the meaning of those of `docker compose`. */
export interface ProjectRequest extends ClientOptions {
  readonly files: ProjectFiles;
  /** The environment of the caller. It takes precedence over `.env` files. */
  readonly variables: ReadonlyMap<string, string>;
  /** The absolute base of the other paths in the request. */
  readonly workingDirectory: string;
  /** The default is `COMPOSE_FILE`, or else the nearest `compose.yaml` with its override file. */
  readonly composeFiles?: readonly string[] | undefined;
  /** The default is `COMPOSE_ENV_FILES`, or else `.env`. */
  readonly envFiles?: readonly string[] | undefined;
  /** The default is `COMPOSE_PROFILES`. The profile `*` enables all services. */
  readonly profiles?: readonly string[] | undefined;
  /** The default is `COMPOSE_PROJECT_NAME`, the key `name`, or else the name of the project's directory. */
  readonly name?: string | undefined;
  /** The values that take the place of missing `.env` and `env_file` files. */
  readonly keptVariableFiles?: KeptVariableFiles;
  /** The variables of `ruche env`. They take precedence over `.env`, but not over `variables` and `envFiles`. */
  readonly storedVariables?: ReadonlyMap<string, ClusterValue>;
  /** The variables that have been removed with `ruche env`, each with the untrusted users who have removed it. */
  readonly removedVariables?: ReadonlyMap<string, readonly string[]>;
  /** The lines of the deployed `.env` that untrusted users have changed or removed. */
  readonly replacedLines?: readonly UntrustedValue[];
}

export interface Project {
  readonly model: ComposeModel;
  /** The directory of the first Compose file. */
  readonly directory: string;
  /** The absolute paths of the Compose files that were read, including those of `include` and `extends`. */
  readonly composeFiles: readonly string[];
  /** The absolute paths of the files that were merged, in that order. */
  readonly mainFiles: readonly string[];
  /** The merged files without defaults. It tells what was written, and where. Its lists line up with the model's. */
  readonly source: Tree;
  /** The keys of the services whose profiles are not enabled. */
  readonly disabledServices: readonly string[];
  /** The host paths that any service writes to, including those whose profiles are not enabled. */
  readonly writtenPaths: readonly string[];
  readonly variableUsage: VariableUsage;
  readonly notes: readonly Note[];
}

/**
 * Loads a project according to the Compose specification (https://compose-spec.io), with the behavior of Docker
 * Compose 5. It reads nothing but the request, and its time and memory are bounded.
 *
 * @throws `compose-rejected` for the first problem, or `compose-file-not-found`. Errors of `files` pass through.
 */
export function loadProject(request: ProjectRequest): Project {
  return readProject(openProject(request), request);
}

function readProject(
  { reader, paths, directory, name, scope }: ReturnType<typeof openProject>,
  request: ProjectRequest,
): Project {
  const source = withLabelsInScope(withDefaultContexts(combineFiles(reader, paths, scope), directory));
  const file = readField(fileField, source);
  const model = resolveModel({ reader, scope, source, file, name, profiles: request.profiles ?? [] });
  checkClientInputs(model, source, request);
  checkConsistency(model, file, source);
  const mounts = Object.values(file.services ?? {}).flatMap(({ volumes = [] }) => volumes);
  const writtenPaths = mounts
    .filter(({ type, read_only }) => type === 'bind' && !read_only)
    .map((mount) => mount.source ?? '');
  return {
    model,
    directory,
    composeFiles: reader.composeFiles,
    mainFiles: paths,
    source,
    disabledServices: Object.keys(file.services ?? {}).filter((key) => !Object.hasOwn(model.services, key)),
    writtenPaths,
    variableUsage: reader.variableUsage,
    notes: reader.notes,
  };
}

/**
 * Finds out where a project gets each of its variables from. That is most useful if a required variable has no value, so a problem in the
 * services is returned instead of thrown. The variables that the project would have read after that point may then be missing.
 *
 * @throws As `locateProject` does.
 */
export function traceVariables(request: ProjectRequest): {
  traces: ReadonlyMap<string, VariableTrace>;
  problems: readonly Problem[];
} {
  const opened = openProject(request);
  let problems: readonly Problem[] = [];
  try {
    readProject(opened, request);
  } catch (error) {
    problems = problemsOf(error);
    if (problems.length === 0) throw error;
  }
  return { traces: opened.reader.traceVariables(), problems };
}

export interface ProjectLocation {
  readonly name: string;
  readonly directory: string;
  /** The absolute path of the first Compose file. */
  readonly composeFile: string;
  /** The absolute path of the override file, if it is read although neither an option nor a variable names it. */
  readonly implicitOverride: string | undefined;
  /** Whether neither the files nor the user have chosen a name. */
  readonly isNamedByDirectory: boolean;
}

/**
 * Finds a project and its name, without the variables that its services and included files require.
 *
 * @throws As `loadProject` does.
 */
export function locateProject(request: ProjectRequest): ProjectLocation {
  const { name, directory, paths, implicitOverride, isNamedByDirectory } = openProject(request);
  return { name, directory, implicitOverride, isNamedByDirectory, composeFile: paths[0] ?? directory };
}

interface ProjectIdentity {
  readonly name: string;
  readonly isNamedByDirectory: boolean;
  readonly serviceKeys: readonly string[];
  /** Returns a profile that enables the service with this key, if it needs one. It throws if that requires a missing variable. */
  readonly profileOf: (key: string) => string | undefined;
  /** Returns the full name of the volume with this key, if there is one. It throws if that name requires a missing variable. */
  readonly volumeName: (key: string) => string | undefined;
  /** Reports whether the files declare a volume with this full name that is not external. It throws as `volumeName` does. */
  readonly declaresVolume: (fullName: string) => boolean;
}

/**
 * Returns the name of a project, and the keys of its services in all profiles. Unless the project includes other files, this works
 * without the variables that its services require, which often only a pipeline has.
 *
 * @throws As `loadProject` does.
 */
export function identifyProject(request: ProjectRequest): ProjectIdentity {
  const { reader, paths, name, isNamedByDirectory, scope } = openProject(request);
  const documents = paths.flatMap((path) => reader.documents(path));
  const hasIncludes = documents.some((document) => childOf(document, 'include') !== undefined);
  const trees = hasIncludes ? [combineFiles(reader, paths, scope)] : documents;
  const serviceKeys = trees.flatMap((tree) => [...entriesOf(childOf(tree, 'services')).keys()]);
  const profileOf = (key: string) => {
    const [profile] = trees.flatMap((tree) => itemsOf(childOf(childOf(childOf(tree, 'services'), key), 'profiles')));
    return textOf(profile === undefined || hasIncludes ? profile : interpolateTree(profile, scope)) || undefined;
  };
  const volumeOf = (key: string) => {
    const definitions = trees.flatMap((tree) => childOf(childOf(tree, 'volumes'), key) ?? []);
    if (definitions.length === 0) return undefined;
    const field = (fieldName: string) => {
      const last = definitions.flatMap((definition) => childOf(definition, fieldName) ?? []).at(-1);
      // Combined files are already interpolated.
      return last === undefined || hasIncludes ? last : interpolateTree(last, scope);
    };
    const external = field('external');
    const isExternal = external?.kind === 'mapping' || /^(true|y|yes|on)$/i.test(textOf(external) ?? '');
    const fullName = textOf(field('name') ?? childOf(external, 'name')) ?? (isExternal ? key : `${name}_${key}`);
    return { fullName, isExternal };
  };
  const volumeKeys = trees.flatMap((tree) => [...entriesOf(childOf(tree, 'volumes')).keys()]);
  const declaresVolume = (fullName: string) =>
    volumeKeys.map(volumeOf).some((volume) => volume?.fullName === fullName && !volume.isExternal);
  return {
    name,
    isNamedByDirectory,
    serviceKeys,
    profileOf,
    volumeName: (key) => volumeOf(key)?.fullName,
    declaresVolume,
  };
}

/**
 * Reads one file in the format of `.env` for `ruche env import`. Its references see its own lines first, then the stored variables, and then
 * the request's variables. A value with references also has a template.
 *
 * @throws `compose-rejected` if the file is missing or invalid.
 */
export function loadVariableFile(request: ProjectRequest, path: string) {
  const { files, workingDirectory, storedVariables: stored = new Map<string, ClusterValue>() } = request;
  const reader = new Reader(files, workingDirectory);
  const file = reader.text(resolvePath(workingDirectory, path));
  const earlier = new Map(shellVariables(request.variables));
  // The stored values count as earlier lines, so that a line such as `A=$A:b` keeps the one that it replaces.
  for (const [name, { value }] of stored) earlier.set(name, trustedVariable(value, { kind: 'file', path: file.path }));
  const parsed = parseDotenv(file, earlier, () => undefined, reader.scope(workingDirectory, earlier));
  const variables = Array.from(parsed, ([name, { value, template }]) => {
    const isStored = (other: string) => other !== name && (parsed.has(other) || stored.has(other));
    return { name, value, template: template && withoutFallbacks(template, isStored) };
  });
  return { variables, notes: reader.notes };
}

function openProject(request: ProjectRequest) {
  const reader = new Reader(
    request.files,
    request.workingDirectory,
    request.keptVariableFiles,
    request.storedVariables,
    request.variables.get(PREVIEW_VARIABLE),
    request.removedVariables,
    request.replacedLines,
  );
  const { paths, implicitOverride, directory, variables } = findInputs(reader, request);
  const { name, isNamedByDirectory } = projectName(reader, request, paths, reader.scope(directory, variables));
  const nameVariable = ['COMPOSE_PROJECT_NAME', trustedVariable(name, { kind: 'project' })] as const;
  const scope = reader.scope(directory, reader.observe([...variables, nameVariable]));
  return { reader, paths, implicitOverride, directory, name, isNamedByDirectory, scope };
}

/** An environment file can name the Compose files, and the directory of those can have another environment file. */
function findInputs(reader: Reader, request: ProjectRequest) {
  const { workingDirectory, composeFiles = [], envFiles = [] } = request;
  const resolve = (path: string) => resolvePath(workingDirectory, path);
  const namedEnvFiles = envFiles.length > 0 ? envFiles : splitList(request.variables.get('COMPOSE_ENV_FILES'), ',');
  const isDisabled = /^(1|t|true)$/i.test(request.variables.get('COMPOSE_DISABLE_ENV_FILE') ?? '');
  const defaultEnvFiles = (directory: string) =>
    namedEnvFiles.length > 0 || isDisabled ? [] : reader.defaultEnvFiles(directory);

  const [firstFile] = composeFiles;
  const start = firstFile === undefined ? resolve('.') : parentOf(resolve(firstFile));
  const shell = reader.readShell(request.variables);
  const given = reader.withEnvFiles(shell, namedEnvFiles.map(resolve), undefined, 'option');
  const early = reader.withEnvFiles(reader.withStoredVariables(given), defaultEnvFiles(start));
  const fromVariable = filesFromVariable(reader, early);
  if (composeFiles.length === 0) requireTrusted(fromVariable.changedBy, reader.locationOf(start), 'the Compose files');
  const namedFiles = composeFiles.length > 0 ? composeFiles : fromVariable.paths;
  const paths = namedFiles.length > 0 ? namedFiles.map(resolve) : findDefaultFiles(reader, start);
  const directory = parentOf(paths[0] ?? start);
  const variables = directory === start ? early : reader.withEnvFiles(early, defaultEnvFiles(directory));
  const implicitOverride = namedFiles.length > 0 ? undefined : paths[1];
  return { paths, implicitOverride, directory, variables };
}

function filesFromVariable(reader: Reader, variables: VariableMap) {
  const list = variables.get('COMPOSE_FILE');
  const separator = variables.get('COMPOSE_PATH_SEPARATOR');
  const paths = splitList(list?.value, separator?.value || ':');
  const trustedPaths = splitList(list?.trustedValue, separator?.trustedValue || ':');
  const causes = [
    ...reader.causesOf('COMPOSE_FILE', list),
    ...(list ? reader.causesOf('COMPOSE_PATH_SEPARATOR', separator) : []),
  ];
  return { paths, changedBy: equalCanonical(paths, trustedPaths) ? storedChanges(causes) : causes };
}

function findDefaultFiles(reader: Reader, start: string): readonly string[] {
  for (let directory = start; ; directory = parentOf(directory)) {
    const pick = (names: readonly string[]) => {
      const [found, other] = names.map((name) => resolvePath(directory, name)).filter((path) => reader.isFile(path));
      if (found !== undefined && other !== undefined)
        reader.note('warning', reader.locationOf(other), `This file is not read, because ${baseName(found)} exists.`);
      return found === undefined ? [] : [found];
    };
    const main = pick(defaultFileNames);
    if (main.length > 0) return [...main, ...pick(overrideFileNames)];
    if (directory === '/') throw stackError('compose-file-not-found', { directory: start });
  }
}

function projectName(reader: Reader, request: ProjectRequest, paths: readonly string[], scope: Scope) {
  const written = paths
    .flatMap((path) => {
      const documents = reader.documents(path);
      scope.budget.spend('values', documents.length + 1, reader.locationOf(path));
      return documents.flatMap((document) => childOf(document, 'name') ?? []);
    })
    .findLast((tree) => textOf(tree));
  // A name that the user gives is not changed, because `docker stack deploy` also allows capitals and dots.
  const given = request.name ?? (ObservedVariables.peek(scope.variables, 'COMPOSE_PROJECT_NAME')?.value || undefined);
  const fromFile = () => normalizeName((written && textOf(interpolateTree(written, scope))) ?? '');
  const chosen = given ?? (fromFile() || undefined);
  const name = chosen ?? normalizeName(baseName(scope.directory));
  if (STACK_NAME.test(name)) return { name, isNamedByDirectory: chosen === undefined };
  const at = given === undefined && written !== undefined ? written.at : reader.locationOf(paths[0] ?? '/');
  return fail(at, `invalid stack name ${quote(name)}; choose up to 63 letters, digits, "_" and "-" with --name`);
}

function normalizeName(text: string): string {
  return text
    .toLowerCase()
    .replace(/[^a-z0-9_-]/g, '')
    .replace(/^[_-]+/, '');
}

function splitList(text: string | undefined, separator: string): readonly string[] {
  return (text ?? '')
    .split(separator)
    .map((item) => item.trim())
    .filter((item) => item !== '');
}
