import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import { decodeText } from '../base/index.ts';
import { ifExists } from '../os/index.ts';
import { type ContextMetadata, LoginContext, rememberedHosts } from './context.ts';
import { clientError } from './errors.ts';

/** Where a daemon listens: the path of a Unix socket or of a Windows named pipe, or a remote address. */
export type DaemonAddress = string | RemoteAddress;

export interface RemoteAddress {
  /** A `tcp://` URL with a port, or an `ssh://` URL. */
  readonly url: URL;
  /** Replaces the arguments of `ssh`, including the remote command. */
  readonly sshArguments?: readonly string[];
  readonly tls?:
    | Pick<ConnectionOptions, 'ca' | 'cert' | 'key' | 'rejectUnauthorized' | 'checkServerIdentity'>
    | undefined;
  /** The IP address to connect to, instead of looking up the host of the URL. */
  readonly ip?: string;
  /** An API token. It is sent only over TLS, and only to a verified server. */
  readonly token?: string | undefined;
  /** The client has no credential yet, so it can call only the routes for logins. */
  readonly isAnonymous?: boolean;
  /** For the HTTPS endpoint, the known addresses of the cluster. The first one is the one that the user has given. */
  readonly alternatives?: readonly URL[];
  /** The docker context that remembers those addresses. */
  readonly context?: LoginContext;
  /** Set by `withFailover`. Requests then go to the manager that it chooses. */
  readonly failover?: Failover | undefined;
}

/** Chooses among the managers of a cluster. */
export interface Failover {
  /** The result of the last choice. */
  readonly current: RemoteAddress | undefined;
  /** How often to choose again while a read is open, in milliseconds. */
  readonly checkIntervalMs: number;
  /**
   * Returns a manager that has just responded. It is the same object as `current` if that manager still works.
   *
   * @throws {RucheError} `managers-unreachable`, or the error for an unknown CA.
   */
  choose(): Promise<RemoteAddress>;
  /**
   * Calls `onSilence` if a manager that `choose` has returned stops responding. A frozen daemon closes no connection, and
   * its kernel still responds to TCP keepalives. Returns a function that ends the watch.
   */
  watch(manager: RemoteAddress, onSilence: () => void): () => void;
}

/** The port of an endpoint that is given as a bare host. */
const DEFAULT_ENDPOINT_PORT = '2378';

/** Converts the URL or the host of an HTTPS endpoint to a `tcp://` address. Returns `undefined` if it is invalid. */
export function parseEndpoint(address: string): URL | undefined {
  const authority = /^(?:https:\/\/)?([^/@?#]+)\/?$/.exec(address)?.[1];
  const url = authority && URL.parse(`tcp://${authority}`);
  if (!url) return undefined;
  url.port ||= address.startsWith('https://') ? '443' : DEFAULT_ENDPOINT_PORT;
  return url;
}

type Environment = Readonly<Record<string, string | undefined>>;

/** Returns an address in the format of `DOCKER_HOST`. */
export function formatAddress(address: DaemonAddress): string {
  if (typeof address === 'string')
    return address.startsWith('\\\\') ? `npipe://${address.replaceAll('\\', '/')}` : `unix://${address}`;
  return (address.failover?.current ?? address).url.href;
}

/** Names a cluster as the user has selected it: by its address, and by the name of its login if there is one. */
export function describeCluster(address: DaemonAddress): string {
  const name = typeof address === 'string' ? undefined : address.context?.name;
  return name === undefined ? formatAddress(address) : `${name} (${formatAddress(address)})`;
}

/**
 * Selects a daemon as the docker CLI does: by the options, `DOCKER_HOST`, `DOCKER_CONTEXT`, and then the current docker
 * context. Returns `undefined` if that selects the default context without a host.
 *
 * @throws If the address is invalid, or if the context or a certificate cannot be read.
 */
export function dockerAddress(
  options: { readonly host?: string; readonly context?: string },
  env: Environment,
): DaemonAddress | undefined {
  const directory = configDirectory(env);
  const host = options.host ?? (env.DOCKER_HOST || undefined);
  const current = () => readDockerConfig(env).currentContext;
  const context = options.context ?? (host === undefined ? env.DOCKER_CONTEXT || current() : undefined);
  if (context && context !== 'default') return contextAddress(context, env);
  if (host === undefined) return undefined;
  const isVerified = Boolean(env.DOCKER_TLS_VERIFY);
  return parseHost(
    host,
    isVerified || env.DOCKER_TLS ? readTls(env.DOCKER_CERT_PATH || directory, isVerified) : undefined,
  );
}

/** The docker CLI stores a context in directories that are named after the SHA-256 hash of its name. */
function contextAddress(name: string, env: Environment): DaemonAddress {
  const directory = configDirectory(env);
  const id = createHash('sha256').update(name).digest('hex');
  const metadata = readJson<ContextMetadata>(join(directory, 'contexts/meta', id, 'meta.json')) ?? {};
  const endpoint = metadata.Endpoints?.docker;
  if (endpoint?.Host === undefined) throw clientError('context-unknown', { name });
  const tls = readTls(join(directory, 'contexts/tls', id, 'docker'), endpoint.SkipTLSVerify !== true);
  const address = parseHost(endpoint.Host, tls.ca || tls.cert || endpoint.SkipTLSVerify ? tls : undefined);
  const hosts = rememberedHosts(metadata);
  const isLogin = hosts !== undefined && typeof address !== 'string' && address.tls?.rejectUnauthorized === true;
  if (!isLogin) return address;
  const alternatives = hosts.flatMap((host) => URL.parse(host) ?? []);
  return { ...address, alternatives, context: new LoginContext(name, hosts[0] ?? endpoint.Host, env) };
}

function parseHost(host: string, tls: RemoteAddress['tls']): DaemonAddress {
  if (/^unix:\/\/./.test(host)) return host.slice('unix://'.length);
  if (/^npipe:\/{4}./.test(host)) return host.slice('npipe://'.length).replaceAll('/', '\\');
  const url = URL.parse(host.includes('://') ? host : `tcp://${host}`);
  if (url?.password) throw clientError('daemon-address-has-password');
  if (url?.hostname && url.protocol === 'ssh:') return { url };
  if (!url?.hostname || url.protocol !== 'tcp:' || url.pathname.length > 1)
    throw clientError('daemon-address-invalid', { host });
  url.port ||= tls === undefined ? '2375' : '2376';
  return { url, tls };
}

function readTls(directory: string, rejectUnauthorized: boolean): NonNullable<RemoteAddress['tls']> {
  const read = (name: string) => ifExists(() => readFileSync(join(directory, `${name}.pem`)));
  return { ca: read('ca'), cert: read('cert'), key: read('key'), rejectUnauthorized };
}

/** The parts of the docker CLI's `config.json` that Ruche uses. */
export interface DockerConfig {
  readonly currentContext?: string;
  readonly auths?: Readonly<Record<string, { auth?: string; identitytoken?: string; registrytoken?: string }>>;
  readonly credHelpers?: Readonly<Record<string, string>>;
  readonly credsStore?: string;
}

/** Reads the configuration of the docker CLI, which is empty if there is no file. */
export function readDockerConfig(env: Environment): DockerConfig {
  return readJson<DockerConfig>(join(configDirectory(env), 'config.json')) ?? {};
}

function configDirectory(env: Environment): string {
  return env.DOCKER_CONFIG || join(homedir(), '.docker');
}

function readJson<T>(file: string): T | undefined {
  try {
    const text = ifExists(() => decodeText(readFileSync(file), 'the file'))?.trim();
    return text ? JSON.parse(text) : undefined;
  } catch (cause) {
    throw clientError('docker-config-unreadable', { file, cause });
  }
}
