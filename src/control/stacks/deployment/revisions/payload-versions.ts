/**
 * Secrets and configs, together called payloads, are immutable. A stack therefore creates a new version of one for each
 * new content.
 */

import { type ConfigSpec, equalCanonical, type PayloadKind, payloadOf } from '../../../../model/index.ts';
import type { Change, Transaction, View } from '../../../../store/index.ts';
import type { WriteContext } from '../../../runtime/write-context.ts';
import { unchanged } from '../../../runtime/writes.ts';
import { contentDigest, digestOf, isReplaced, type Payload } from '../../../services/rotated/index.ts';
import { payloadCreation } from '../../../services/writes/index.ts';

/** The longest name of a secret or config. */
const MAX_NAME_LENGTH = 64;

/** A secret remembers this many earlier contents, so that a pipeline which replaces it in every run does not grow it forever. */
const MAX_EARLIER_CONTENTS = 100;

/** The version of a secret or config that has the requested content, and the write that it needs, if any. */
export interface PayloadVersion {
  readonly object: Payload;
  readonly transaction?: Transaction;
  /** Set if the version's content differs from the requested one, because a rotation has replaced that content. */
  readonly overridesFile?: true;
}

/** Returns the name that all versions of a secret or config share. */
export function seriesName({ Spec, Internal }: Payload): string {
  return Internal.VersionOf ?? Internal.Rotation?.Of ?? Spec.Name ?? '';
}

/**
 * Groups a stack's secrets or configs by their name in the stack. One that no revision has used goes by its own name.
 */
export function versionsByName(view: View, kind: PayloadKind, stack: string): ReadonlyMap<string, readonly Payload[]> {
  const payloads: Iterable<Payload> = view.find(kind, 'stack', stack);
  return Map.groupBy(payloads, seriesName);
}

/**
 * Finds the version of a secret or config with the content of `spec`, or decides its creation. The first version has
 * the plain name, which `docker stack deploy` uses too. Later ones end in a number, so a name reveals nothing about the
 * content.
 *
 * If a rotation has replaced the requested content, the rotated version is chosen. Deploying an unchanged file
 * therefore does not undo a rotation, and only an edited file overrides it.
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
  const usable = versions.filter(({ ID }) => !isReplaced(view, kind, ID));
  const identical = usable.find((version) => {
    const { Data, IsTemplate } = payloadOf(version);
    return Data === spec.Data && IsTemplate === isTemplate;
  });
  const hasRetired = ({ Internal }: Payload) =>
    Internal.Rotation?.RetiredContents.includes(contentDigest(spec.Data ?? '', isTemplate));
  const stored = identical ?? usable.find(hasRetired);
  if (stored === undefined) {
    const Name = nextVersionName(view, kind, VersionOf, versions);
    const { preconditions, changes } = payloadCreation(view, kind, { ...spec, Name }, context).transaction;
    const [{ object }] = changes as readonly [Change & { readonly object: Payload }]; // A creation is one put.
    return managed(kind, kind === 'secret' ? withEarlierContents(object, versions) : object, spec, preconditions);
  }
  const notice = identical === undefined ? ({ overridesFile: true } as const) : {};
  const isManaged = stored.Internal.VersionOf === VersionOf && equalCanonical(stored.Spec.Labels, spec.Labels);
  if (isManaged && !stored.Internal.IsHidden) return { object: stored, ...notice };
  return { ...managed(kind, stored, spec, [unchanged(kind, stored)]), ...notice };
}

function withEarlierContents(created: Payload, versions: readonly Payload[]): Payload {
  const oldestFirst = versions.toSorted((a, b) => Date.parse(a.CreatedAt) - Date.parse(b.CreatedAt));
  const digests = oldestFirst.flatMap((version) => [...(version.Internal.EarlierContents ?? []), digestOf(version)]);
  const EarlierContents = [...new Set(digests)].slice(-MAX_EARLIER_CONTENTS);
  if (EarlierContents.length === 0) return created;
  return { ...created, Internal: { ...created.Internal, EarlierContents } } as Payload; // The copy keeps the type of `created`.
}

function managed(
  kind: PayloadKind,
  payload: Payload,
  { Name = '', Labels = {} }: ConfigSpec,
  preconditions: Transaction['preconditions'],
): PayloadVersion {
  const { IsHidden: _dropped, ...rest } = payload.Internal;
  const Internal = { ...rest, VersionOf: Name };
  // The copy keeps the type of `payload`, which belongs to the table `kind`.
  const object = { ...payload, Spec: { ...payload.Spec, Labels }, Internal } as Payload;
  const change = { kind: 'put', table: kind, object, newVersion: true } as Change;
  return { object, transaction: { preconditions, changes: [change] } };
}

/** Returns the first free name after those of `versions`. */
export function nextVersionName(view: View, kind: PayloadKind, name: string, versions: readonly Payload[]): string {
  const isFree = (proposed: string) => view.byName(kind, proposed).length === 0;
  if (versions.length === 0 && isFree(name)) return name;
  const numbers = versions.map(({ Spec }) => Number(/\.v(\d{1,9})$/.exec(Spec.Name ?? '')?.[1] ?? 1));
  for (let number = Math.max(1, ...numbers) + 1; ; number++) {
    const suffix = `.v${number}`;
    const proposed = name.slice(0, MAX_NAME_LENGTH - suffix.length) + suffix;
    if (isFree(proposed)) return proposed;
  }
}
