import { type Static, Unsafe } from 'typebox';
import { parseDocument, struct, text } from '../documents/json.ts';
import { imageError } from '../errors.ts';

/** Maximum length of the X-Registry-Auth header. Real credentials are much shorter. */
const MAX_HEADER_CHARACTERS = 64 * 1024;

/** The Engine API's `AuthConfig`. */
export const authConfigSchema = struct({
  username: text,
  password: text,
  auth: text,
  identitytoken: text,
  registrytoken: text,
  serveraddress: text,
});

/** Registry credentials from a client. At most one of password, identity token and registry token is used. */
export interface Credentials {
  readonly username?: string;
  readonly password?: string;
  /** Exchanged for an access token at the registry's token server. */
  readonly identityToken?: string;
  /** Sent to the registry directly as a bearer token. */
  readonly registryToken?: string;
}

/** Parses the X-Registry-Auth header: JSON in standard or URL-safe base64. An empty header means no credentials. */
export function parseCredentials(header: string | undefined): Credentials {
  if (header === undefined || header === '') return {};
  if (header.length > MAX_HEADER_CHARACTERS)
    throw imageError('registry-credentials-invalid', { reason: 'they are too long' });
  const json = Buffer.from(header, 'base64').toString('utf8');
  if (['', 'null'].includes(json.trim())) return {};
  return credentialsFromAuthConfig(parseDocument(authConfigSchema, json, 'X-Registry-Auth'));
}

/** Extracts the credentials from an Engine API `AuthConfig`. Empty fields are treated as absent. */
export function credentialsFromAuthConfig(fields: Static<typeof authConfigSchema>): Credentials {
  const username = fields.username || undefined;
  const password = fields.password || undefined;
  const identityToken = fields.identitytoken || undefined;
  const registryToken = fields.registrytoken || undefined;
  const [authName, authPassword] = splitAuth(fields.auth);
  const name = username ?? authName;
  const secret = password ?? authPassword;
  return {
    ...(name === undefined ? {} : { username: name }),
    ...(secret === undefined ? {} : { password: secret }),
    ...(identityToken === undefined ? {} : { identityToken }),
    ...(registryToken === undefined ? {} : { registryToken }),
  };
}

/** Reports whether there are no usable credentials. A username without a password is anonymous. */
export function isAnonymous(credentials: Credentials): boolean {
  const { identityToken, registryToken } = credentials;
  return basicAuthorization(credentials) === undefined && identityToken === undefined && registryToken === undefined;
}

/** Returns the Authorization header for basic authentication, or undefined if the username or password is missing. */
export function basicAuthorization({ username, password }: Credentials): string | undefined {
  if (username === undefined || password === undefined) return undefined;
  return `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`;
}

/** Decodes the `auth` field of Docker's config files, which is `username:password` in base64. */
function splitAuth(auth: string | undefined): [string?, string?] {
  const text = auth ? Buffer.from(auth, 'base64').toString('utf8') : '';
  const colon = text.indexOf(':');
  return colon <= 0 ? [] : [text.slice(0, colon), text.slice(colon + 1)];
}

const registryConfigSchema = Unsafe<Readonly<Record<string, object>>>({
  type: 'object',
  additionalProperties: authConfigSchema,
  description: 'an object',
});

/**
 * Returns the X-Registry-Auth value for one registry, or an empty string.
 *
 * @param header The X-Registry-Config header, which maps hosts or URLs to credentials.
 */
export function selectRegistryAuth(header: string | undefined, domain: string): string {
  const json = Buffer.from(header ?? '', 'base64')
    .toString()
    .trim();
  if (json === '' || json === 'null') return '';
  for (const [address, auth] of Object.entries(parseDocument(registryConfigSchema, json, 'X-Registry-Config'))) {
    const host = address.replace(/^https?:\/\//, '').split('/')[0];
    if ((host === 'index.docker.io' ? 'docker.io' : host) === domain)
      return Buffer.from(JSON.stringify(auth)).toString('base64');
  }
  return '';
}
