import { isIP } from 'node:net';
import { parseAddress, parsePrefix, prefixContains } from '../../model/index.ts';
import { DEFAULT_DOMAIN } from '../reference.ts';

/** Settings for connecting to registries. Hosts are written as in image names, such as `registry.local:5000`. */
export interface RegistrySettings {
  /** Hosts or CIDR ranges that skip certificate verification and may use plain HTTP. Loopback is always included. */
  readonly insecureRegistries: readonly string[];
  /** Base URLs of mirrors to try in order before Docker Hub, such as `https://mirror.local`. */
  readonly mirrors: readonly string[];
  /** Servers (`host:port`) and CIDR ranges that are exempt from the restrictions in `destinations.ts`. */
  readonly allowedAddresses: readonly string[];
  /** The addresses of the cloud's metadata service, in addition to the well-known ones. */
  readonly metadataAddresses: readonly string[];
  /** Reports whether the daemon itself listens on a TCP port. */
  readonly isDaemonPort: (port: number) => Promise<boolean>;
  /** Returns the host's routes, with destinations such as `10.0.0.0/24`. */
  readonly readRoutes: () => Promise<ReadonlyArray<{ readonly device: string; readonly cidr: string }>>;
  /**
   * Directories laid out like /etc/docker/certs.d: `<host>/*.crt` are CA certificates, and `<host>/*.cert` with `*.key`
   * are client certificates. The CAs of all directories are trusted, and the first client certificate is used.
   */
  readonly certificateDirectories: readonly string[];
  readonly proxy: ProxySettings;
}

/** The values of the HTTP_PROXY, HTTPS_PROXY and NO_PROXY environment variables. */
export interface ProxySettings {
  readonly http?: string;
  readonly https?: string;
  readonly no?: string;
}

/** A URL at which a registry may be reachable. */
export interface Endpoint {
  /** The base URL, without a trailing slash. */
  readonly base: string;
  /** If true, certificates are not verified and credentials may be sent without TLS. */
  readonly isInsecure: boolean;
  readonly isMirror: boolean;
}

/** The registry URL that serves `docker.io` images. */
export const DOCKER_HUB = 'https://registry-1.docker.io';

/** Returns the endpoints to try for a domain, in order. */
export function resolveEndpoints(domain: string, settings: RegistrySettings): Endpoint[] {
  if (domain === DEFAULT_DOMAIN) {
    const mirrors = settings.mirrors.map((mirror) => ({
      base: mirror.replace(/\/+$/, ''),
      isInsecure: mirror.startsWith('http:') || isInsecure(hostOf(mirror), settings),
      isMirror: true,
    }));
    return [...mirrors, { base: DOCKER_HUB, isInsecure: false, isMirror: false }];
  }
  const secure: Endpoint = { base: `https://${domain}`, isInsecure: isInsecure(domain, settings), isMirror: false };
  return secure.isInsecure ? [secure, { ...secure, base: `http://${domain}` }] : [secure];
}

/** Returns the proxy for a URL, or undefined for a direct connection. As in Go, loopback never uses a proxy. */
export function proxyFor(url: URL, proxy: ProxySettings): string | undefined {
  const chosen = url.protocol === 'https:' ? proxy.https : proxy.http;
  if (chosen === undefined || chosen === '' || isLoopback(url.hostname)) return undefined;
  const exceptions = (proxy.no ?? '').split(',').map((each) => each.trim().toLowerCase());
  if (exceptions.some((exception) => matchesNoProxy(exception, url))) return undefined;
  return /^[a-z]+:\/\//.test(chosen) ? chosen : `http://${chosen}`;
}

/** Reads the proxy settings from the environment, accepting uppercase and lowercase variable names. */
export function proxyFromEnvironment(env: Readonly<Record<string, string | undefined>>): ProxySettings {
  const http = env.HTTP_PROXY ?? env.http_proxy;
  const https = env.HTTPS_PROXY ?? env.https_proxy;
  const no = env.NO_PROXY ?? env.no_proxy;
  return {
    ...(http === undefined ? {} : { http }),
    ...(https === undefined ? {} : { https }),
    ...(no === undefined ? {} : { no }),
  };
}

function isInsecure(host: string, settings: RegistrySettings): boolean {
  const name = withoutPort(host);
  if (isLoopback(name)) return true;
  return matchesHostList(settings.insecureRegistries, host, name);
}

/** Reports whether a list of hosts and CIDR ranges has the entry `host`, or a range that contains `address`. */
export function matchesHostList(entries: readonly string[], host: string, address: string): boolean {
  return entries.some((entry) => entry === host || isInNetwork(address, entry));
}

function isLoopback(hostname: string): boolean {
  const name = hostname.replace(/^\[|\]$/g, '');
  return name === 'localhost' || name === '::1' || (isIP(name) === 4 && name.startsWith('127.'));
}

function isInNetwork(name: string, network: string): boolean {
  return prefixContains(parsePrefix(network), parseAddress(name.replace(/^\[|\]$/g, '')));
}

function matchesNoProxy(exception: string, url: URL): boolean {
  if (exception === '') return false;
  if (exception === '*') return true;
  const host = url.hostname.toLowerCase();
  const port = url.port || (url.protocol === 'https:' ? '443' : '80');
  if (isInNetwork(host, exception)) return true;
  const [, name = '', exceptionPort] = /^(.*?)(?::(\d+))?$/.exec(exception) ?? [];
  if (exceptionPort !== undefined && exceptionPort !== port) return false;
  const suffix = name.replace(/^\*?\.?/, '.');
  return host.endsWith(suffix) || (!name.startsWith('.') && host === name);
}

function hostOf(base: string): string {
  return URL.canParse(base) ? new URL(base).host : '';
}

function withoutPort(host: string): string {
  return host.replace(/:\d+$/, '');
}
