import type { Static } from 'typebox';
import { modelError } from '../errors.ts';
import type { ConfigId } from '../ids.ts';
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

export const configSpecSchema = struct('ConfigSpec', {
  Name: string(),
  Labels: always(map(string())),
  Data: bytes(),
  Templating: since(37, driverSchema),
});
export type ConfigSpec = Static<typeof configSpecSchema>;

export interface Config extends Meta {
  readonly ID: ConfigId;
  readonly Spec: ConfigSpec;
  readonly Internal: PayloadInternal;
}

const configApiSchema = struct('Config', { ...metaFields, Spec: always(configSpecSchema) });

export const configKind: Kind<Config, PayloadIndex> = {
  nameOf: (config) => config.Spec.Name,
  lookupIgnoresCase: true,
  indexes: payloadIndexes,
  present: (config, apiMinor) => toApiObject(configApiSchema, config, apiMinor),
  events: {},
  countInMetrics: true,
};

export function canonicalConfigSpec(spec: ConfigSpec, apiMinor?: number): ConfigSpec {
  return canonical(configSpecSchema, spec, apiMinor);
}

/** Validates the spec of a new config and returns it in its stored form. */
export function acceptConfigSpec(requested: ConfigSpec, apiMinor?: number): ConfigSpec {
  const spec = canonicalConfigSpec(requested, apiMinor);
  checkSecretName(spec.Name);
  if (!isValidDataSize(spec.Data, maxPayloadBytes.config)) throw modelError('config-data-size');
  checkTemplating(spec);
  return spec;
}
