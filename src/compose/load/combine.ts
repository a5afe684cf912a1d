import { MAX_DEPTH, MAX_SERVICES } from '../budget.ts';
import { fail, type Location, quote, suggestion } from '../diagnostics.ts';
import { parentOf, resolvePath } from '../files.ts';
import { expandField, failType, mergeField, readField } from './fields.ts';
import { interpolateTree } from './interpolate.ts';
import type { Reader } from './reader.ts';
import { expandPath } from './scalars.ts';
import { extendsField, fileField, includeField, serviceField } from './schema.ts';
import {
  chargeAll,
  childOf,
  entriesOf,
  isNull,
  itemsOf,
  mappingTree,
  type Scope,
  scalarTree,
  type Tree,
  textOf,
  withEntry,
  withoutTags,
} from './tree.ts';
import { requireTrustedTree } from './trust.ts';

const includedSections = ['services', 'networks', 'volumes', 'secrets', 'configs', 'models'];

/** The services that an `extends` without a file can refer to. */
interface ServiceFile {
  readonly path: string;
  readonly scope: Scope;
  /** The services as they were written. */
  readonly written: ReadonlyMap<string, Tree>;
  /** In a file that is only extended, just the services that are used get interpolated. */
  readonly isInterpolated: boolean;
  /** The long forms of the services from `include`. */
  readonly included: ReadonlyMap<string, Tree>;
}

/**
 * Merges Compose files in order, with everything that they include and extend. The result is in the long form.
 *
 * @param including The files whose `include` led here, and the place of the last one.
 */
export function combineFiles(
  reader: Reader,
  paths: readonly string[],
  scope: Scope,
  including?: { readonly paths: readonly string[]; readonly at: Location },
): Tree {
  let combined: Tree | undefined;
  for (const path of paths) {
    const chain = [...(including?.paths ?? []), path];
    if (including?.paths.includes(path))
      fail(
        including.at,
        `the files include each other: ${chain.map((each) => reader.locationOf(each).file).join(' -> ')}`,
      );
    for (const document of reader.documents(path, including?.at)) {
      const expanded = expandDocument(reader, interpolateTree(document, scope), path, scope, chain);
      combined = withoutTags(mergeField(fileField, combined, expanded), scope.budget);
      const services = childOf(combined, 'services');
      if (services !== undefined && entriesOf(services).size > MAX_SERVICES)
        fail(services.at, `a stack may have at most ${MAX_SERVICES} services`, 'too-large');
    }
  }
  return combined ?? mappingTree(reader.locationOf(paths[0] ?? '/'), []);
}

function expandDocument(reader: Reader, document: Tree, path: string, scope: Scope, chain: readonly string[]): Tree {
  const included = loadIncludes(reader, childOf(document, 'include'), scope, chain);
  const services = childOf(document, 'services');
  const file = {
    path,
    scope,
    written: entriesOf(services),
    isInterpolated: true,
    included: entriesOf(childOf(included, 'services')),
  };
  // The services are replaced with nulls, so that only their names are validated here.
  const withServices = (convert: (name: string, service: Tree) => Tree) =>
    services?.kind === 'mapping'
      ? { ...services, entries: new Map([...services.entries].map(([name, each]) => [name, convert(name, each)])) }
      : services;
  const names = withServices((_name, { at }) => scalarTree(at, null));
  const outline = withEntry(withEntry(document, 'include', undefined), 'services', names);
  const expanded = withEntry(
    expandField(fileField, outline, scope),
    'services',
    withServices((name, service) => expandService(reader, file, name, service, [])),
  );
  return mergeField(fileField, included, expanded);
}

/** Loads each included project with its own directory and variables, and merges their resources. */
function loadIncludes(reader: Reader, include: Tree | undefined, scope: Scope, chain: readonly string[]) {
  if (include === undefined || isNull(include)) return undefined;
  if (chain.length > MAX_DEPTH) fail(include.at, `the includes are nested more than ${MAX_DEPTH} deep`, 'too-large');
  const expanded = expandField(includeField, include, scope);
  requireTrustedTree(expanded, 'the Compose files');
  let included: Tree | undefined;
  for (const [index, entry] of readField(includeField, expanded).entries()) {
    const at = itemsOf(expanded)[index]?.at ?? include.at;
    scope.budget.spend('values', chain.length * entry.path.length, at);
    const paths = entry.path.map((path) => localPath(path, at, scope));
    const directory = entry.project_directory ?? parentOf(paths[0] ?? fail(at, 'the key "path" needs a file'));
    const variables = reader.withEnvFiles(scope.variables, entry.env_file ?? reader.defaultEnvFiles(directory), at);
    const project = combineFiles(reader, paths, reader.scope(directory, variables), { paths: chain, at });
    const protection = childOf(project, 'x-ruche');
    if (protection !== undefined) fail(protection.at, 'this applies to the whole stack; move it to the main file');
    const resources = [...entriesOf(withDefaultContexts(project, directory))].filter(([key]) =>
      includedSections.includes(key),
    );
    // As in Compose, the file that is included first wins.
    const merged = included ? fileField.merge(mappingTree(at, resources), included) : mappingTree(at, resources);
    included = withoutTags(merged, scope.budget);
  }
  return included;
}

/** Gives each build without a context the project's directory. This must wait until the project's files are merged. */
export function withDefaultContexts(project: Tree, directory: string): Tree {
  const services = childOf(project, 'services');
  if (services?.kind !== 'mapping') return project;
  const entries = [...services.entries].map(([name, service]) => {
    const build = childOf(service, 'build');
    const written = childOf(build, 'context');
    if (build?.kind !== 'mapping' || textOf(written)) return [name, service] as const;
    // Keep the location of an empty context, because it records whether an untrusted value has emptied it.
    const context = scalarTree((written ?? build).at, directory);
    return [name, withEntry(service, 'build', withEntry(build, 'context', context))] as const;
  });
  return withEntry(project, 'services', mappingTree(services.at, entries));
}

/** @param chain The services whose `extends` led here, as `NAME in FILE`. */
function expandService(reader: Reader, file: ServiceFile, name: string, service: Tree, chain: readonly string[]): Tree {
  if (service.kind !== 'mapping') return isNull(service) ? service : failType(service, 'a mapping');
  const { scope } = file;
  // A service that others extend is expanded again for each of them.
  if (chain.length > 0) chargeAll(service, scope.budget);
  const own = expandField(serviceField, withEntry(service, 'extends', undefined), scope);
  const reference = childOf(service, 'extends');
  if (reference === undefined || reference.tag === 'reset') return own;

  const { at } = reference;
  const link = `${name} in ${reader.locationOf(file.path).file}`;
  scope.budget.spend('bytes', link.length + file.path.length, at);
  if (chain.includes(link)) fail(at, `the services extend each other: ${[...chain, link].join(' -> ')}`);
  if (chain.length > MAX_DEPTH) fail(at, `the chain of extends is longer than ${MAX_DEPTH}`, 'too-large');
  requireTrustedTree(reference, 'the service to extend');
  const target = readField(extendsField, expandField(extendsField, reference, scope));
  const baseFile =
    target.file === undefined ? file : readServiceFile(reader, localPath(target.file, at, scope), at, scope);
  const written = baseFile.written.get(target.service);
  const included = baseFile.included.get(target.service);
  const source = written && !baseFile.isInterpolated ? interpolateTree(written, baseFile.scope) : written;
  const expanded = source && expandService(reader, baseFile, target.service, source, [...chain, link]);
  const base = expanded === undefined ? included : mergeField(serviceField, included, expanded);
  if (base === undefined) {
    const hint = suggestion(target.service, baseFile.written.keys());
    fail(at, `${reader.locationOf(baseFile.path).file} has no service ${quote(target.service)}${hint}`);
  }
  return mergeField(serviceField, withoutTags(base, scope.budget), own);
}

/** The paths in an extended file are relative to that file, but its variables are those of the project. */
function readServiceFile(reader: Reader, path: string, at: Location, { variables }: Scope): ServiceFile {
  const documents = reader.documents(path, at);
  if (documents.length > 1) fail(at, 'an extended file must have only one YAML document', 'unsupported');
  return {
    path,
    scope: reader.scope(parentOf(path), variables),
    written: entriesOf(childOf(documents[0], 'services')),
    isInterpolated: false,
    included: new Map(),
  };
}

function localPath(path: string, at: Location, scope: Scope): string {
  if (/^([a-z]+:\/\/|git@|github\.com\/)/.test(path))
    fail(at, 'remote Compose files are not supported; download the file, and name its path', 'unsupported');
  const expanded = expandPath(scalarTree(at, path), scope);
  requireTrustedTree(expanded, 'the Compose files');
  return resolvePath('/', textOf(expanded) ?? '');
}
