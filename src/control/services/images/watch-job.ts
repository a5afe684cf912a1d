import type { Instant } from '../../../base/index.ts';
import {
  currentPinOf,
  type ImagePin,
  imageReferenceOf,
  isMutableReference,
  labelValue,
  pinDigest,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  stackId,
  tagOfReference,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { isRolling } from '../../replicas/tasks/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { admit } from '../admission/index.ts';
import { admittedImageUpdate } from '../writes/index.ts';
import {
  describeFailure,
  type ImageQuery,
  type ImageResolver,
  MAX_CONCURRENT_RESOLUTIONS,
  RESOLVE_TIMEOUT_MS,
} from './resolver.ts';

interface WatchInput {
  readonly query: ImageQuery;
  /** The service's version. A new spec cancels the check, whose result may be older than that spec's image. */
  readonly version: number;
}

/** Checks the tags of the services that have the label `ruche.image.watch`, and updates a service when its tag moves. */
export function imageWatchJob(resolver: Pick<ImageResolver, 'resolve'>): LeaderJob<WatchInput, ImagePin> {
  return {
    name: 'image-watch',
    timeoutMs: RESOLVE_TIMEOUT_MS,
    backoff: { initialMs: 1_000, maxMs: 120_000 },
    concurrency: MAX_CONCURRENT_RESOLUTIONS,
    keys: (view) => Array.from(view.find('service', 'has', 'imageWatch'), ({ ID }) => ID),
    changedKeys: ({ changes }) =>
      changes.flatMap((changed) =>
        changed.table === 'service' && (intervalOf(changed.before) ?? intervalOf(changed.after)) ? [changed.id] : [],
      ),
    input: (view, id) => {
      const service = view.get('service', id);
      if (service === undefined || intervalOf(service) === undefined) return undefined;
      const reference = tagOfReference(imageReferenceOf(service.Spec));
      const { Image, Credentials: credentials } = service.Internal;
      if (reference === undefined || Image?.State === 'resolving') return undefined;
      const query = {
        reference,
        stack: service.Spec.Labels?.[STACK_LABEL],
        spec: service.Spec,
        credentials,
        lastPin: currentPinOf(service),
      };
      return { query, version: service.Version.Index };
    },
    dueAt: (view, id, lastSuccessAt) => {
      const service = view.get('service', id);
      // A rollout is never interrupted, so that it can finish or roll back.
      if (service === undefined || isRolling(service)) return undefined;
      return lastSuccessAt === undefined ? 0 : lastSuccessAt + (intervalOf(service) ?? 0);
    },
    perform: ({ query }, signal) => resolver.resolve(query, signal),
    record: (view, id, outcome, { now }) => {
      const service = view.get('service', id);
      if (service === undefined || isRolling(service)) return undefined;
      // A deployment of the stack would take the update for a change by someone else, and stop. The next check repeats it.
      const stack = view.get('stack', stackId(service.Spec.Labels?.[STACK_LABEL] ?? ''));
      if (stack !== undefined && stack.Deployment.Phase !== 'ended') return undefined;
      if (outcome.kind === 'failed') return storeFailure(service, outcome.error);
      const checked = withoutFailures(service, outcome.result);
      if (isNewImage(service, outcome.result)) return startUpdate(view, checked, outcome.result, now);
      return checked === service ? undefined : putIfUnchanged('service', checked);
    },
  };
}

function intervalOf(service: Service | undefined): number | undefined {
  return service && labelValue(service.Spec, 'ruche.image.watch');
}

function isNewImage(service: Service, latest: ImagePin): boolean {
  return !isCurrentPin(service, latest) && service.Internal.RolledBackImages?.includes(pinDigest(latest)) !== true;
}

function isCurrentPin(service: Service, pin: ImagePin): boolean {
  const current = currentPinOf(service);
  return current !== undefined && pinDigest(current) === pinDigest(pin);
}

function storeFailure(service: Service, error: unknown): Transaction | undefined {
  const ImageWatchError = describeFailure(error);
  if (service.Internal.ImageWatchError === ImageWatchError) return undefined;
  return putIfUnchanged('service', { ...service, Internal: { ...service.Internal, ImageWatchError } });
}

/** Removes the error of an earlier check. Returns the same object if there is none. */
function withoutFailures(service: Service, latest: ImagePin): Service {
  const { ImageWatchError, ...internal } = service.Internal;
  const { Image } = internal;
  const isConfirmed = Image?.State === 'pinned' && Image.Warning !== undefined && isCurrentPin(service, latest);
  if (isConfirmed) return { ...service, Internal: { ...internal, Image: { State: 'pinned', Pin: Image.Pin } } };
  return ImageWatchError === undefined ? service : { ...service, Internal: internal };
}

/** Only the image changes, so the spec is not validated again, and its volume claims stay as they were accepted. */
function startUpdate(view: View, service: Service, pin: ImagePin, now: Instant): Transaction {
  const spec = specFor(service.Spec, pin);
  const image = isMutableReference(imageReferenceOf(spec)) ? ({ State: 'pinned', Pin: pin } as const) : undefined;
  return admittedImageUpdate(view, service, admit({ view, origin: 'watch', live: service, spec }), image, now);
}

/** The docker CLI appends a digest to the tag. That digest is replaced, so that the spec names what runs. */
function specFor(spec: ServiceSpec, pin: ImagePin): ServiceSpec {
  const [tag = '', digest] = imageReferenceOf(spec).split('@');
  if (digest === undefined) return spec;
  const Image = pin.Source === 'registry' ? `${tag}@${pin.Digest}` : tag;
  const ContainerSpec = { ...spec.TaskTemplate?.ContainerSpec, Image };
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
}
