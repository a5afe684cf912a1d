import { baseError } from '../../../base/index.ts';
import {
  acceptServiceSpec,
  checkReferencesExist,
  configReferences,
  limits,
  type PullCredentials,
  reservations,
  type ServiceId,
  type ServiceSpec,
  secretReferences,
  serviceSpecSchema,
  unbuiltField,
} from '../../../model/index.ts';
import type { Precondition, View } from '../../../store/index.ts';
import { MAX_SPEC_BYTES, readDocument } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { checkPorts, networksStillFit, withNetworkIds } from './networks.ts';

export function readServiceSpec(exchange: Exchange): Promise<ServiceSpec> {
  return readDocument(exchange, serviceSpecSchema, MAX_SPEC_BYTES);
}

/** A spec in the form in which it is stored; refuses what is wrong by itself. */
export function acceptSpec(sent: ServiceSpec, apiMinor: number): ServiceSpec {
  return acceptServiceSpec(sent, apiMinor);
}

/**
 * The spec as it is stored, its networks named by id. Refuses one that does not fit what is stored: networks, secrets and configs that
 * are not there, ports that are taken. What is not built yet comes last, so that a wrong wish is told as wrong.
 */
export function fitToStore(view: View, sent: ServiceSpec, own?: ServiceId): ServiceSpec {
  const spec = withNetworkIds(view, sent);
  for (const [table, references] of referencesOf(spec))
    checkReferencesExist(table, references, ({ id, name }) => view.get(table, id)?.Spec.Name === name);
  checkPorts(view, spec, own);
  const field = unbuiltField(spec);
  if (field !== undefined) throw baseError('not-built-yet', { what: field });
  return spec;
}

/** What `fitToStore` found must still be so when the spec is written. */
export function stillFits(spec: ServiceSpec, own?: ServiceId): readonly Precondition[] {
  const exist = referencesOf(spec).flatMap(([table, references]) =>
    references.map(({ id }): Precondition => ({ kind: 'exists', table, id })),
  );
  return [...networksStillFit(spec, own), ...exist];
}

function referencesOf({ TaskTemplate }: ServiceSpec) {
  const container = TaskTemplate?.ContainerSpec ?? {};
  return [
    ['secret', secretReferences(container)],
    ['config', configReferences(container)],
  ] as const;
}

/** The credentials that a client sent along, kept as they came: they are the agent's to read. */
export function credentialsOf(exchange: Exchange): PullCredentials | undefined {
  const sent = exchange.header('x-registry-auth');
  return sent === undefined || sent === '' ? undefined : { RegistryAuth: sent };
}

/** What a person should know of an accepted spec, in the answer to its creation or update. */
export function serviceWarnings({ TaskTemplate = {} }: ServiceSpec): readonly string[] {
  const limit = limits(TaskTemplate);
  const reserved = reservations(TaskTemplate);
  const warnings: string[] = [];
  if (limit.nanoCpus > 0 && reserved.nanoCpus > limit.nanoCpus)
    warnings.push(
      `--reserve-cpu (${reserved.nanoCpus / 1e9}) is above --limit-cpu (${limit.nanoCpus / 1e9}): nodes keep free what a task can never use`,
    );
  if (limit.memoryBytes > 0 && reserved.memoryBytes > limit.memoryBytes)
    warnings.push(
      `--reserve-memory (${reserved.memoryBytes} bytes) is above --limit-memory (${limit.memoryBytes} bytes): nodes keep free what a task can never use`,
    );
  return warnings;
}
