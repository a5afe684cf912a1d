import { modelError } from '../errors.ts';
import { checkPayloadFiles } from '../secret/payload-files.ts';
import type { ContainerSpec } from '../spec/container-spec.ts';
import { specsInUse } from './canary.ts';

/** A reference from a service spec to a secret or config. Both the ID and the name must match a stored object. */
export interface Reference {
  readonly id: string;
  readonly name: string;
}

interface FileReference extends Reference {
  readonly file: { readonly Name?: string } | undefined;
  /** Whether this is a config that only a credential spec uses, which needs no file. */
  readonly isRuntime: boolean;
}

export function secretReferences(container: ContainerSpec): readonly Reference[] {
  return secretsOf(container).map(({ id, name }) => ({ id, name }));
}

export function configReferences(container: ContainerSpec): readonly Reference[] {
  return configsOf(container).map(({ id, name }) => ({ id, name }));
}

/** Throws an error that lists all references that do not exist, like SwarmKit's `checkSecretExistence`. */
export function checkReferencesExist(
  object: 'secret' | 'config',
  references: readonly Reference[],
  exists: (reference: Reference) => boolean,
): void {
  const missing = references.filter((reference) => !exists(reference));
  if (missing.length === 0) return;
  const names = missing.map(({ name }) => name).join(', ');
  throw modelError('references-not-found', { object, names, isPlural: missing.length > 1 });
}

/** Throws Swarm's "in use" error if a spec that any service uses references the secret or config. */
export function checkUnused(
  object: 'secret' | 'config',
  target: Reference,
  services: Iterable<Parameters<typeof specsInUse>[0]>,
): void {
  const users: string[] = [];
  const referencesOf = object === 'secret' ? secretReferences : configReferences;
  for (const service of services) {
    const references = specsInUse(service).flatMap((spec) => referencesOf(spec.TaskTemplate?.ContainerSpec ?? {}));
    if (references.some(({ id }) => id === target.id)) users.push(service.Spec.Name ?? '');
  }
  if (users.length === 0) return;
  throw modelError('object-in-use', { object, name: target.name, services: users.sort() });
}

/**
 * Throws if a secret or config reference is malformed under Swarm's rules, or if a credential spec uses a config that
 * is not referenced.
 */
export function checkReferences(container: ContainerSpec): void {
  checkFiles('secret', secretsOf(container));
  checkFiles('config', configsOf(container));
  checkPayloadFiles(container);
  const id = container.Privileges?.CredentialSpec?.Config ?? '';
  if (id === '') return;
  const isReferenced = configsOf(container).some((config) => config.isRuntime && config.id === id);
  if (!isReferenced) throw modelError('credential-config-missing', { id });
}

function secretsOf(container: ContainerSpec): readonly FileReference[] {
  return (container.Secrets ?? []).map(({ SecretID: id = '', SecretName: name = '', File: file }) => {
    return { id, name, file, isRuntime: false };
  });
}

function configsOf(container: ContainerSpec): readonly FileReference[] {
  return (container.Configs ?? []).map(({ ConfigID: id = '', ConfigName: name = '', File: file, Runtime }) => {
    return { id, name, file, isRuntime: Runtime !== undefined };
  });
}

function checkFiles(object: 'secret' | 'config', references: readonly FileReference[]): void {
  const nameByTarget = new Map<string, string>();
  for (const { id, name, file, isRuntime } of references) {
    if (id === '' || name === '') throw modelError('reference-malformed', { object });
    if (isRuntime) continue;
    if (file === undefined) throw modelError('reference-no-target', { object });
    const target = file.Name ?? '';
    if (target === '') throw modelError('reference-no-file-name', { object });
    const first = nameByTarget.get(target);
    if (first !== undefined) throw modelError('reference-conflict', { object, first, second: name, target });
    nameByTarget.set(target, name);
  }
}
