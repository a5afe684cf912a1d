import { messageOf } from '../../../base/index.ts';
import { readDockerConfig } from '../../../client/index.ts';
import { registryOf, type ServiceSpec, type StackRequest } from '../../../model/index.ts';
import { exec } from '../../../os/index.ts';
import { writeError } from '../../shared/output.ts';
import { stackCliError } from './errors.ts';

/** The name under which the docker CLI stores the login for Docker Hub. */
const DOCKER_HUB = 'https://index.docker.io/v1/';
const DOCKER_HUB_HOSTS = ['', 'docker.io', 'index.docker.io'];

/** A helper may ask the user to unlock a keychain. */
const HELPER_TIMEOUT_MS = 120_000;

/** The Engine API's `AuthConfig`. */
interface Login {
  readonly username?: string;
  readonly password?: string;
  readonly identitytoken?: string;
  readonly registrytoken?: string;
}

/**
 * Gives each service the credentials that `docker login` has stored for the registry of its image, if there are any.
 *
 * @throws {RucheError} If the docker CLI's configuration cannot be read, or if a credential helper fails.
 */
export async function withRegistryAuth(request: StackRequest, env = process.env): Promise<StackRequest> {
  const { Services = [] } = request;
  const headers = new Map<string, string | undefined>();
  for (const { Spec } of Services) {
    const registry = registryOf(Spec);
    if (!headers.has(registry)) headers.set(registry, await registryAuthHeader(Spec, env));
  }
  const withHeaders = Services.map((service) => {
    const RegistryAuth = headers.get(registryOf(service.Spec));
    return RegistryAuth === undefined ? service : { ...service, RegistryAuth };
  });
  return { ...request, Services: withHeaders };
}

/** Returns the X-Registry-Auth header for the image of a spec, if the user has logged in to its registry. */
export async function registryAuthHeader(
  spec: ServiceSpec | undefined,
  env = process.env,
): Promise<string | undefined> {
  const registry = registryOf(spec);
  const serveraddress = DOCKER_HUB_HOSTS.includes(registry) ? DOCKER_HUB : registry;
  const login = await findLogin(serveraddress, env);
  return login && encodeHeader({ ...login, serveraddress });
}

/**
 * Returns the X-Registry-Config header of a build. Like the docker CLI's, it has all logins, because only the builder knows which images
 * it needs. A credential helper that fails therefore causes only a warning.
 */
export async function registryConfigHeader(env = process.env): Promise<string> {
  const { auths, credHelpers } = readDockerConfig(env);
  const logins = new Map<string, object>();
  for (const serveraddress of Object.keys({ ...auths, ...credHelpers })) {
    // Docker Desktop stores its own tokens below the address of Docker Hub.
    if (serveraddress !== DOCKER_HUB && serveraddress.startsWith(DOCKER_HUB)) continue;
    try {
      const login = await findLogin(serveraddress, env);
      if (login !== undefined) logins.set(serveraddress, { ...login, serveraddress });
    } catch (error) {
      writeError(`Warning: ${messageOf(error)}\n`);
    }
  }
  return encodeHeader(Object.fromEntries(logins));
}

async function findLogin(address: string, env: NodeJS.ProcessEnv): Promise<Login | undefined> {
  const { auths = {}, credHelpers = {}, credsStore } = readDockerConfig(env);
  const entryOf = <Value>(entries: Readonly<Record<string, Value>>) =>
    Object.entries(entries).find(([key]) => hostOf(key) === hostOf(address))?.[1];
  const helper = entryOf(credHelpers) ?? credsStore;
  if (helper) return runHelper(`docker-credential-${helper}`, address, env);
  const { auth = '', identitytoken, registrytoken } = entryOf(auths) ?? {};
  const [, username, password] = /^([^:]+):(.*)$/s.exec(Buffer.from(auth, 'base64').toString()) ?? [];
  const login = {
    ...(username && password && { username, password }),
    ...(identitytoken && { identitytoken }),
    ...(registrytoken && { registrytoken }),
  };
  return Object.keys(login).length === 0 ? undefined : login;
}

/** Follows the protocol of https://github.com/docker/docker-credential-helpers. */
async function runHelper(program: string, address: string, env: NodeJS.ProcessEnv): Promise<Login | undefined> {
  const failure = (reason: string) => stackCliError('registry-helper-failed', { program, address, reason });
  const result = await exec(program, ['get'], { input: address, env, timeoutMs: HELPER_TIMEOUT_MS }).catch(
    (error: unknown) => Promise.reject(failure(messageOf(error))),
  );
  if (result.code !== 0 && result.stdout.includes('credentials not found')) return undefined;
  if (result.code !== 0) throw failure(result.stdout.trim() || result.stderr.trim());
  try {
    const { Username, Secret } = JSON.parse(result.stdout);
    if (!Secret) return undefined;
    return Username === '<token>' ? { identitytoken: Secret } : { username: Username, password: Secret };
  } catch {
    // The parser's message would quote the output, which may contain the password.
    throw failure('its output is not a JSON object');
  }
}

function hostOf(address: string): string {
  return address.replace(/^https?:\/\//, '').replace(/\/.*/, '');
}

/** Docker Engine requires the URL-safe alphabet together with padding. */
function encodeHeader(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString('base64').replaceAll('+', '-').replaceAll('/', '_');
}
