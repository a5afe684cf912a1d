// Secrets and configs differ only in the names of their fields, and in whether their content can be read.
import { get, messageOf, post } from './api.ts';
import { quote } from './format.ts';
import type { Service, ServiceSpec } from './types.ts';

export type PayloadKind = 'secret' | 'config';

export const maxKibibytes = { secret: 500, config: 1_000 };
const MAX_NAME_LENGTH = 64;

/** Returns the references of a spec to a secret or config. */
export function referencesTo(id: string, spec: ServiceSpec | undefined) {
  const { Secrets, Configs } = spec?.TaskTemplate?.ContainerSpec ?? {};
  return [
    ...(Secrets ?? []).filter(({ SecretID }) => SecretID === id),
    ...(Configs ?? []).filter(({ ConfigID }) => ConfigID === id),
  ];
}

interface Payload {
  readonly ID: string;
  readonly Name: string;
}

/** Returns the labels of a spec that take the certificate of a route from a secret. */
export function certificateLabels(kind: PayloadKind, { Name }: Payload, { Labels }: ServiceSpec): readonly string[] {
  if (kind !== 'secret') return [];
  const isTlsLabel = (label: string) => /^ruche\.http\.([^.]+\.)?tls$/.test(label);
  return Object.keys(Labels ?? {}).filter((label) => isTlsLabel(label) && Labels?.[label] === `secret:${Name}`);
}

export const usersOf = (kind: PayloadKind, payload: Payload, services: readonly Service[]) =>
  services.filter(
    ({ Spec }) => referencesTo(payload.ID, Spec).length > 0 || certificateLabels(kind, payload, Spec).length > 0,
  );

/** Returns the first free name in the series `password`, `password-2`, `password-3`. */
export function nextName(name: string, taken: readonly string[]): string {
  const [, stem = `${name}-`, digits = '1'] = /^(.*[-_.]v?)(\d{1,9})$/.exec(name) ?? [];
  const suffix = String(Number(digits) + 1);
  const limit = MAX_NAME_LENGTH - suffix.length;
  const next = (stem.length > limit ? `${stem.slice(0, limit - 1)}-` : stem) + suffix;
  return taken.includes(next) ? nextName(next, taken) : next;
}

export async function encode(kind: PayloadKind, content: string | Blob): Promise<string> {
  const blob = new Blob([content]);
  if (blob.size > 1024 * maxKibibytes[kind]) throw new Error(`a ${kind} can have at most ${maxKibibytes[kind]} KiB`);
  return btoa(Array.from(new Uint8Array(await blob.arrayBuffer()), (byte) => String.fromCharCode(byte)).join(''));
}

/** Returns the text of base64 data, or `undefined` if the data is binary. */
export function decode(data: string): string | undefined {
  const text = new TextDecoder().decode(Uint8Array.from(atob(data), (character) => character.charCodeAt(0)));
  return text.includes('\ufffd') || text.includes('\0') ? undefined : text;
}

/**
 * Makes every service that uses one secret or config use another at the same paths. It tries all services before it
 * reports failures, and it can be repeated.
 */
export async function replaceInServices(kind: PayloadKind, replaced: Payload, { ID, Name }: Payload): Promise<void> {
  const oldId = replaced.ID;
  const failures: string[] = [];
  for (const { ID: serviceId, Version, Spec } of usersOf(kind, replaced, await get<Service[]>('/services'))) {
    const old = Spec.TaskTemplate?.ContainerSpec;
    const ContainerSpec = {
      ...old,
      Secrets: old?.Secrets?.map((each) =>
        each.SecretID === oldId ? { ...each, SecretID: ID, SecretName: Name } : each,
      ),
      Configs: old?.Configs?.map((each) =>
        each.ConfigID === oldId ? { ...each, ConfigID: ID, ConfigName: Name } : each,
      ),
    };
    const labels = certificateLabels(kind, replaced, Spec).map((label) => [label, `secret:${Name}`]);
    await post(`/services/${serviceId}/update?version=${Version.Index}`, {
      ...Spec,
      Labels: { ...Spec.Labels, ...Object.fromEntries(labels) },
      TaskTemplate: { ...Spec.TaskTemplate, ContainerSpec },
    }).catch((error: unknown) => failures.push(`${Spec.Name} (${messageOf(error)})`));
  }
  if (failures.length > 0)
    throw new Error(
      `these services do not use ${Name} yet: ${failures.join(', ')}. To continue, rotate to that name again.`,
    );
}

/** Returns the command that does for one service what `replaceInServices` does. */
export function replaceCommand(kind: PayloadKind, old: Payload, name: string, { Spec }: Service): string {
  const added = referencesTo(old.ID, Spec).map(({ File: { Name, UID, GID, Mode = 0o444 } = {} }) => {
    const options = [
      `source=${name}`,
      `target=${Name}`,
      Number(UID) && `uid=${UID}`,
      Number(GID) && `gid=${GID}`,
      Mode !== 0o444 && `mode=0${Mode.toString(8)}`,
    ];
    return `--${kind}-add ${quote(options.filter(Boolean).join(','))}`;
  });
  const removed = added.length > 0 ? [`--${kind}-rm ${quote(old.Name)}`] : [];
  const labels = certificateLabels(kind, old, Spec).map((label) => `--label-add ${quote(`${label}=secret:${name}`)}`);
  return ['docker service update', ...removed, ...added, ...labels, Spec.Name].join(' ');
}
