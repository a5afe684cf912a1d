import { type Operation, operations, type RequestOf, type V1Endpoint } from '../../contract/index.ts';
import {
  findViolation,
  type Grant,
  isPrivilege,
  isReservedForPreviews,
  MAX_VARIABLES_BYTES,
  type Meta,
  type PullCredentials,
  type ServiceSpec,
  STACK_NAME,
  serviceSpecSchema,
  zeroTimestamp,
} from '../../model/index.ts';
import { apiError } from '../errors.ts';
import { MAX_DATA_BODY_BYTES, MAX_SPEC_BYTES, MAX_STACK_BYTES, readDocument, readObject } from '../http/body.ts';
import { invalid } from '../http/errors.ts';
import type { Exchange } from '../http/exchange.ts';
import type { QueryParams } from '../http/query.ts';

export const MAX_REQUEST_BYTES = 128 * 1024;

/** The metadata of a new object. The store replaces it when it applies the write. */
export const unsavedMeta: Meta = { Version: { Index: 0 }, CreatedAt: zeroTimestamp, UpdatedAt: zeroTimestamp };

/** The bodies that have their own limit, or that contain Docker's specs and are therefore decoded with Go's rules. */
const bodyFormats: Partial<Record<V1Endpoint, { readonly limitBytes: number; readonly isDocker?: true }>> = {
  // Anyone can send a login, so its body is kept small.
  'POST /login': { limitBytes: 16 * 1024 },
  'POST /login/ci': { limitBytes: 16 * 1024 },
  // Real image configurations have a few kilobytes.
  'POST /images': { limitBytes: 2 * 1024 * 1024 },
  'POST /stacks/{name}/deploy': { limitBytes: MAX_STACK_BYTES, isDocker: true },
  'POST /stacks/{name}/rehearse': { limitBytes: MAX_STACK_BYTES, isDocker: true },
  'POST /stacks/{name}/variables': { limitBytes: MAX_VARIABLES_BYTES },
  'POST /secrets/{id}/rotate': { limitBytes: MAX_DATA_BODY_BYTES, isDocker: true },
  'POST /configs/{id}/rotate': { limitBytes: MAX_DATA_BODY_BYTES, isDocker: true },
};

/** Reads the JSON body of an endpoint. Throws a 400 error if it does not match the contract. */
export function readRequest<E extends V1Endpoint>(exchange: Exchange, endpoint: E): Promise<RequestOf<E>>;
export async function readRequest(exchange: Exchange, endpoint: V1Endpoint): Promise<unknown> {
  const { request: schema }: Operation = operations[endpoint];
  if (schema === undefined) return undefined;
  const { limitBytes = MAX_REQUEST_BYTES, isDocker } = bodyFormats[endpoint] ?? {};
  if (isDocker) return readDocument(exchange, schema, limitBytes);
  const body = readObject(await exchange.readBody(limitBytes));
  const violation = findViolation(schema, body);
  if (violation !== undefined) throw invalid(`${violation.at.slice(1) || 'the request'} ${violation.problem}`);
  exchange.decodedBody = body;
  return body;
}

/** Throws if a part of a grant would have no effect. */
export function checkGrants(grants: readonly Grant[] = []): void {
  for (const { Role, Stack, PreviewsOnly, Allow = [] } of grants) {
    checkPrivileges(Allow);
    if (PreviewsOnly) checkPreviewGrant(Stack, Allow);
    if (Role === 'admin' && Stack !== undefined)
      throw invalid('the admin role cannot be limited to a stack; use the operator role');
    if (Role !== 'operator' && Allow.length > 0) throw invalid('only the operator role can have additional privileges');
  }
}

/** Throws for a list that was separated with spaces. Only a path can contain one, and no privilege follows it there. */
export function checkPrivileges(privileges: readonly string[]): void {
  const isJoined = (privilege: string) =>
    /^(bind|host-device):/.test(privilege) ? privilege.split(/\s+/).slice(1).some(isPrivilege) : /\s/.test(privilege);
  const joined = privileges.find(isJoined);
  if (joined !== undefined) throw invalid(`"${joined}" is not one privilege; separate privileges with commas`);
}

/** A preview has no use for most confined privileges, and the others would let its user reach the stack itself. */
const PREVIEW_PRIVILEGE = /^(host$|(host|secret|config):)/;

function checkPreviewGrant(stack: string | undefined, privileges: readonly string[]): void {
  if (stack === undefined || isReservedForPreviews(stack))
    throw invalid('a grant for previews needs the stack that they belong to; name it with --stack');
  const refused = privileges.find((privilege) => !PREVIEW_PRIVILEGE.test(privilege));
  if (refused !== undefined)
    throw invalid(
      `a grant for previews cannot have the privilege ${refused}; it can have host, secret:NAME and config:NAME`,
    );
}

/** Throws if the client has sent a version and the object has changed since. */
export function checkUnchanged({ Version }: Meta, version: number | undefined): void {
  if (version !== undefined && version !== Version.Index) throw apiError('update-out-of-sequence');
}

export function readServiceSpec(exchange: Exchange): Promise<ServiceSpec> {
  return readDocument(exchange, serviceSpecSchema, MAX_SPEC_BYTES);
}

/** Returns the registry credentials from the request. They are stored unparsed, because only the agent decodes them. */
export function registryCredentials(exchange: Exchange): PullCredentials | undefined {
  const header = exchange.header('x-registry-auth');
  return header === undefined || header === '' ? undefined : { RegistryAuth: header };
}

/** Returns the `stack` parameter of a request. Rules and handlers must agree on it. */
export function requestedStack(query: QueryParams<'stack'>): string | undefined {
  const stack = query.get('stack') ?? undefined;
  if (stack !== undefined && !STACK_NAME.test(stack)) throw invalid('stack must be a stack name');
  return stack;
}
