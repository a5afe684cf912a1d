// Secrets and configs differ only in the names of their fields, and in whether their content can be read.
import { byName } from './format.ts';
import type { NamedSummary, Service, ServiceSpec } from './types.ts';

export type PayloadKind = 'secret' | 'config';

const maxKibibytes = { secret: 500, config: 1_000 };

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

/** Returns the labels of a spec that take the certificate or the passwords of a route from a secret. */
export function routeLabels(kind: PayloadKind, { Name }: Payload, { Labels }: ServiceSpec): readonly string[] {
  if (kind !== 'secret') return [];
  const takesSecret = (label: string) => /^ruche\.http\.([^.]+\.)?(tls|basic-auth)$/.test(label);
  return Object.keys(Labels ?? {}).filter((label) => takesSecret(label) && Labels?.[label] === `secret:${Name}`);
}

export const usersOf = (kind: PayloadKind, payload: Payload, services: readonly Service[]) =>
  services.filter(
    ({ Spec }) => referencesTo(payload.ID, Spec).length > 0 || routeLabels(kind, payload, Spec).length > 0,
  );

export async function encode(kind: PayloadKind, content: string | Blob): Promise<string> {
  const blob = new Blob([content]);
  if (blob.size > 1024 * maxKibibytes[kind]) throw new Error(`a ${kind} can have at most ${maxKibibytes[kind]} KiB`);
  return btoa(Array.from(new Uint8Array(await blob.arrayBuffer()), (byte) => String.fromCharCode(byte)).join(''));
}

/** Returns the text of base64 data, or `undefined` if the data is binary. */
export function decode(data: string): string | undefined {
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(
    Uint8Array.from(atob(data), (character) => character.charCodeAt(0)),
  );
  return text.includes('\ufffd') || text.includes('\0') ? undefined : text;
}

/** Returns the name that all versions of a secret or config share. */
export const seriesOf = ({ Name, VersionOf = Name }: NamedSummary): string => VersionOf;

/** Returns the version that services use, or else the newest one. */
export function currentVersion(
  kind: PayloadKind,
  versions: readonly NamedSummary[],
  services: readonly Service[],
): NamedSummary | undefined {
  const newestFirst = versions.toSorted(byName).reverse();
  return newestFirst.find((version) => usersOf(kind, version, services).length > 0) ?? newestFirst[0];
}

/** A text field turns each line end into a line feed. This gives an edited text the line ends of the original again. */
export function withLineEndsOf(original: string, text: string): string {
  if (text === original) return text;
  const usesCrLf = original.includes('\r\n') && !/(^|[^\r])\n/.test(original);
  return usesCrLf ? text.replaceAll(/\r?\n/g, '\r\n') : text;
}
