import type { Static, TSchema } from 'typebox';
import { type UploadRequest, uploadRequestSchema } from '../../contract/index.ts';
import {
  findViolation,
  type Grant,
  type Meta,
  type PullCredentials,
  type ServiceSpec,
  STACK_NAME,
  serviceSpecSchema,
  zeroTimestamp,
} from '../../model/index.ts';
import { apiError } from '../errors.ts';
import { MAX_SPEC_BYTES, readDocument, readObject } from '../http/body.ts';
import { invalid } from '../http/errors.ts';
import type { Exchange } from '../http/exchange.ts';

export const MAX_REQUEST_BYTES = 128 * 1024;

/** The metadata of a new object. The store replaces it when it applies the write. */
export const unsavedMeta: Meta = { Version: { Index: 0 }, CreatedAt: zeroTimestamp, UpdatedAt: zeroTimestamp };

/** Reads a JSON body. Throws a 400 error, which quotes no value, if it does not match the schema. */
export async function readRequest<T extends TSchema>(
  exchange: Exchange,
  schema: T,
  limitBytes = MAX_REQUEST_BYTES,
): Promise<Static<T>> {
  const body = readObject(await exchange.readBody(limitBytes));
  const violation = findViolation(schema, body);
  if (violation !== undefined) throw invalid(`${violation.at.slice(1) || 'the request'} ${violation.problem}`);
  exchange.decodedBody = body;
  return body as Static<T>;
}

/** Throws if a part of a grant would have no effect. */
export function checkGrants(grants: readonly Grant[] = []): void {
  for (const { Role, Stack, Allow = [] } of grants) {
    if (Role === 'admin' && Stack !== undefined)
      throw invalid('the admin role cannot be limited to a stack; use the operator role');
    if (Role !== 'operator' && Allow.length > 0) throw invalid('only the operator role can have additional privileges');
  }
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

/** Real configurations have a few kilobytes. */
const MAX_UPLOAD_REQUEST_BYTES = 2 * 1024 * 1024;
/** Returns the `stack` parameter of a request. Rules and handlers must agree on it. */
export function requestedStack({ query }: Exchange): string | undefined {
  const stack = query.get('stack') ?? undefined;
  if (stack !== undefined && !STACK_NAME.test(stack)) throw invalid('stack must be a stack name');
  return stack;
}

export function readUploadRequest(exchange: Exchange): Promise<UploadRequest> {
  return readRequest(exchange, uploadRequestSchema, MAX_UPLOAD_REQUEST_BYTES);
}
