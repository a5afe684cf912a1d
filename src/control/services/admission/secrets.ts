/** A secret has one name and one current value. Its versions are objects of their own, so a spec can name an outdated one. */
import {
  type PayloadKind,
  type RevisionPayload,
  type Secret,
  type ServiceSpec,
  STACK_LABEL,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import {
  digestOf,
  isReplaced,
  type Payload,
  payloadsOf,
  referenceTo,
  replacePayload,
  successorOf,
} from '../rotated/index.ts';
import { type ProposedWrite, stackAround, type Violation } from './rule.ts';
import { succeededContents } from './stack-state.ts';

/** Finds the secrets and configs with a content that a rotation has replaced. */
export function undoneRotations(write: ProposedWrite): Violation[] {
  return addedPayloads(write).flatMap((payload) => {
    const { Kind, ID, Name } = payload;
    const successor = successorOf(write.view, Kind, ID) ?? successorOfContent(write.view, Kind, ID);
    if (successor === undefined) return recreatedAfterRemoval(write.view, payload);
    return {
      code: 'rotation-kept',
      keep: (next: ServiceSpec) => replacePayload(next, Kind, [payload], referenceTo(successor)),
      keptNote: `the ${Kind} ${Name} has been rotated, so the service gets its current content (${successor.Spec.Name})`,
      optOut: 'to return to an earlier content, rotate to it',
    };
  });
}

/** Finds the secrets of a stack that would return to a content which a later deployment has replaced. */
export function returningSecrets(write: ProposedWrite): Violation[] {
  const { view, origin } = write;
  const added = addedPayloads(write).flatMap(({ Kind, ID }) => (Kind === 'secret' && view.get(Kind, ID)) || []);
  if (added.length === 0) return [];
  const inUse = stackAround(write).before.flatMap((spec) => secretsOf(view, spec));
  return added.flatMap((secret) => {
    const name = secret.Internal.VersionOf;
    const versions = inUse.filter(({ Internal }) => name !== undefined && Internal.VersionOf === name);
    const newest = versions.toSorted((a, b) => createdAt(a) - createdAt(b)).at(-1);
    if (newest === undefined) return origin === 'deploy' ? replacedBeforeRemoval(view, secret, name) : [];
    if (newest.ID === secret.ID || !wasReplaced(view, secret, newest)) return [];
    // `specToRestore` lets a service return from a rotation with which it cannot run.
    if (origin === 'docker-rollback' && newest.Internal.Rotation !== undefined) return [];
    return {
      code: 'secret',
      problem: `the secret ${name} would return to a content that has been replaced`,
      accept: `secret:${name}`,
      keep: (next: ServiceSpec) => replacePayload(next, 'secret', [referenceTo(secret)], referenceTo(newest)),
      keptNote: `the secret ${name} keeps its newest content`,
      optOut: 'to return to an earlier content, rotate to it',
    };
  });
}

/** `docker stack deploy` creates the secrets of a removed stack again. No current version exists that the service could get instead. */
function recreatedAfterRemoval(view: View, { Kind, ID, Name }: RevisionPayload): Violation[] {
  const secret = Kind === 'secret' ? view.get(Kind, ID) : undefined;
  const isFromDocker = secret !== undefined && (secret.Internal.VersionOf ?? secret.Internal.Rotation) === undefined;
  return isFromDocker ? replacedBeforeRemoval(view, secret, Name) : [];
}

/** A removed stack without volumes has its secrets in the trash, while its files may still have a content that has leaked. */
function replacedBeforeRemoval(view: View, secret: Secret, name: string | undefined): Violation[] {
  const stack = secret.Spec.Labels?.[STACK_LABEL];
  if (name === undefined || stack === undefined) return [];
  const items = Array.from(view.find('trashedObject', 'stack', stack), ({ Internal }) => Internal.Item);
  const secrets = items.flatMap((item) => (item.Kind === 'secret' ? item.Object : []));
  const versions = secrets.filter(({ Internal }) => (Internal.VersionOf ?? Internal.Rotation?.Of) === name);
  const newest = versions.toSorted((a, b) => createdAt(a) - createdAt(b)).at(-1);
  if (newest === undefined || digestOf(newest) === digestOf(secret)) return [];
  const { Rotation, EarlierContents = [] } = newest.Internal;
  if (![...(Rotation?.RetiredContents ?? []), ...EarlierContents].includes(digestOf(secret))) return [];
  const problem = `the secret ${name} would return to a content that had been replaced before its stack was removed; to get the newest one, first restore the stack from the trash`;
  return [{ code: 'secret', problem, accept: `secret:${name}` }];
}

const createdAt = ({ CreatedAt }: Secret) => Date.parse(CreatedAt);

/**
 * A later version can be outdated too: its content may have had an earlier version, or the user may have returned from it.
 * The content of a failed deployment has replaced nothing, so it can be tried again.
 */
function wasReplaced(view: View, secret: Secret, current: Secret): boolean {
  if (createdAt(secret) < createdAt(current) || current.Internal.EarlierContents?.includes(digestOf(secret)))
    return true;
  return succeededContents(view, secret.Spec).some(({ Payloads }) => Payloads.some(({ ID }) => ID === secret.ID));
}

/** A version that the service still has is no return, even if a rotation has failed to update the service. */
function addedPayloads({ view, live, spec }: ProposedWrite) {
  const existing = new Set(payloadsOf(view, live?.Spec ?? {}).map(({ ID }) => ID));
  const added = payloadsOf(view, spec).filter(({ ID }) => !existing.has(ID));
  return [...new Map(added.map((payload) => [payload.ID, payload])).values()];
}

function secretsOf(view: View, spec: ServiceSpec): Secret[] {
  const references = payloadsOf(view, spec).filter(({ Kind }) => Kind === 'secret');
  return references.flatMap(({ ID }) => view.get('secret', ID) ?? []);
}

/** `docker stack deploy` creates a removed secret again from its file, which may be from before a rotation. */
function successorOfContent(view: View, kind: PayloadKind, id: string): Payload | undefined {
  const payload = view.get(kind, id);
  if (payload === undefined || payload.Internal.Rotation !== undefined) return undefined;
  const rotated: Iterable<Payload> = view.find(kind, 'rotationOf', payload.Spec.Name ?? '');
  const ofSameOwner = [...rotated].filter(
    ({ Spec }) => Spec.Labels?.[STACK_LABEL] === payload.Spec.Labels?.[STACK_LABEL],
  );
  const current = ofSameOwner.findLast(
    ({ ID, Internal }) => Internal.Rotation?.Replaces.length && !isReplaced(view, kind, ID),
  );
  if (current === undefined) return undefined;
  return current.Internal.Rotation?.RetiredContents.includes(digestOf(payload)) ? current : undefined;
}
