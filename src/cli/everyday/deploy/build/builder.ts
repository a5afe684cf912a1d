/** Chooses the daemon that builds the images of a deployment. */
import { messageOf } from '../../../../base/index.ts';
import { type DaemonAddress, dockerAddress, fetchApi, formatAddress, singleManager } from '../../../../client/index.ts';
import { COMMAND } from '../../../../model/index.ts';
import { exec, execOutput, findOnPath } from '../../../../os/index.ts';
import type { ConnectionOptions } from '../../../shared/connection.ts';
import { printable, writeError } from '../../../shared/output.ts';
import { deployBuildError } from './errors.ts';

/** Docker Desktop takes several seconds to wake up from its resource saver mode. */
const PROBE_TIMEOUT_MS = 20_000;
const CLI_TIMEOUT_MS = 30_000;

/** The value of `--builder` that selects the cluster. */
export const CLUSTER = 'cluster';

/**
 * Buildx runs Git in a context to label the image, so a `.git` directory there could name a program. The docker CLI clones a context
 * that is a URL, and Git has transports that run a part of the URL as a command.
 */
const GIT_RESTRICTIONS = {
  BUILDX_GIT_INFO: '0',
  BUILDX_GIT_LABELS: '0',
  BUILDX_GIT_CHECK_DIRTY: '0',
  GIT_ALLOW_PROTOCOL: 'git:http:https:ssh',
};

type Environment = NodeJS.ProcessEnv;

/** A daemon, and how the docker CLI reaches it. */
interface Endpoint {
  /** Names the daemon in messages. */
  readonly description: string;
  readonly address: DaemonAddress;
  /** The options of the docker CLI that precede its command. */
  readonly options: readonly string[];
  readonly env: Environment;
}

export interface Builder extends Endpoint {
  /** Whether this is the manager that receives the deployment. */
  readonly isCluster: boolean;
  /** `classic` is Docker's builder from before BuildKit. `embedded` is Ruche's, which has the same API, but reads a Dockerfile as BuildKit does. */
  readonly kind: 'buildkit' | 'classic' | 'embedded';
  /** What sends the build: the docker CLI with or without its plugin, or this command. */
  readonly client: 'buildx' | 'docker' | 'ruche';
  /** The daemon's CPU architecture in the OCI spelling, such as `amd64`. */
  readonly architecture: string;
  /** Absent unless the daemon is Ruche. */
  readonly rucheVersion?: string | undefined;
}

export interface BuilderFlags extends ConnectionOptions {
  /** The name of a docker context, or `cluster`. */
  readonly builder?: string | undefined;
}

/** The parts of the response to `GET /version` that describe a builder. */
interface Version {
  readonly Os?: string;
  readonly Arch?: string;
  readonly Components?: readonly { readonly Name: string; readonly Version?: string }[];
}

/**
 * Returns the daemon that `--builder` names, or else the client's own Docker, or else the cluster.
 *
 * The client's own Docker is the daemon that the docker CLI selects, or else the first context with a local socket that
 * responds. A Ruche daemon never counts. Other remote contexts are not tried, because they would receive the source code.
 *
 * @throws {RucheError} `deploy-builder-unusable`.
 */
export async function chooseBuilder(cluster: DaemonAddress, flags: BuilderFlags, env: Environment): Promise<Builder> {
  const { builder: name } = flags;
  if (name === undefined) {
    const own = await findOwnDocker(cluster, env);
    if (own !== undefined) return own;
  } else if (name !== CLUSTER) {
    const unusable = (reason: string) => deployBuildError('deploy-builder-unusable', { name, reason });
    if (!(await canRun(['--version'], env))) throw unusable('the docker CLI is not installed');
    const contexts = await listContexts(env);
    const endpoint = contexts.find((context) => context.name === name);
    if (endpoint === undefined)
      throw unusable(`it does not exist; to list the contexts, run: ${COMMAND.dockerContextLs}`);
    const version = await versionOf(endpoint).catch((error: unknown) => Promise.reject(unusable(messageOf(error))));
    return describeBuilder(endpoint, version, false);
  }
  const endpoint = clusterEndpoint(cluster, flags, env);
  return describeBuilder(endpoint, await versionOf(endpoint), true);
}

async function findOwnDocker(cluster: DaemonAddress, env: Environment): Promise<Builder | undefined> {
  if (!(await canRun(['--version'], env))) return undefined;
  const contexts = await listContexts(env);
  const selected = dockerAddress({}, env);
  const candidates = [
    ...(selected === undefined ? [] : [{ description: formatAddress(selected), address: selected, options: [], env }]),
    ...contexts.filter(({ address }) => typeof address === 'string'),
  ];
  const tried = new Set([formatAddress(cluster)]);
  for (const candidate of candidates) {
    const address = formatAddress(candidate.address);
    if (tried.has(address)) continue;
    tried.add(address);
    const version = await versionOf(candidate).catch((error: unknown) => {
      // A socket that does not exist is the normal state of a machine without Docker.
      const isAbsent = error instanceof Error && (error.cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT';
      if (!isAbsent) writeError(`Warning: cannot build with ${address}: ${printable(messageOf(error))}\n`);
      return undefined;
    });
    if (version?.Os === 'linux' && !hasComponent(version, 'Ruche')) return describeBuilder(candidate, version, false);
  }
  return undefined;
}

/** Lists the docker contexts by name, with `default` first. */
async function listContexts(inherited: Environment): Promise<Array<Endpoint & { readonly name: string }>> {
  const env = withoutSelection(inherited);
  const listing = ['context', 'ls', '--format', '{{.Name}}\t{{.DockerEndpoint}}'];
  const output = await execOutput('docker', listing, { env, timeoutMs: CLI_TIMEOUT_MS });
  const contexts = output.split('\n').flatMap((line) => {
    const [name = '', host = ''] = line.split('\t');
    if (!/^(unix|npipe|tcp|ssh):/.test(host)) return [];
    const address = dockerAddress(name === 'default' ? { host } : { context: name }, env);
    const description = `the docker context ${name}`;
    return address === undefined ? [] : [{ name, description, address, options: [`--context=${name}`], env }];
  });
  return [...contexts.filter(({ name }) => name === 'default'), ...contexts.filter(({ name }) => name !== 'default')];
}

/** Makes the docker CLI reach the daemon that `resolveDaemon` has returned. */
function clusterEndpoint(address: DaemonAddress, { host, context }: ConnectionOptions, env: Environment): Endpoint {
  const cluster = { description: 'the cluster', address };
  if (typeof address === 'string')
    return { ...cluster, options: [`--host=${formatAddress(address)}`], env: withoutSelection(env) };
  if (host !== undefined) return { ...cluster, options: [`--host=${host}`], env };
  // The docker CLI does not fall back to the default login.
  const name = context ?? address.context?.name;
  return { ...cluster, options: name === undefined ? [] : [`--context=${name}`], env };
}

/** Removes the variables that redirect the context `default`, usually to the cluster. */
function withoutSelection(env: Environment): Environment {
  const { DOCKER_HOST, DOCKER_CONTEXT, DOCKER_TLS, DOCKER_TLS_VERIFY, DOCKER_CERT_PATH, ...rest } = env;
  return rest;
}

/** What `GET /info` says about a builder. */
export interface BuilderEngine {
  readonly hostname: string | undefined;
  readonly isRootless: boolean;
  readonly usesContainerdStore: boolean;
}

interface Info {
  readonly Name?: string;
  readonly SecurityOptions?: readonly string[] | null;
  readonly DriverStatus?: readonly string[][] | null;
}

const engines = new WeakMap<Builder, Promise<BuilderEngine>>();

/** Asks the builder only once, because Docker starts several programs to respond. */
export function engineOf(builder: Builder): Promise<BuilderEngine> {
  return engines.getOrInsertComputed(builder, async () => {
    const { Name, SecurityOptions, DriverStatus } = await fetchApi<Info>(builder.address, '/info');
    return {
      hostname: Name,
      isRootless: (SecurityOptions ?? []).includes('name=rootless'),
      usesContainerdStore: (DriverStatus ?? []).flat().some((text) => text.startsWith('io.containerd.snapshotter')),
    };
  });
}

function versionOf({ address }: Endpoint): Promise<Version> {
  return fetchApi<Version>(address, '/version', { timeoutMs: PROBE_TIMEOUT_MS });
}

function hasComponent({ Components = [] }: Version, name: string): boolean {
  return Components.some(({ Name }) => Name === name);
}

async function describeBuilder(endpoint: Endpoint, version: Version, isCluster: boolean): Promise<Builder> {
  const { kind, client } = await methodOf(endpoint, version);
  // The image exists only on the manager that has built it.
  const address = client === 'ruche' ? await singleManager(endpoint.address) : endpoint.address;
  // The command chooses the platform. Attestations contain the time, and would make every build a new image.
  const { DOCKER_DEFAULT_PLATFORM, ...inherited } = endpoint.env;
  const env = {
    ...inherited,
    ...GIT_RESTRICTIONS,
    DOCKER_BUILDKIT: kind === 'buildkit' ? '1' : '0',
    BUILDX_NO_DEFAULT_ATTESTATIONS: '1',
  };
  const rucheVersion = version.Components?.find(({ Name }) => Name === 'Ruche')?.Version;
  return { ...endpoint, address, env, isCluster, kind, client, rucheVersion, architecture: version.Arch ?? '' };
}

async function methodOf({ address, env }: Endpoint, version: Version): Promise<Pick<Builder, 'kind' | 'client'>> {
  if (hasComponent(version, 'Ruche') && !hasComponent(version, 'Docker Engine'))
    return { kind: 'embedded', client: 'ruche' };
  // The docker CLI cannot use a token, and would build on whichever daemon it selects itself.
  const hasToken = typeof address !== 'string' && address.token !== undefined;
  if (hasToken || !(await canRun(['--version'], env))) return { kind: 'classic', client: 'ruche' };
  const isRequested = /^(1|t|true)$/i.test(env.DOCKER_BUILDKIT ?? '');
  const isDeclined = /^(0|f|false)$/i.test(env.DOCKER_BUILDKIT ?? '') || hasComponent(version, 'Podman Engine');
  if ((isRequested || !isDeclined) && (await canRun(['buildx', 'version'], env)))
    return { kind: 'buildkit', client: 'buildx' };
  // Before version 23, the docker CLI can use BuildKit without the plugin. Later ones explain that it is missing.
  return { kind: isRequested ? 'buildkit' : 'classic', client: 'docker' };
}

/** Reports whether the docker CLI exists and has a command. */
async function canRun(args: readonly string[], env: Environment): Promise<boolean> {
  const isInstalled = findOnPath('docker', env.PATH) !== undefined;
  return isInstalled && (await exec('docker', args, { env, timeoutMs: CLI_TIMEOUT_MS })).code === 0;
}
