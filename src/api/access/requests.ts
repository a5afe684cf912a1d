import type { Static, TSchema } from 'typebox';
import { findViolation, type Grant, type Meta, zeroTimestamp } from '../../model/index.ts';
import { apiError } from '../errors.ts';
import { readObject } from '../http/body.ts';
import type { Exchange } from '../http/exchange.ts';
import { invalid } from './errors.ts';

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
