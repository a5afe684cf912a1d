import { type ImagePin, imageReferenceOf, pinDigest, type Service, STACK_LABEL } from '../../../model/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { type ImageQuery, type ImageResolver, MAX_CONCURRENT_RESOLUTIONS, RESOLVE_TIMEOUT_MS } from './resolver.ts';

/**
 * Repeats a failed lookup after which a service has kept its previous image, so that the warning ends with its cause. It never changes
 * what runs. Its keys are service IDs.
 */
export function imageRecheckJob(resolver: Pick<ImageResolver, 'resolve'>): LeaderJob<ImageQuery, ImagePin> {
  return {
    name: 'image-recheck',
    timeoutMs: RESOLVE_TIMEOUT_MS,
    backoff: { initialMs: 10_000, maxMs: 60_000 },
    concurrency: MAX_CONCURRENT_RESOLUTIONS,
    keys: (view) => Array.from(view.find('service', 'has', 'imageWarning'), ({ ID }) => ID),
    changedKeys: ({ changes }) =>
      changes.flatMap((changed) =>
        changed.table === 'service' && (keptPinOf(changed.before) ?? keptPinOf(changed.after)) ? [changed.id] : [],
      ),
    input(view, id) {
      const service = view.get('service', id);
      const lastPin = keptPinOf(service);
      if (service === undefined || lastPin === undefined) return undefined;
      const { Spec: spec, Internal } = service;
      const stack = spec.Labels?.[STACK_LABEL];
      return { reference: imageReferenceOf(spec), stack, spec, credentials: Internal.Credentials, lastPin };
    },
    dueAt: (_view, _id, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : undefined),
    perform: (query, signal) => resolver.resolve(query, signal),
    record(view, id, outcome) {
      const service = view.get('service', id);
      const Pin = keptPinOf(service);
      if (service === undefined || Pin === undefined || outcome.kind === 'failed') return undefined;
      const Warning = `the service keeps its previous image, although ${imageReferenceOf(service.Spec)} now names another one`;
      const Image = { State: 'pinned', Pin, ...(pinDigest(outcome.result) !== pinDigest(Pin) && { Warning }) } as const;
      return putIfUnchanged('service', { ...service, Internal: { ...service.Internal, Image } });
    },
  };
}

function keptPinOf(service: Service | undefined): ImagePin | undefined {
  const image = service?.Internal.Image;
  return image?.State === 'pinned' && image.Warning !== undefined ? image.Pin : undefined;
}
