/** Follows rotations. Stored revisions and previous specs are never rewritten, so whatever restores one passes it through this file. */
import { fnv1a64 } from '../../../base/index.ts';
import {
  type Config,
  type ContainerSpec,
  configReferences,
  type PayloadKind,
  payloadOf,
  type RevisionContent,
  type RevisionPayload,
  routeSecretNames,
  type Secret,
  type ServiceSpec,
  secretReferences,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

export type Payload = Secret | Config;

/** Identifies one version of a secret or config. */
export interface PayloadReference {
  readonly ID: string;
  readonly Name: string;
}

export const referenceTo = ({ ID, Spec }: Payload): PayloadReference => ({ ID, Name: Spec.Name ?? '' });

/** Returns the newest version that a rotation has put in the place of `id`. The object `id` need not exist anymore. */
export function successorOf(view: View, kind: PayloadKind, id: string): Payload | undefined {
  const successors: Iterable<Payload> = view.find(kind, 'replaces', id);
  return [...successors].find(({ ID }) => !isReplaced(view, kind, ID));
}

export function isReplaced(view: View, kind: PayloadKind, id: string): boolean {
  return Array.from(view.find(kind, 'replaces', id)).length > 0;
}

/**
 * Identifies a content among the few that one secret or config has had. This is 64-bit FNV-1a. It need not resist attacks,
 * because it never leaves the managers, and because anyone who could craft a collision can rotate the secret anyway.
 */
export function contentDigest(data: string, isTemplate: boolean): string {
  return fnv1a64(`${isTemplate} ${data}`);
}

export function digestOf(payload: Payload): string {
  const { Data, IsTemplate } = payloadOf(payload);
  return contentDigest(Data, IsTemplate);
}

/** Returns a revision with the successors of the secrets and configs that have been rotated since it was stored. */
export function withRotations(view: View, content: RevisionContent): RevisionContent {
  let { Services, Payloads } = content;
  for (const payload of content.Payloads) {
    const found = successorOf(view, payload.Kind, payload.ID);
    if (found === undefined) continue;
    const successor = referenceTo(found);
    Payloads = Payloads.map((each) => (each === payload ? { ...payload, ...successor } : each));
    Services = Services.map((service) => ({
      ...service,
      Spec: replacePayload(service.Spec, payload.Kind, [payload], successor),
    }));
  }
  return Payloads === content.Payloads ? content : { ...content, Services, Payloads };
}

/** Lists the secrets and configs of a spec, including the certificates of its routes. */
export function payloadsOf(view: View, spec: ServiceSpec): RevisionPayload[] {
  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  const ofRoutes = routeSecretNames(spec).flatMap((name) => view.byName('secret', name));
  return [
    ...secretReferences(container).map(({ id, name }) => ({ Kind: 'secret', ID: id, Name: name }) as const),
    ...ofRoutes.map(({ ID, Spec }) => ({ Kind: 'secret', ID, Name: Spec.Name ?? '' }) as const),
    ...configReferences(container).map(({ id, name }) => ({ Kind: 'config', ID: id, Name: name }) as const),
  ];
}

/**
 * Returns an earlier spec of a service with the successors of its secrets and configs. A version that the current spec
 * still uses stays, because the service has not taken that rotation.
 */
export function keepRotations(view: View, earlier: ServiceSpec, current: ServiceSpec): ServiceSpec {
  const inUse = new Set(payloadsOf(view, current).map(({ ID }) => ID));
  let spec = earlier;
  for (const payload of payloadsOf(view, earlier)) {
    const successor = inUse.has(payload.ID) ? undefined : successorOf(view, payload.Kind, payload.ID);
    if (successor !== undefined) spec = replacePayload(spec, payload.Kind, [payload], referenceTo(successor));
  }
  return spec;
}

/**
 * Makes a spec use `successor` wherever it uses one of `replaced`, as a file or as the certificate of a route. The files
 * keep their paths, owners and modes. Returns `spec` itself if it uses none of them.
 */
export function replacePayload(
  spec: ServiceSpec,
  kind: PayloadKind,
  replaced: readonly PayloadReference[],
  successor: PayloadReference,
): ServiceSpec {
  if (kind === 'config') return replaceConfigFiles(spec, replaced, successor);
  return replaceRouteSecrets(replaceSecretFiles(spec, replaced, successor), replaced, successor);
}

function replaceConfigFiles(
  spec: ServiceSpec,
  replaced: readonly PayloadReference[],
  { ID, Name }: PayloadReference,
): ServiceSpec {
  const files = spec.TaskTemplate?.ContainerSpec?.Configs ?? [];
  const isOld = ({ ConfigID }: (typeof files)[number]) => replaced.some((old) => old.ID === ConfigID);
  if (!files.some(isOld)) return spec;
  const Configs = files.map((file) => (isOld(file) ? { ...file, ConfigID: ID, ConfigName: Name } : file));
  return withContainerFields(spec, { Configs });
}

function replaceSecretFiles(
  spec: ServiceSpec,
  replaced: readonly PayloadReference[],
  { ID, Name }: PayloadReference,
): ServiceSpec {
  const files = spec.TaskTemplate?.ContainerSpec?.Secrets ?? [];
  const isOld = ({ SecretID }: (typeof files)[number]) => replaced.some((old) => old.ID === SecretID);
  if (!files.some(isOld)) return spec;
  const Secrets = files.map((file) => (isOld(file) ? { ...file, SecretID: ID, SecretName: Name } : file));
  return withContainerFields(spec, { Secrets });
}

function withContainerFields(spec: ServiceSpec, fields: ContainerSpec): ServiceSpec {
  const { TaskTemplate } = spec;
  return { ...spec, TaskTemplate: { ...TaskTemplate, ContainerSpec: { ...TaskTemplate?.ContainerSpec, ...fields } } };
}

/** A route refers to its certificate or its passwords by name, in a label with the value `secret:NAME`. */
function replaceRouteSecrets(
  spec: ServiceSpec,
  replaced: readonly PayloadReference[],
  { Name }: PayloadReference,
): ServiceSpec {
  const names = routeSecretNames(spec).filter((name) => replaced.some((old) => old.Name === name));
  if (names.length === 0) return spec;
  const labels = Object.entries(spec.Labels ?? {}).map(([label, value]) => {
    const isReplaced = label.startsWith('ruche.http.') && names.some((name) => value === `secret:${name}`);
    return [label, isReplaced ? `secret:${Name}` : value];
  });
  return { ...spec, Labels: Object.fromEntries(labels) };
}
