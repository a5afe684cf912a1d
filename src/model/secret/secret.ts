import type { Static } from 'typebox';
import { modelError } from '../errors.ts';
import type { SecretId } from '../ids.ts';
import { show } from '../json/api-form.ts';
import { canonical } from '../json/canonical.ts';
import { always, bytes, map, since, string, struct } from '../json/schema.ts';
import type { Kind } from '../kind.ts';
import { type InternalMeta, type Meta, metaFields } from '../meta.ts';
import { checkSecretName } from '../names.ts';
import { checkTemplating, driverSchema, isWithin } from './payload.ts';

/** Swarm's limit, exclusive. */
const SECRET_LIMIT_BYTES = 500 * 1024;

export const secretSpecSchema = struct('SecretSpec', {
  Name: string(),
  Labels: always(map(string())),
  Data: bytes(),
  Driver: driverSchema,
  Templating: since(37, driverSchema),
});
export type SecretSpec = Static<typeof secretSpecSchema>;

/** `Spec.Data` is absent here: what must not leave the server stands under `Internal`. */
export interface Secret extends Meta {
  readonly ID: SecretId;
  readonly Spec: Omit<SecretSpec, 'Data'>;
  readonly Internal: InternalMeta & { readonly Data?: string };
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

export const secretKind: Kind<Secret> = {
  nameOf: (secret) => secret.Spec.Name,
  lookupIgnoresCase: true,
  indexes: {},
  present: (secret, apiMinor) => show(secretApiSchema, secret, apiMinor),
  events: {},
  countInMetrics: true,
};

export function canonicalSecretSpec(spec: SecretSpec, apiMinor?: number): SecretSpec {
  return canonical(secretSpecSchema, spec, apiMinor);
}

/** A new secret's spec as it is stored. */
export function acceptSecretSpec(sent: SecretSpec, apiMinor?: number): SecretSpec {
  const spec = canonicalSecretSpec(sent, apiMinor);
  checkSecretName(spec.Name);
  if (spec.Driver !== undefined) {
    const name = spec.Driver.Name ?? '';
    if (name === '') throw modelError('secret-driver-name');
    throw modelError('secret-driver-unknown', { name });
  }
  if (!isWithin(spec.Data, SECRET_LIMIT_BYTES)) throw modelError('secret-data-size');
  checkTemplating(spec);
  return spec;
}
