import { existsSync, realpathSync } from 'node:fs';
import { posix } from 'node:path';
import { formatBytes, formatList, plural } from '../../../base/index.ts';
import {
  asPreview,
  type CheckoutFlags,
  clusterVariables,
  compareRehearsal,
  compareVariables,
  formatDiagnostic,
  loadProject,
  locateProject,
  NOTHING_DEPLOYED,
  type Note,
  type ProjectRequest,
  RecordedFiles,
  type Stack,
  type StackPayload,
  type StackService,
  selectServices,
  storeProject,
  translateProject,
  warnOfShadowedVariables,
} from '../../../compose/index.ts';
import type { DeployedCheckout } from '../../../contract/index.ts';
import { acceptContainerLabels, type PortConfig, publishAddressesOf, serviceModeKind } from '../../../model/index.ts';
import { MAX_TEXT_BYTES, readFileOrStdin } from '../../shared/input-files.ts';
import { alignColumns, paint, printable, printableJson, printNote, writeOutput } from '../../shared/output.ts';
import { localFiles, projectPath, withFile } from '../../shared/project/files.ts';
import { stackOfPreview } from '../../shared/project/project.ts';
import { selectWithBases } from './build/base-images.ts';
import { Checkout } from './checkout/checkout.ts';
import { compareComposeFiles, recordProjectFiles, refuseIgnoredOverride } from './checkout/compose-files.ts';
import { checkInheritedDirectories } from './checkout/directory.ts';
import { checkoutFiles, recordPayloads } from './checkout/single-files.ts';
import { attachDirectories, type PackedStack } from './directories/attach.ts';
import { deployCliError } from './errors.ts';
import { checkCacheDestinations, findOutsideFiles, type OutsideFile } from './outside-files.ts';
import { PreviewSandbox } from './preview-sandbox.ts';

const MAX_LISTED_PORTS = 4;

export interface ProjectFlags extends CheckoutFlags {
  readonly file?: readonly string[] | undefined;
  readonly projectName?: string;
  readonly name?: string;
  readonly preview?: string;
  readonly passEnv?: readonly string[];
  readonly envFile?: readonly string[] | undefined;
  readonly profile?: readonly string[] | undefined;
  readonly build?: boolean;
  readonly withRegistryAuth?: true;
  readonly json?: true;
  /** Changes the translated stack before its services are selected. */
  readonly adapt?: (stack: Stack) => Stack;
}

/** What the translation of a project needs to know about the cluster. */
export interface ClusterReader {
  /** Returns the names of the cluster's volumes. It is called only for a valid project that mounts directories. */
  listVolumes(): Promise<ReadonlySet<string>>;
  readDeployed(stack: string): Promise<DeployedCheckout>;
}

const emptyCluster: ClusterReader = { listVolumes: async () => new Set(), readDeployed: async () => NOTHING_DEPLOYED };

interface LoadedStack extends PackedStack {
  readonly existingVolumes: ReadonlySet<string>;
  readonly outsideFiles: readonly OutsideFile[];
  readonly checkout: Checkout;
  readonly isNamedByDirectory: boolean;
  /** Adds the Compose files to the record of the checkout, once the stack has its images and directories. */
  readonly store: (sent: Stack) => void;
}

/** Prints what a project would become on a cluster. */
export function printTranslation(stack: Stack, flags: ProjectFlags): void {
  writeOutput(`${flags.json ? formatJson(stack) : formatStack(stack).join('\n')}\n`);
}

/**
 * Loads and translates the project in the working directory. With `keys`, it has only those services and what they need.
 * The running release supplies the untracked files that this checkout does not have.
 */
export async function readStack(
  flags: ProjectFlags,
  keys: readonly string[] = [],
  cluster = emptyCluster,
): Promise<LoadedStack> {
  const { request, checkout, filesRead, sandbox, location } = await openCheckout(flags, cluster.readDeployed);
  await refuseIgnoredOverride(location);
  // This warning cannot wait for the plan, because it may explain why the project does not load.
  const hiddenVariables = sandbox?.describeHiddenVariables(request);
  if (hiddenVariables !== undefined) printNote(printable(hiddenVariables));
  const loadedFiles = new RecordedFiles(request.files);
  const loaded = loadProject({ ...request, files: loadedFiles });
  const project =
    flags.preview === undefined ? loaded : asPreview(loaded, flags.preview, checkout.deployed.PreviewDomain);
  recordProjectFiles(checkout, project);
  compareComposeFiles(checkout, project, keys.length > 0);
  compareRehearsal(checkout, project);
  compareVariables(checkout, project.variableUsage, request.variables);
  warnOfShadowedVariables(checkout, project);
  const files = new RecordedFiles(checkoutFiles(checkout, request.files));
  const paths = {
    hostPaths: checkout.deployed.HostPaths,
    projectPaths: checkout.deployed.Record?.AbsolutePaths,
    link: workingDirectoryLink(),
  };
  const fresh = translateProject(project, files, new Set(), paths);
  const hasDirectories = fresh.services.some(({ directories }) => directories !== undefined);
  const existingVolumes = hasDirectories ? await cluster.listVolumes() : new Set<string>();
  const stack = existingVolumes.size === 0 ? fresh : translateProject(project, files, existingVolumes, paths);
  const known = stack.services.map(({ key }) => key);
  const unknown = keys.find((key) => !known.includes(key));
  if (unknown !== undefined) throw deployCliError('stack-service-unknown', { name: unknown, known: formatList(known) });
  const select = flags.build === false ? selectServices : selectWithBases;
  const selected = keys.length === 0 ? stack : await select(flags.adapt?.(stack) ?? stack, keys);
  sandbox?.checkStack(selected, { isBuilt: flags.build !== false });
  checkInheritedDirectories(checkout, selected, fresh);
  checkCacheDestinations(selected, project.directory);
  // The user has chosen these files, and not the project.
  for (const path of namedFiles(flags)) filesRead.delete(path);
  const outsideFiles = findOutsideFiles(selected, project.directory, filesRead);
  const packed = await attachDirectories(recordPayloads(checkout, selected), project.directory, checkout);
  const store = (sent: Stack) => {
    if (flags.preview !== undefined) return;
    storeProject(checkout, { request, project, loadedFiles, files, link: paths.link, translated: stack, sent });
  };
  const { isNamedByDirectory } = location;
  return { ...packed, existingVolumes, outsideFiles, checkout, isNamedByDirectory, store };
}

/**
 * Finds the project, and adds the variables from the cluster to the request that loads it.
 *
 * @returns `filesRead` collects the paths that are read through the request. Only a preview has a `sandbox`.
 */
export async function openCheckout(flags: ProjectFlags, readDeployed: ClusterReader['readDeployed']) {
  const workingDirectory = projectPath(process.cwd());
  const source = flags.file?.includes('-')
    ? withFile(localFiles, posix.join(workingDirectory, '-'), await readFileOrStdin('-', MAX_TEXT_BYTES))
    : localFiles;
  const filesRead = new Set<string>();
  const { sandbox, variables } = callerInputs(flags, workingDirectory);
  const read = (path: string) => {
    sandbox?.checkPath(path);
    filesRead.add(path);
    return source.read(path);
  };
  const local = {
    files: { ...source, read },
    variables,
    workingDirectory,
    composeFiles: flags.file?.map(projectPath),
    envFiles: flags.envFile?.map(projectPath),
    profiles: flags.profile,
    name: flags.projectName ?? flags.name,
  };
  const location = locateProject(local);
  const name = flags.preview === undefined ? location.name : stackOfPreview(location.name, flags.preview);
  const checkout = await Checkout.open({ ...location, name }, await readDeployed(name), flags);
  const request: ProjectRequest = {
    ...local,
    // Deployed variables must not redirect the deployment to another stack.
    name: location.name,
    ...clusterVariables(checkout),
    skipsBuilds: flags.build === false,
    sendsRegistryLogins: flags.withRegistryAuth === true,
  };
  return { request, checkout, filesRead, sandbox, location };
}

/** Returns the absolute paths of the files that the user has named in options. The Compose files come first. */
function namedFiles({ file = [], envFile = [] }: ProjectFlags): string[] {
  return [...file, ...envFile].map((path) => posix.resolve(projectPath(process.cwd()), projectPath(path)));
}

/** Returns the variables that a project gets from its caller, and for a preview the sandbox that limits them. */
function callerInputs(flags: ProjectFlags, workingDirectory: string) {
  const environment = new Map(Object.entries(process.env).map(([name, value = '']) => [name, value]));
  if (flags.preview === undefined) return { sandbox: undefined, variables: environment };
  const [firstFile] = namedFiles({ file: flags.file });
  const sandbox = new PreviewSandbox({
    workingDirectory,
    directory: firstFile === undefined ? workingDirectory : posix.dirname(firstFile),
    namedFiles: namedFiles(flags),
    environment,
    passedVariables: flags.passEnv ?? [],
  });
  // `RUCHE_PREVIEW` lets a project tell an application the URL of its preview.
  return { sandbox, variables: new Map(sandbox.variables).set('RUCHE_PREVIEW', flags.preview) };
}

/** A shell keeps the symbolic links in `$PWD`, whereas the process's working directory has none. */
function workingDirectoryLink() {
  const { PWD } = process.env;
  if (PWD === undefined || !existsSync(PWD)) return undefined;
  return { path: projectPath(PWD), target: projectPath(realpathSync(PWD)) };
}

function formatJson(stack: Stack): string {
  // The contents of secrets, configs and build secrets are the only byte arrays in a stack.
  function withoutContent(this: Record<string, unknown>, key: string, value: unknown): unknown {
    return this[key] instanceof Uint8Array ? undefined : value;
  }
  return printableJson(JSON.stringify(stack, withoutContent, 2));
}

function formatStack(stack: Stack): string[] {
  const services = [['SERVICE', 'MODE', 'IMAGE', 'PORTS', 'WAITS FOR'], ...stack.services.map(serviceRow)];
  const objects = [
    ...stack.networks.map((each) => [
      'network',
      each.name,
      each.kind === 'external' ? each.kind : (each.spec.Driver ?? ''),
    ]),
    ...stack.volumes.map(({ name, kind, services }) => [
      'volume',
      name,
      `${kind === 'external' ? 'external, ' : ''}used by ${services.join(', ')}`,
    ]),
    ...stack.secrets.map((secret) => ['secret', secret.name, describePayload(secret)]),
    // The size of a secret would tell something about its value.
    ...stack.configs.map((config) => {
      const size = config.kind === 'managed' ? `, ${formatBytes(config.content.length)}` : '';
      return ['config', config.name, describePayload(config) + size];
    }),
  ];
  const notes = (levels: ReadonlyArray<Note['level']>, heading: string) => {
    const lines = stack.notes
      .filter((note) => levels.includes(note.level))
      .map((note) => `  ${formatDiagnostic(note)}`);
    return lines.length === 0 ? [] : ['', heading, ...lines];
  };
  return [
    `The stack ${paint('bold', stack.name)} has ${plural(stack.services.length, 'service')}.`,
    '',
    ...alignColumns(services),
    ...(objects.length === 0 ? [] : ['', ...alignColumns([['KIND', 'NAME', 'DETAILS'], ...objects])]),
    ...notes(['info', 'notice'], paint('bold', 'Notes:')),
    ...notes(['warning'], paint('yellow', 'Warnings:')),
    '',
    'The cluster was not contacted. To compare the stack with it, use --dry-run.',
  ];
}

function serviceRow({ spec, build, dependsOn }: StackService): string[] {
  const { Replicated, ReplicatedJob } = spec.Mode ?? {};
  const replicas = Replicated?.Replicas ?? ReplicatedJob?.TotalCompletions ?? 1;
  const ports = spec.EndpointSpec?.Ports ?? [];
  const addressesOf = publishAddressesOf(acceptContainerLabels(spec).TaskTemplate?.ContainerSpec);
  const morePorts = ports.length > MAX_LISTED_PORTS ? ` and ${ports.length - MAX_LISTED_PORTS} more` : '';
  return [
    spec.Name ?? '',
    `${serviceModeKind(spec)}${Replicated || ReplicatedJob ? ` (${replicas})` : ''}`,
    `${spec.TaskTemplate?.ContainerSpec?.Image}${build === undefined ? '' : ' (build)'}`,
    ports
      .slice(0, MAX_LISTED_PORTS)
      .map((port) => formatPort(port, addressesOf(port)))
      .join(', ') + morePorts,
    dependsOn.map(({ service, condition }) => `${service} (${condition})`).join(', '),
  ];
}

function formatPort(
  { PublishedPort, TargetPort, Protocol, PublishMode }: PortConfig,
  addresses: readonly string[],
): string {
  const everywhere = PublishMode === 'host' ? 'host' : '*';
  return `${addresses.join('+') || everywhere}:${PublishedPort ?? 'auto'}->${TargetPort}/${Protocol}`;
}

function describePayload(payload: StackPayload): string {
  if (payload.kind === 'external') return 'external';
  const origins = { file: 'a file', variable: 'a variable', content: 'the Compose file', mount: 'a bind mount' };
  return `from ${origins[payload.origin]}`;
}
