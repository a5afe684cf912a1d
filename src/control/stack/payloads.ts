import {
  type Config,
  type ConfigSpec,
  equalCanonical,
  type PayloadKind,
  payloadOf,
  type Secret,
} from '../../model/index.ts';
import type { Change, Transaction, View } from '../../store/index.ts';
import { unchanged } from '../runtime/writes.ts';
import { payloadCreation, type WriteContext } from '../writes/index.ts';

/** The longest name of a secret or config. */
const MAX_NAME_LENGTH = 64;

type Payload = Secret | Config;

/** The version of a secret or config that has the requested content, and the write that it needs, if any. */
export interface PayloadVersion {
  readonly object: Payload;
  readonly transaction?: Transaction;
}

/** Groups a stack's secrets or configs by their name in the stack. One that no revision has used goes by its own name. */
export function versionsByName(view: View, kind: PayloadKind, stack: string): ReadonlyMap<string, readonly Payload[]> {
  const payloads: Iterable<Payload> = view.find(kind, 'stack', stack);
  return Map.groupBy(payloads, ({ Spec, Internal }) => Internal.VersionOf ?? Spec.Name ?? '');
}

/**
 * Finds the version with the content of `spec`, or decides its creation. The first version has the plain name, which
 * `docker stack deploy` uses too. Later ones end in a number, so a name reveals nothing about the content.
 *
 * @param versions The existing versions, from `versionsByName`.
 */
export function chooseVersion(
  view: View,
  kind: PayloadKind,
  spec: ConfigSpec,
  versions: readonly Payload[],
  context: WriteContext,
): PayloadVersion {
  const VersionOf = spec.Name ?? '';
  const isTemplate = spec.Templating?.Name === 'golang';
  const stored = versions.find((version) => {
    const { Data, IsTemplate } = payloadOf(version);
    return Data === spec.Data && IsTemplate === isTemplate;
  });
  if (stored === undefined) {
    const Name = nextVersionName(view, kind, VersionOf, versions);
    const { preconditions, changes } = payloadCreation(view, kind, { ...spec, Name }, context).transaction;
    const [{ object }] = changes as readonly [Change & { readonly object: Payload }]; // A creation is one put.
    return managed(kind, object, spec, preconditions);
  }
  if (stored.Internal.VersionOf === VersionOf && equalCanonical(stored.Spec.Labels, spec.Labels))
    return { object: stored };
  return managed(kind, stored, spec, [unchanged(kind, stored)]);
}

function managed(
  kind: PayloadKind,
  payload: Payload,
  { Name = '', Labels = {} }: ConfigSpec,
  preconditions: Transaction['preconditions'],
): PayloadVersion {
  const Internal = { ...payload.Internal, VersionOf: Name };
  // The copy keeps the type of `payload`, which belongs to the table `kind`.
  const object = { ...payload, Spec: { ...payload.Spec, Labels }, Internal } as Payload;
  const change = { kind: 'put', table: kind, object, newVersion: true } as Change;
  return { object, transaction: { preconditions, changes: [change] } };
}

function nextVersionName(view: View, kind: PayloadKind, name: string, versions: readonly Payload[]): string {
  const isFree = (candidate: string) => view.byName(kind, candidate).length === 0;
  if (versions.length === 0 && isFree(name)) return name;
  const numbers = versions.map(({ Spec }) => Number(/\.v(\d{1,9})$/.exec(Spec.Name ?? '')?.[1] ?? 1));
  for (let number = Math.max(1, ...numbers) + 1; ; number++) {
    const suffix = `.v${number}`;
    const candidate = name.slice(0, MAX_NAME_LENGTH - suffix.length) + suffix;
    if (isFree(candidate)) return candidate;
  }
}
