import type { Static } from 'typebox';
import { modelError } from '../errors.ts';
import type { SecretId } from '../ids.ts';
import { toApiObject } from '../json/api-form.ts';
import { canonical } from '../json/canonical.ts';
import { always, bytes, map, since, string, struct } from '../json/schema.ts';
import type { Kind } from '../kind.ts';
import { type Meta, metaFields } from '../meta.ts';
import { checkSecretName } from '../names.ts';
import {
  checkTemplating,
  driverSchema,
  isValidDataSize,
  maxPayloadBytes,
  type PayloadIndex,
  type PayloadInternal,
  payloadIndexes,
} from './payload.ts';

export const secretSpecSchema = struct('SecretSpec', {
  Name: string(),
  Labels: always(map(string())),
  Data: bytes(),
  Driver: driverSchema,
  Templating: since(37, driverSchema),
});
export type SecretSpec = Static<typeof secretSpecSchema>;

/** A stored secret. Its data is under `Internal` instead of `Spec`, so that it is never exposed to clients. */
export interface Secret extends Meta {
  readonly ID: SecretId;
  readonly Spec: Omit<SecretSpec, 'Data'>;
  readonly Internal: PayloadInternal & { readonly Data?: string };
}

const secretApiSchema = struct('Secret', {
  ...metaFields,
  Spec: always(
    struct('SecretSpec', {
      Name: string(),
      Labels: always(map(string())),
      Driver: driverSchema,
      Templating: driverSchema,
    }),
  ),
});

export const secretKind: Kind<Secret, PayloadIndex> = {
  nameOf: (secret) => secret.Spec.Name,
  lookupIgnoresCase: true,
  indexes: payloadIndexes,
  present: (secret, apiMinor) => toApiObject(secretApiSchema, secret, apiMinor),
  events: {},
  countInMetrics: true,
};

export function canonicalSecretSpec(spec: SecretSpec, apiMinor?: number): SecretSpec {
  return canonical(secretSpecSchema, spec, apiMinor);
}

/** Validates the spec of a new secret and returns it in its stored form. */
export function acceptSecretSpec(requested: SecretSpec, apiMinor?: number): SecretSpec {
  const spec = canonicalSecretSpec(requested, apiMinor);
  checkSecretName(spec.Name);
  if (spec.Driver !== undefined) {
    const name = spec.Driver.Name ?? '';
    if (name === '') throw modelError('secret-driver-name');
    throw modelError('secret-driver-unknown', { name });
  }
  if (!isValidDataSize(spec.Data, maxPayloadBytes.secret)) throw modelError('secret-data-size');
  checkTemplating(spec);
  return spec;
}
