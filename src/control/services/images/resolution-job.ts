import {
  type ImagePin,
  imageReferenceOf,
  imageRequestOf,
  type Service,
  type ServiceImage,
  STACK_LABEL,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { JobOutcome, LeaderJob } from '../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import {
  describeFailure,
  type ImageQuery,
  type ImageResolver,
  MAX_CONCURRENT_RESOLUTIONS,
  RESOLVE_TIMEOUT_MS,
} from './resolver.ts';

/**
 * Resolves the tags that tasks wait for. A key is the `Request` of a `ServiceImage`. Each request gets exactly one
 * outcome, so two leaders that see different digests cannot split a version.
 */
export function imageResolutionJob(resolver: Pick<ImageResolver, 'resolve'>): LeaderJob<ImageQuery, ImagePin> {
  return {
    name: 'image-resolution',
    timeoutMs: RESOLVE_TIMEOUT_MS,
    backoff: { initialMs: 1_000, maxMs: 10_000 },
    concurrency: MAX_CONCURRENT_RESOLUTIONS,
    keys: (view) => [...view.find('service', 'has', 'imageRequest')].flatMap(requestsOf),
    changedKeys: ({ changes }) =>
      changes.flatMap((changed) =>
        changed.table === 'service' ? [...requestsOf(changed.before), ...requestsOf(changed.after)] : [],
      ),
    input: (view, request) => {
      const service = findService(view, request);
      return service && queryOf(service, request);
    },
    dueAt: () => 0,
    perform: (query, signal) => resolver.resolve(query, signal),
    record: (view, request, outcome) => {
      const service = findService(view, request);
      if (service === undefined) return undefined;
      const settled = settledImage(queryOf(service, request), outcome);
      const { Image, PreviousImage } = service.Internal;
      const Internal = {
        ...service.Internal,
        ...(imageRequestOf(Image) === request && { Image: settled }),
        ...(imageRequestOf(PreviousImage) === request && { PreviousImage: settled }),
      };
      return putIfUnchanged('service', { ...service, Internal });
    },
  };
}

function requestsOf(service: Service | undefined): string[] {
  const images = [service?.Internal.Image, service?.Internal.PreviousImage];
  return images.map(imageRequestOf).filter((request) => request !== undefined);
}

function findService(view: View, request: string): Service | undefined {
  const [service] = view.find('service', 'imageRequest', request);
  return service;
}

function queryOf(service: Service, request: string): ImageQuery {
  const { Image, Credentials, PreviousImage, PreviousCredentials } = service.Internal;
  const [spec, image, credentials] =
    imageRequestOf(Image) === request
      ? [service.Spec, Image, Credentials]
      : [service.PreviousSpec, PreviousImage, PreviousCredentials];
  const lastPin = image?.State === 'resolving' ? image.LastPin : undefined;
  return { reference: imageReferenceOf(spec), stack: service.Spec.Labels?.[STACK_LABEL], spec, credentials, lastPin };
}

function settledImage({ reference, lastPin }: ImageQuery, outcome: JobOutcome<ImagePin>): ServiceImage {
  if (outcome.kind === 'succeeded') return { State: 'pinned', Pin: outcome.result };
  const Reason = describeFailure(outcome.error);
  if (lastPin === undefined) return { State: 'unresolved', Reason };
  // The nodes have this image by its digest only. Without the pin, a restart during a registry outage would fail.
  const Warning = `the service keeps its previous image, because ${reference} could not be resolved: ${Reason}`;
  return { State: 'pinned', Pin: lastPin, Warning };
}
