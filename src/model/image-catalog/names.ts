const DOCKER_HUB = 'docker.io';
const DOCKER_HUB_ALIASES: readonly string[] = ['index.docker.io', 'registry-1.docker.io'];

const HOST_LABEL = '[a-z0-9](?:[a-z0-9-]*[a-z0-9])?';
const REGISTRY_HOST = new RegExp(`^(?:${HOST_LABEL}(?:\\.${HOST_LABEL})*|\\[[a-f0-9:]+\\])(?::[0-9]{1,5})?$`);
/** The longest DNS name, and a port. */
const MAX_REGISTRY_HOST_LENGTH = 260;

function canonicalHost(host: string): string {
  const lowercase = host.toLowerCase();
  return DOCKER_HUB_ALIASES.includes(lowercase) ? DOCKER_HUB : lowercase;
}

/** Returns the registry of an image reference in lowercase, such as `docker.io` or `registry.example.com:5000`. */
export function registryOfImage(reference: string): string {
  const [first = '', ...path] = reference.split('/');
  // As in Docker, the first component is a registry only if it looks like a host name.
  return path.length > 0 && /[.:A-Z]|^localhost$/.test(first) ? canonicalHost(first) : DOCKER_HUB;
}

/**
 * Parses a registry as `docker login` accepts it, with or without a scheme and a path.
 *
 * @returns The host in the form that `registryOfImage` returns, or undefined if no image name can refer to it.
 */
export function parseRegistryHost(address: string): string | undefined {
  const [authority = ''] = address.replace(/^https?:\/\//, '').split('/');
  const host = canonicalHost(authority);
  const isValid = host.length <= MAX_REGISTRY_HOST_LENGTH && REGISTRY_HOST.test(host);
  return isValid && registryOfImage(`${host}/image`) === host ? host : undefined;
}

/** Returns the address under which the docker CLI and its credential helpers store the credentials of a registry. */
export function registryServerAddress(host: string): string {
  return host === DOCKER_HUB ? 'https://index.docker.io/v1/' : host;
}
