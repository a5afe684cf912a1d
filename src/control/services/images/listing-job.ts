import {
  type ImagePin,
  imageReferenceOf,
  pinDigest,
  pinnedReference,
  type Service,
  type ServiceImage,
  STACK_LABEL,
  unlistedDigestOf,
} from '../../../model/index.ts';
import type { Commit, View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { type ImageQuery, type ImageResolver, RESOLVE_TIMEOUT_MS } from './resolver.ts';

/** No task waits for a listing, so a few at a time are enough, and they spare the registry's rate limit. */
const MAX_CONCURRENT_LISTINGS = 4;

/** A registry that the leader cannot reach may stay so forever. */
const MAX_BACKOFF_MS = 3_600_000;

/**
 * Stores which images a registry has under the digest that a service runs, so that the nodes can get them from each other while
 * the registry is down. A client wrote that digest, or a tag was pinned to it without its images. The job never changes what runs.
 * Its keys are service IDs.
 */
export function imageListingJob(resolver: Pick<ImageResolver, 'resolve'>): LeaderJob<ImageQuery, ImagePin> {
  return {
    name: 'image-listing',
    timeoutMs: RESOLVE_TIMEOUT_MS,
    backoff: { initialMs: 10_000, maxMs: MAX_BACKOFF_MS },
    concurrency: MAX_CONCURRENT_LISTINGS,
    keys,
    changedKeys,
    input(view, id) {
      const service = view.get('service', id);
      const Digest = service && unlistedDigestOf(service);
      if (service === undefined || Digest === undefined) return undefined;
      const { Spec, Internal } = service;
      return {
        reference: pinnedReference(imageReferenceOf(Spec), { Source: 'registry', Digest }, undefined),
        stack: Spec.Labels?.[STACK_LABEL],
        credentials: Internal.Credentials,
      };
    },
    dueAt: () => 0,
    perform: (query, signal) => resolver.resolve(query, signal),
    record(view, id, outcome) {
      const service = view.get('service', id);
      if (service === undefined || outcome.kind === 'failed') return undefined;
      const Pin = outcome.result;
      if (unlistedDigestOf(service) !== pinDigest(Pin)) return undefined;
      const stored = service.Internal.Image;
      const Image: ServiceImage = stored?.State === 'pinned' ? { ...stored, Pin } : { State: 'listed', Pin };
      return putIfUnchanged('service', { ...service, Internal: { ...service.Internal, Image } });
    },
  };
}

function keys(view: View): string[] {
  return Array.from(view.find('service', 'has', 'unlistedImage'), ({ ID }) => ID);
}

function* changedKeys({ changes }: Commit, view: View): Iterable<string> {
  for (const { table, id, before, after } of changes) {
    // The feature level may have risen.
    if (table === 'cluster') yield* keys(view);
    if (table === 'service' && (isUnlisted(before) || isUnlisted(after))) yield id;
  }
}

function isUnlisted(service: Service | undefined): boolean {
  return service !== undefined && unlistedDigestOf(service) !== undefined;
}
